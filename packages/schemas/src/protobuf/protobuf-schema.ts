// Parses and generates .proto files.
//
// Protobuf's well-known types, `google.type.*` and `confluent.*` are built in, because
// Confluent's serializers do not register them as references.

import protobuf from 'protobufjs';
import { atField, DataError } from '../data/data-error.ts';
import { getLogicalType, JSON_TEXT } from '../data/logical-type.ts';
import { type DataSchema, DATE, type SchemaType, TIME } from '../data/schema.ts';
import type { SchemaSource } from '../language.ts';
import { builtInProtoText } from './protobuf-built-ins.ts';
import { PROTOBUFJS_FILES } from './protobufjs-files.ts';

/**
 * The substitute name under which a field or enum value named `__proto__` is parsed. protobufjs would
 * silently drop it under its real name.
 */
const ESCAPED_PROTO = '__moldau_proto__';

/**
 * Matches options that protobufjs cannot parse and that do not affect the data, as a registry prints them: an
 * extension as a key in an option's value, and the options of an extension range or a group. It also matches
 * strings, so that their content is left alone.
 */
const UNSUPPORTED_OPTIONS =
  /"[^"\\\n]*(?:\\.[^"\\\n]*)*"?|\[([\w.]+)\](?=:)|^( *(?:extensions|(?:\w+ )?group) [\w =]+)\[.*\](?=;$| \{$)/gm;

/** The start of the name of an empty message that stands for the entry type of a map field. */
const ENTRY_PLACEHOLDER = '__moldau_entry_';

const slotsByMessage = new WeakMap<protobuf.Type, readonly (protobuf.Type | undefined)[]>();

function builtInText(path: string): string | undefined {
  // This file only defines options, and it imports the large descriptor.proto.
  if (path === 'confluent/meta.proto') return undefined;
  return PROTOBUFJS_FILES.find(([name]) => name === path)?.[1] ?? builtInProtoText(path);
}

/** Returns the unescaped name of a field or an enum value. */
export function originalName(name: string): string {
  return name === ESCAPED_PROTO ? '__proto__' : name;
}

/**
 * Returns the top-level messages of a schema, in declaration order.
 *
 * An import that is neither a registry reference nor built in is skipped, because such files usually define
 * only options. If the schema needs a type from a skipped file, the error names that type.
 *
 * @param options.keepsComments whether `//` comments are attached to definitions. Default: false.
 * @throws Error from protobufjs if the schema is invalid
 */
export function parseProto(
  { text, references }: SchemaSource,
  { keepsComments = false } = {},
): readonly protobuf.Type[] {
  const root = new protobuf.Root();
  const loaded = new Set<string>();
  const load = (path: string): void => {
    if (loaded.has(path)) return;
    loaded.add(path);
    const source = references.find(({ name }) => name === path)?.text ?? builtInText(path);
    const json = protobuf.common.get(path);
    if (json?.nested !== undefined) root.addJSON(json.nested);
    else if (source !== undefined) parseInto(source);
  };
  const parseInto = (source: string): void => {
    const { imports = [], weakImports = [] } = parse(source, root, keepsComments);
    for (const path of [...imports, ...weakImports]) load(path);
  };
  parseInto(text);
  for (const { name } of references) load(name);
  // Discard unresolved `extend` declarations. They only declare custom options, which do not affect the data.
  root.deferred.length = 0;
  root.resolveAll();
  // Parse the main file again on its own, because `root` also holds the messages of imported files in the
  // same package. The placeholders keep the position of each map field among the nested messages.
  const outline = text.replaceAll(
    /\bmap\s*</g,
    (match, at: number) => `message ${ENTRY_PLACEHOLDER}${at} {} ${match}`,
  );
  const mainFile = parse(outline, new protobuf.Root());
  const namespace = mainFile.package === undefined ? mainFile.root : mainFile.root.define(mainFile.package);
  return nestedMessages(namespace).map((message) => recordSlots(root.lookupType(message.fullName), message));
}

/** Records the `nestedSlots` of a message and its descendants, and returns the message. */
function recordSlots(message: protobuf.Type, outline: protobuf.Type): protobuf.Type {
  const slots = nestedMessages(outline).map((child) =>
    child.name.startsWith(ENTRY_PLACEHOLDER) || child.getOption('map_entry') === true
      ? undefined
      : recordSlots(message.get(child.name) as protobuf.Type, child),
  );
  slotsByMessage.set(message, slots);
  return message;
}

/**
 * Returns the nested messages of a message of the main file, at the positions that they have in a descriptor.
 * The entry type of a map field is undefined.
 */
export function nestedSlots(parent: protobuf.Type): readonly (protobuf.Type | undefined)[] {
  return slotsByMessage.get(parent) ?? [];
}

/** Returns the messages that are declared directly in a package or a message. */
export function nestedMessages(parent: protobuf.NamespaceBase): readonly protobuf.Type[] {
  return parent.nestedArray.filter((item): item is protobuf.Type => item instanceof protobuf.Type);
}

function parse(source: string, root: protobuf.Root, keepsComments = false): protobuf.IParserResult {
  const text = source
    .replaceAll(/\b__proto__\b/g, ESCAPED_PROTO)
    .replaceAll(UNSUPPORTED_OPTIONS, (match, key?: string, declaration?: string) =>
      key === undefined ? (declaration ?? match) : 'extension',
    );
  return protobuf.parse(text, root, { keepCase: true, alternateCommentMode: keepsComments });
}

// The rest of this file generates a proto3 file for a struct schema. Fields are numbered in order, so a
// schema change is compatible only if it adds fields at the end. If Protobuf has no equivalent of a field's
// type, a `confluent.field_meta` option records the original type.

const SCALARS: Readonly<Partial<Record<SchemaType, string>>> = {
  int8: 'int32',
  int16: 'int32',
  int32: 'int32',
  int64: 'int64',
  float: 'float',
  double: 'double',
  boolean: 'bool',
  string: 'string',
  bytes: 'bytes',
};
const IMPORTS = {
  'google.protobuf.Timestamp': 'google/protobuf/timestamp.proto',
  'google.type.Date': 'google/type/date.proto',
  'google.type.TimeOfDay': 'google/type/timeofday.proto',
  'confluent.type.Decimal': 'confluent/type/decimal.proto',
} as const;
const NAME = /^[A-Za-z_]\w*$/;

interface FieldType {
  readonly type: string;
  readonly parameters?: Readonly<Record<string, string | number | undefined>>;
}

/**
 * Returns the text of a .proto file for a struct schema.
 *
 * @throws DataError if Protobuf cannot describe the schema
 */
export function protoFor(schema: DataSchema): string {
  if (schema.type !== 'struct')
    throw new DataError(
      `Protobuf requires a struct, but found ${schema.type}. Use the HoistField transform.`,
    );
  const parts = (schema.name ?? 'ConnectDefault')
    .split('.')
    .map((part) => part.replaceAll(/\W|^(?=\d|$)/g, '_'));
  const imports = new Set<string>();
  const message = messageLines(schema, parts.pop()!, imports);
  return [
    'syntax = "proto3";',
    ...(parts.length === 0 ? [] : [`package ${parts.join('.')};`]),
    ...[...imports].sort().map((path) => `import "${path}";`),
    ...message,
  ].join('\n');
}

function messageLines({ fields = [] }: DataSchema, name: string, imports: Set<string>): string[] {
  const names = new Set(fields.map(({ field }) => field));
  const nested: string[] = [];
  const toFieldType = (schema: DataSchema, field: string): FieldType => {
    const scalar = scalarType(schema);
    if (scalar !== undefined) {
      if (scalar.type in IMPORTS) imports.add(IMPORTS[scalar.type as keyof typeof IMPORTS]);
      return scalar;
    }
    if (schema.type !== 'struct')
      throw new DataError('Protobuf cannot nest an array or a map in another one.');
    let type = `${field.charAt(0).toUpperCase()}${field.slice(1)}Message`;
    while (names.has(type)) type += '_';
    names.add(type);
    nested.push(...messageLines(schema, type, imports));
    return { type };
  };
  const lines = fields.map((field, index) => {
    try {
      if (!NAME.test(field.field))
        throw new DataError(
          'Protobuf does not allow this field name. Rename it with the ReplaceField transform.',
        );
      const { type, parameters = {} } = toFieldType(field.items ?? field.values ?? field, field.field);
      const options = Object.entries(parameters)
        .filter(([, value]) => value !== undefined)
        .map(([key, value]) => `{ key: "${key}", value: "${value}" }`);
      if (options.length > 0) imports.add('confluent/meta.proto');
      const meta =
        options.length === 0 ? '' : ` [(confluent.field_meta) = { params: [${options.join(', ')}] }]`;
      return `${declaration(field, type)} ${field.field} = ${index + 1}${meta};`;
    } catch (error) {
      throw atField(field.field, error);
    }
  });
  return [`message ${name} {`, ...[...nested, ...lines].map((line) => `  ${line}`), '}'];
}

function declaration({ type, keys, optional }: DataSchema, valueType: string): string {
  if (type === 'array') return `repeated ${valueType}`;
  if (type !== 'map') return optional === true ? `optional ${valueType}` : valueType;
  const key = getLogicalType(keys) === undefined ? SCALARS[keys!.type] : undefined;
  if (key === undefined || !/^(?:int|bool|string)/.test(key))
    throw new DataError('The keys of a Protobuf map must be integers, booleans or strings.');
  return `map<${key}, ${valueType}>`;
}

/**
 * Returns the Protobuf type for a scalar or a logical type. Returns undefined for an array, a map or an
 * ordinary struct.
 */
function scalarType(schema: DataSchema): FieldType | undefined {
  if (schema.type === 'json') return { type: 'string', parameters: { 'connect.name': JSON_TEXT } };
  const logical = getLogicalType(schema);
  if (logical?.kind === 'decimal')
    return {
      type: 'confluent.type.Decimal',
      parameters: { precision: logical.precision, scale: logical.scale },
    };
  if (logical?.kind === 'timestamp' && logical.zoned) return { type: 'google.protobuf.Timestamp' };
  if (schema.name === DATE) return { type: 'google.type.Date' };
  if (schema.name === TIME || schema.name === 'google.type.TimeOfDay')
    return { type: 'google.type.TimeOfDay' };
  const type = SCALARS[schema.type];
  if (type === undefined) return undefined;
  const narrowType = schema.type === 'int8' || schema.type === 'int16' ? schema.type : undefined;
  return {
    type,
    parameters: {
      'connect.type': narrowType,
      'connect.name': logical === undefined ? undefined : schema.name,
    },
  };
}
