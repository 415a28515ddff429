// Declares the TypeScript types of a .proto file: all of its messages, and the types that they use.
//
// Invariant: protobuf/protobuf-type.ts decides which fields have presence and which messages are known types,
// as it does for the codec.

import type { DescEnum, DescMessage } from '@bufbuild/protobuf';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { commentOf, loadMessages } from '../protobuf/protobuf-messages.ts';
import { getLayout, type ProtoField, type ProtoValue, toProtoMessage } from '../protobuf/protobuf-type.ts';
import {
  arrayOf,
  mapOf,
  type Property,
  stringLiteral,
  type Type,
  type TypeFile,
  type TypeOptions,
  UNKNOWN,
} from './type-file.ts';

/** The known types that native/protobuf-native.ts converts, other than the wrappers. */
const KNOWN_TYPES: ReadonlyMap<string, Type> = new Map([
  ['google.protobuf.Timestamp', ['string']],
  ['confluent.type.Decimal', ['string']],
  ['google.protobuf.Struct', mapOf(UNKNOWN)],
  ['google.protobuf.ListValue', arrayOf(UNKNOWN)],
  ['google.protobuf.Value', UNKNOWN],
]);
const SCALARS: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

export function declareProtobufTypes(file: TypeFile, source: SchemaSource, options: TypeOptions): void {
  const messages = [...loadMessages(source)];
  if (messages.length === 0) throw new InvalidSchemaError('The schema defines no message.');

  const describe = (type: DescMessage | DescEnum) => ({
    names: [type === messages[0] ? options.name : undefined, nestedName(type), type.typeName],
    doc: commentOf(type),
  });

  const knownType = (type: DescMessage): Type | undefined => {
    if (toProtoMessage(type).known === undefined) return undefined;
    const isWrapper = type.typeName.startsWith('google.protobuf.');
    return (
      KNOWN_TYPES.get(type.typeName) ?? (isWrapper ? typeOf(getLayout(type).fields[0]!.value) : undefined)
    );
  };

  const declare = (type: DescMessage): Type =>
    file.declare(type, {
      ...describe(type),
      build: () => knownType(type) ?? { properties: getLayout(type).fields.map(toProperty) },
    });

  const typeOf = (value: ProtoValue): Type => {
    if (value.kind === 'message') return knownType(value.type) ?? declare(value.type);
    const { type, enumeration } = value;
    if (enumeration === undefined)
      return [SCALARS[type] ?? (type.endsWith('64') ? (options.longs ?? 'bigint') : 'number')];
    // A value that the reader's schema does not define is decoded as its number.
    const build = (): Type => [...enumeration.values.map(({ name }) => stringLiteral(name)), 'number'];
    return file.declare(enumeration, { ...describe(enumeration), build });
  };

  const toProperty = (field: ProtoField): Property => {
    const { name, key, value } = field;
    const type = typeOf(value);
    const oneof = field.union && `At most one field of the oneof \`${field.oneof!.name}\` is set.`;
    return {
      name,
      type: key === undefined ? (field.repeated ? arrayOf(type) : type) : mapOf(type),
      isOptional: field.nullable,
      doc: [commentOf(field.descriptor), oneof].filter(Boolean).join('\n'),
    };
  };

  for (const message of messages) {
    declare(message);
    messages.push(...message.nestedMessages);
  }
}

/** Returns the name without the package, such as `Order.Item`. */
function nestedName({ name, parent }: DescMessage | DescEnum): string {
  return parent === undefined ? name : `${nestedName(parent)}.${name}`;
}
