// Checks a new schema against the rules of protoc that go beyond syntax and name resolution. The Protobuf
// runtimes enforce the same rules, so a client could not load a schema that breaks one.

import type { DescEnum, DescExtension, DescField, DescFile, DescMessage, Registry } from '@bufbuild/protobuf';
import { nestedTypes, protoCamelCase } from '@bufbuild/protobuf/reflect';
import {
  Edition,
  FeatureSet_FieldPresence as Presence,
  FeatureSet_JsonFormat as JsonFormat,
  FieldDescriptorProto_Type as Type,
} from '@bufbuild/protobuf/wkt';
import { fail } from './protobuf-linker.ts';

/** Maximum number of values in an enum. */
const MAX_ENUM_VALUES = 10_000;

const UNPACKABLE = new Set([Type.STRING, Type.BYTES, Type.MESSAGE, Type.GROUP]);

/** A range of numbers with inclusive ends, and a description of what uses it. */
type Use = readonly [start: number, end: number, user: string];

/** @throws InvalidSchemaError */
export function validateProto(file: DescFile, registry: Registry): void {
  const extensionNumbers = Map.groupBy(
    [...registry].filter((type) => type.kind === 'extension'),
    ({ extendee, number }) => `${extendee.typeName} ${number}`,
  );
  checkFeatures(file, file, 'The file');
  for (const type of nestedTypes(file)) {
    checkFeatures(type, file, type.typeName);
    if (type.kind === 'message') checkMessage(type);
    if (type.kind === 'enum') checkEnum(type);
    if (type.kind === 'extension')
      checkExtension(type, extensionNumbers.get(`${type.extendee.typeName} ${type.number}`)!);
  }
}

function checkFeatures(
  { proto }: { readonly proto: { readonly options?: { readonly features?: unknown } | undefined } },
  file: DescFile,
  name: string,
): void {
  if (proto.options?.features !== undefined && file.edition < Edition.EDITION_2023)
    fail(`${name} sets features, which require an edition.`);
}

function checkMessage(message: DescMessage): void {
  const { proto, fields, file, typeName } = message;
  if (proto.extensionRange.length > 0 && file.edition === Edition.EDITION_PROTO3)
    fail(`${typeName} has an extension range, which proto3 does not allow.`);
  if (proto.options?.messageSetWireFormat === true)
    fail(`${typeName} is a MessageSet, which is not supported.`);
  checkNumbers(typeName, [
    ...proto.reservedRange.map(({ start, end }): Use => [start, end - 1, 'a reserved range']),
    ...proto.extensionRange.map(({ start, end }): Use => [start, end - 1, 'an extension range']),
    ...fields.map(({ number, name }): Use => [number, number, `the field "${name}"`]),
  ]);
  checkReservedNames(message, fields);
  for (const field of fields) checkField(field, file, `${typeName}.${field.name}`);
  if (!hasJsonMapping(message)) return;
  checkDistinct(typeName, fields, ({ name }) => protoCamelCase(name));
  checkDistinct(typeName, fields, ({ jsonName }) => jsonName);
}

function checkField(field: DescField | DescExtension, file: DescFile, name: string): void {
  const { proto } = field;
  const isProto3 = file.edition === Edition.EDITION_PROTO3;
  const isRepeated = field.fieldKind === 'list' || field.fieldKind === 'map';
  const isImplicit = !isRepeated && field.presence === Presence.IMPLICIT;
  checkFeatures(field, file, name);
  if (field.number >= 19_000 && field.number <= 19_999)
    fail(`${name} has the number ${field.number}. Protobuf reserves the numbers from 19000 to 19999.`);
  if (proto.options?.packed === true && (!isRepeated || UNPACKABLE.has(proto.type)))
    fail(`${name} cannot be packed. Only repeated numbers, bools and enums can.`);
  if (field.enum?.open === false && (isProto3 || isImplicit))
    fail(
      `${name} cannot use the closed enum ${field.enum.typeName}. Use an open enum, as proto3 defines it.`,
    );
  if (field.fieldKind === 'map' && field.enum !== undefined && field.enum.values[0]!.number !== 0)
    fail(`The map ${name} requires that the first value of ${field.enum.typeName} is 0.`);
  if (!Object.hasOwn(proto, 'defaultValue')) return;
  if (isProto3) fail(`${name} has a default, which proto3 does not allow.`);
  if (isRepeated || isImplicit || field.message !== undefined)
    fail(`${name} cannot have a default. Only singular scalars and enums with explicit presence can.`);
  if (field.enum?.values.some((value) => value.name === proto.defaultValue) === false)
    fail(`The default of ${name} is not a value of ${field.enum.typeName}.`);
}

function checkExtension(extension: DescExtension, withSameNumber: readonly DescExtension[]): void {
  const { typeName, extendee, number, file } = extension;
  checkField(extension, file, typeName);
  if (!extendee.proto.extensionRange.some(({ start, end }) => number >= start && number < end))
    fail(`${typeName} has the number ${number}, which is not in an extension range of ${extendee.typeName}.`);
  const other = withSameNumber.find((item) => item !== extension);
  if (other !== undefined)
    fail(`${typeName} and ${other.typeName} both have the extension number ${number}.`);
  if (extension.presence === Presence.LEGACY_REQUIRED) fail(`The extension ${typeName} cannot be required.`);
  if (extension.proto.jsonName !== protoCamelCase(extension.name))
    fail(`The extension ${typeName} cannot have a json_name.`);
  if (file.edition === Edition.EDITION_PROTO3 && !/^google\.protobuf\.\w+Options$/.test(extendee.typeName))
    fail(`${typeName} extends ${extendee.typeName}, but proto3 allows extensions only for options.`);
}

function checkEnum(enumeration: DescEnum): void {
  const { proto, values, typeName } = enumeration;
  if (values.length > MAX_ENUM_VALUES)
    fail(`The enum ${typeName} has ${values.length} values. The limit is ${MAX_ENUM_VALUES}. Use a string.`);
  if (enumeration.open && values[0]!.number !== 0) fail(`The first value of the enum ${typeName} must be 0.`);
  const allowsAliases = proto.options?.allowAlias === true;
  const distinct = [...new Map(values.map((value) => [value.number, value])).values()];
  if (allowsAliases && distinct.length === values.length)
    fail(`The enum ${typeName} has no aliases. Remove the option allow_alias.`);
  checkNumbers(typeName, [
    ...proto.reservedRange.map(({ start, end }): Use => [start, end, 'a reserved range']),
    ...(allowsAliases ? distinct : values).map(({ number, name }): Use => [
      number,
      number,
      `the value ${name}`,
    ]),
  ]);
  checkReservedNames(enumeration, values);
  if (!hasJsonMapping(enumeration)) return;
  // Code generators remove the enum's name from the start of each value, and convert the rest to PascalCase.
  const prefix = new RegExp(
    `^_*${enumeration.name.replaceAll('_', '').replaceAll(/./g, '$&_*')}(?=[^_])`,
    'i',
  );
  checkDistinct(typeName, values, ({ name }) => protoCamelCase(`_${name.replace(prefix, '').toLowerCase()}`));
}

function checkNumbers(owner: string, uses: Use[]): void {
  uses.sort(([a], [b]) => a - b);
  for (const [index, [start, , user]] of uses.entries()) {
    const previous = uses[index - 1];
    if (previous !== undefined && start <= previous[1])
      fail(`In ${owner}, ${previous[2]} and ${user} both use the number ${start}.`);
  }
}

function checkReservedNames(owner: DescMessage | DescEnum, members: readonly { name: string }[]): void {
  const reserved = new Set(owner.proto.reservedName);
  if (reserved.size < owner.proto.reservedName.length) fail(`${owner.typeName} reserves a name twice.`);
  const member = members.find(({ name }) => reserved.has(name));
  if (member !== undefined) fail(`${owner.typeName} uses the reserved name "${member.name}".`);
}

/** Rejects two members with different numbers whose names have the same key. */
function checkDistinct<T extends { name: string; number: number }>(
  owner: string,
  members: readonly T[],
  key: (member: T) => string,
): void {
  for (const [first, ...others] of Map.groupBy(members, key).values()) {
    const other = others.find(({ number }) => number !== first!.number);
    if (other !== undefined)
      fail(
        `In ${owner}, "${first!.name}" and "${other.name}" have the same name in JSON or in generated code. ` +
          "To skip this check, set validateNewSchemas to false in the subject's config.",
      );
  }
}

function hasJsonMapping(type: DescMessage | DescEnum | DescFile): boolean {
  const format = type.proto.options?.features?.jsonFormat ?? JsonFormat.JSON_FORMAT_UNKNOWN;
  if (format !== JsonFormat.JSON_FORMAT_UNKNOWN) return format === JsonFormat.ALLOW;
  return type.kind === 'file'
    ? type.edition !== Edition.EDITION_PROTO2
    : hasJsonMapping(type.parent ?? type.file);
}
