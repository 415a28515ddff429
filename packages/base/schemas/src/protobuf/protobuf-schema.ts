// Generates a proto3 file for a struct schema. Fields are numbered in order, so a schema change is compatible
// only if it adds fields at the end. If Protobuf has no equivalent of a field's type, a
// `confluent.field_meta` option records the original type.

import { atField, DataError } from '../data/data-error.ts';
import { getLogicalType, JSON_TEXT } from '../data/logical-type.ts';
import { type DataSchema, DATE, type SchemaType, TIME } from '../data/schema.ts';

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
  // Debezium's text stays text, as with Confluent's converter. It can be `infinity`.
  if (logical?.kind === 'timestamp' && logical.zoned && !schema.name!.startsWith('io.debezium.'))
    return { type: 'google.protobuf.Timestamp' };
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
