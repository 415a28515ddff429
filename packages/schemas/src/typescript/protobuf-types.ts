// Declares the TypeScript types of a .proto file: all of its messages, and the types that they use.
//
// Invariant: protobuf/protobuf-type.ts decides which fields have presence and which messages are known types,
// as it does for the codec.

import type protobuf from 'protobufjs';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { nestedMessages, originalName, parseProto } from '../protobuf/protobuf-schema.ts';
import {
  getLayout,
  isNullable,
  type ProtoField,
  type ProtoValue,
  toProtoMessage,
} from '../protobuf/protobuf-type.ts';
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
  ['.google.protobuf.Timestamp', ['string']],
  ['.confluent.type.Decimal', ['string']],
  ['.google.protobuf.Struct', mapOf(UNKNOWN)],
  ['.google.protobuf.ListValue', arrayOf(UNKNOWN)],
  ['.google.protobuf.Value', UNKNOWN],
]);
const SCALARS: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

export function declareProtobufTypes(file: TypeFile, source: SchemaSource, options: TypeOptions): void {
  const messages = [...parseProto(source, { keepsComments: true })];
  if (messages.length === 0) throw new InvalidSchemaError('The schema defines no message.');

  const describe = (type: protobuf.Type | protobuf.Enum) => ({
    names: [type === messages[0] ? options.name : undefined, nestedName(type), type.fullName],
    doc: type.comment ?? undefined,
  });

  const knownType = (type: protobuf.Type): Type | undefined => {
    if (toProtoMessage(type).known === undefined) return undefined;
    const isWrapper = type.fullName.startsWith('.google.protobuf.');
    return (
      KNOWN_TYPES.get(type.fullName) ?? (isWrapper ? typeOf(getLayout(type).fields[0]!.value) : undefined)
    );
  };

  const declare = (type: protobuf.Type): Type =>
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
    const build = (): Type => [
      ...Object.keys(enumeration.values).map(originalName).map(stringLiteral),
      'number',
    ];
    return file.declare(enumeration, { ...describe(enumeration), build });
  };

  const toProperty = (field: ProtoField): Property => {
    const { name, source: definition, key, value } = field;
    const type = typeOf(value);
    const oneof = field.union && `At most one field of the oneof \`${definition.partOf!.name}\` is set.`;
    return {
      name,
      type: key === undefined ? (definition.repeated ? arrayOf(type) : type) : mapOf(type),
      isOptional: isNullable(field),
      doc: [definition.comment, oneof].filter(Boolean).join('\n'),
    };
  };

  for (const message of messages) {
    declare(message);
    messages.push(...nestedMessages(message));
  }
}

/** Returns the name without the package, such as `Order.Item`. */
function nestedName({ name, parent }: protobuf.ReflectionObject): string {
  return parent !== null && 'fields' in parent ? `${nestedName(parent)}.${name}` : name;
}
