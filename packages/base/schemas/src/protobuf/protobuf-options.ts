// Converts the options of a .proto file between text and descriptor. A descriptor holds a custom option as an
// encoded extension field, so both directions need the definitions of the extensions.
//
// Invariant: the text of an element's options depends only on their values, not on how they were written.

import {
  create,
  type DescExtension,
  type DescField,
  type DescMessage,
  getExtension,
  type Message,
  type Registry,
  ScalarType,
} from '@bufbuild/protobuf';
import { isReflectMessage, reflect, type ReflectMessage } from '@bufbuild/protobuf/reflect';
import { mergeFromText } from '@bufbuild/protobuf/txtpb';
import * as wkt from '@bufbuild/protobuf/wkt';
import { fail, type Linker } from './protobuf-linker.ts';
import type { Element, OptionText } from './protobuf-parser.ts';
import { escapeBytes, floatText, quote } from './protobuf-tokens.ts';

/** Maximum nesting of messages in the value of an option. */
const MAX_OPTION_DEPTH = 50;

const OPTION_TYPES: Readonly<Record<Element['$typeName'], DescMessage>> = {
  'google.protobuf.FileDescriptorProto': wkt.FileOptionsSchema,
  'google.protobuf.DescriptorProto': wkt.MessageOptionsSchema,
  'google.protobuf.DescriptorProto.ExtensionRange': wkt.ExtensionRangeOptionsSchema,
  'google.protobuf.FieldDescriptorProto': wkt.FieldOptionsSchema,
  'google.protobuf.OneofDescriptorProto': wkt.OneofOptionsSchema,
  'google.protobuf.EnumDescriptorProto': wkt.EnumOptionsSchema,
  'google.protobuf.EnumValueDescriptorProto': wkt.EnumValueOptionsSchema,
  'google.protobuf.ServiceDescriptorProto': wkt.ServiceOptionsSchema,
  'google.protobuf.MethodDescriptorProto': wkt.MethodOptionsSchema,
};

export interface Definitions {
  readonly linker: Linker;
  readonly registry: Registry;
}

/** Returns whether an option uses an extension, in its name or as a key in its value. */
export function isCustom({ name, value }: OptionText): boolean {
  return name.some((part) => part.startsWith('(')) || (name[0] === 'features' && value.includes('['));
}

/**
 * Stores options in `element.options`.
 *
 * @param definitions required for custom options
 * @throws InvalidSchemaError
 */
export function setOptions(
  element: Element,
  options: readonly OptionText[],
  definitions?: Definitions,
): void {
  const schema = OPTION_TYPES[element.$typeName];
  // All values of one option are parsed together, so that the library rejects a repeated singular option.
  for (const [name, group] of Map.groupBy(options, (option) => option.name.join('.'))) {
    const subject = `The option ${name.slice(0, 200)} of ${describe(element)}`;
    const path = group[0]!.name.map((part) => {
      if (!part.startsWith('(')) return part;
      const fullName = definitions?.linker.findExtension(part.slice(1, -1), element);
      return `[${fullName ?? fail(`${subject} is not defined. Import the file that defines it.`)}]`;
    });
    const last = path.pop()!;
    const values = group.map(({ value }) => `${last}: ${value}`).join(' ');
    const text = `${path.map((part) => `${part} { `).join('')}${values}${' }'.repeat(path.length)}`;
    const target = ((element as { options?: Message }).options ??= create(schema));
    try {
      mergeFromText(schema, target, text, {
        registry: definitions?.registry,
        recursionLimit: MAX_OPTION_DEPTH,
      });
    } catch (error) {
      fail(`${subject} is invalid: ${(error as Error).message.slice(0, 300).toWellFormed()}.`);
    }
  }
}

/**
 * Returns an element's options as assignments, such as `packed = true`, ordered by field number.
 *
 * @throws InvalidSchemaError if an option has no definition or cannot be decoded
 */
export function optionTexts(element: Element, { linker, registry }: Definitions): string[] {
  if (element.options === undefined) return [];

  /** Returns the fields and extensions that are set, each with the message that holds its value. */
  const setFields = (
    message: ReflectMessage,
  ): { field: DescField; holder: ReflectMessage; extension?: string }[] => {
    const fields = message.sortedFields.filter((field) => message.isSet(field));
    const numbers = [...new Set(message.getUnknown()?.map(({ no }) => no))].sort((a, b) => a - b);
    const extensions = numbers.map((number) => {
      const extension =
        registry.getExtensionFor(message.desc, number) ??
        fail(
          `An option of ${describe(element)} sets the unknown field ${number} of ${message.desc.typeName}. Import the file that defines it.`,
        );
      try {
        return { ...asField(message.message, extension), extension: extension.typeName };
      } catch {
        return fail(`The option (${extension.typeName}) of ${describe(element)} has a malformed value.`);
      }
    });
    return [...fields.map((field) => ({ field, holder: message })), ...extensions];
  };

  /** Returns one text for a singular field, and one for each element of a list or a map. */
  const values = (holder: ReflectMessage, field: DescField, depth: number): string[] => {
    const text = (value: unknown): string =>
      isReflectMessage(value) ? aggregate(value, depth + 1) : scalarText(value, field);
    if (field.fieldKind === 'list') return Array.from(holder.get(field), text);
    if (field.fieldKind !== 'map') return [text(holder.get(field))];
    const keyText = (key: unknown): string => (typeof key === 'string' ? quote(key) : String(key));
    return Array.from(
      holder.get(field),
      ([key, value]) => `{ key: ${keyText(key)}, value: ${text(value)} }`,
    ).sort();
  };

  const aggregate = (message: ReflectMessage, depth: number): string => {
    if (depth > MAX_OPTION_DEPTH) fail(`An option of ${describe(element)} is nested too deeply.`);
    const entries = setFields(message).flatMap(({ field, holder, extension }) => {
      const name =
        field.proto.type === wkt.FieldDescriptorProto_Type.GROUP ? field.message!.name : field.name;
      return values(holder, field, depth).map((value) => `${extension ? `[${extension}]` : name}: ${value}`);
    });
    return entries.length === 0 ? '{}' : `{ ${entries.join(', ')} }`;
  };

  const assignments = (message: ReflectMessage, prefix: string): string[] =>
    setFields(message).flatMap(({ field, holder, extension }) => {
      let { name } = field;
      if (extension !== undefined)
        name = `(${linker.findExtension(extension, element) === extension ? '' : '.'}${extension})`;
      if (name === 'uninterpreted_option') fail(`${describe(element)} has an uninterpreted option.`);
      // Other parsers recognize features only in the form `features.name = value`.
      if (field.fieldKind === 'message' && (name === 'features' || prefix === 'features.'))
        return assignments(holder.get(field), `${prefix}${name}.`);
      return values(holder, field, 0).map((value) => `${prefix}${name} = ${value}`);
    });

  return assignments(reflect(OPTION_TYPES[element.$typeName], element.options), '');
}

/** Presents an extension as the only field of a message, because reflection works only on fields. */
function asField(message: Message, extension: DescExtension): { field: DescField; holder: ReflectMessage } {
  const { extendee } = extension;
  const field = { ...extension, kind: 'field', parent: extendee, localName: 'value' } as unknown as DescField;
  const type: DescMessage = { ...extendee, fields: [field], members: [field], oneofs: [] };
  return { field, holder: reflect(type, create(type, { value: getExtension(message, extension) })) };
}

function scalarText(value: unknown, field: DescField): string {
  if (field.enum !== undefined) return field.enum.value[value as number]?.name ?? String(value);
  if (value instanceof Uint8Array) return `"${escapeBytes(value)}"`;
  if (field.scalar === ScalarType.STRING) return quote(value as string);
  const isFloat32 = field.scalar === ScalarType.FLOAT;
  return isFloat32 || field.scalar === ScalarType.DOUBLE
    ? floatText(value as number, isFloat32)
    : String(value);
}

function describe(element: Element): string {
  if (element.$typeName === 'google.protobuf.FileDescriptorProto') return 'the file';
  return 'name' in element ? element.name.slice(0, 200) : 'an extension range';
}
