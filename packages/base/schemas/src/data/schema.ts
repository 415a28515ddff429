// The data model that converters, transforms and connectors share. It follows Kafka Connect's model, and a
// schema has the same shape as in Connect's JSON envelope:
//
//     { type: 'struct', fields: [{ field: 'at', type: 'int64', name: TIMESTAMP }] }
//
//     schema                            JavaScript value
//     --------------------------------  ---------------------------------------------------------------
//     int8, int16, int32                number
//     int64                             number if it is a safe integer, else ExactNumber
//     float                             number: the shortest decimal that identifies the float (0.1)
//     double                            number. Both float types include NaN, ±Infinity and -0
//     boolean, string                   boolean, string
//     bytes                             Uint8Array
//     array                             array
//     struct, map with string keys      plain object. Use getField() and setField() for untrusted names
//     map with other keys               Map
//     json, or no schema                null, boolean, string, array, plain object, or number. A number
//                                       is an ExactNumber if a `number` would print differently (10.0)
//     Decimal                           ExactNumber with exactly `scale` fraction digits
//     Connect's Date, Time, Timestamp   Date in UTC, or the integer if it is outside the range of Date
//     other logical types               the value of the physical type. Read it with logical-type.ts
//     any optional schema               also null
//
// `json` is not a Kafka Connect type. It marks a schemaless part of a typed value, such as the point at which
// an Avro or Protobuf type refers to itself.
//
// Invariant: a schema is a finite tree and is never modified. Records with equal schemas usually share one
// schema object, so work that depends only on the schema can be cached with memoizeBySchema().

export const SCHEMA_TYPES = [
  'int8',
  'int16',
  'int32',
  'int64',
  'float',
  'double',
  'boolean',
  'string',
  'bytes',
  'array',
  'map',
  'struct',
  'json',
] as const;

export type SchemaType = (typeof SCHEMA_TYPES)[number];

export interface DataSchema {
  readonly type: SchemaType;
  /** Whether the value may be null. Default: false. */
  readonly optional?: boolean;
  /** The name of a logical type, such as TIMESTAMP, or of a struct. */
  readonly name?: string;
  readonly version?: number;
  readonly doc?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  /** The default value as Connect's JSON envelope encodes it: bytes in base64, times as integers. */
  readonly default?: unknown;
  /** The fields of a struct, in order. */
  readonly fields?: readonly FieldSchema[];
  /** The element schema of an array. */
  readonly items?: DataSchema;
  /** The key schema of a map. */
  readonly keys?: DataSchema;
  /** The value schema of a map. */
  readonly values?: DataSchema;
}

export interface FieldSchema extends DataSchema {
  /** The field's name. */
  readonly field: string;
}

/** A key or a value with its schema. */
export interface Data {
  /** The value's schema. Undefined for schemaless data. */
  readonly schema: DataSchema | undefined;
  readonly value: unknown;
}

/** Logical type on int64: milliseconds since the Unix epoch. */
export const TIMESTAMP = 'org.apache.kafka.connect.data.Timestamp';
/** Logical type on int32: days since the Unix epoch. */
export const DATE = 'org.apache.kafka.connect.data.Date';
/** Logical type on int32: milliseconds since midnight. */
export const TIME = 'org.apache.kafka.connect.data.Time';
/** Logical type on bytes. See decimalSchema(). */
export const DECIMAL = 'org.apache.kafka.connect.data.Decimal';
/** The schema parameter in which Confluent's converters and Debezium store a decimal's precision. */
export const PRECISION = 'connect.decimal.precision';

/** Returns the schema of a decimal with `scale` fraction digits and at most `precision` digits in total. */
export function decimalSchema(scale: number, precision?: number): DataSchema {
  const parameters = {
    scale: String(scale),
    ...(precision === undefined ? {} : { [PRECISION]: String(precision) }),
  };
  return { type: 'bytes', name: DECIMAL, version: 1, parameters };
}

/**
 * Returns whether a map schema has string keys. Such a map is represented as a plain object, and any other
 * map as a Map.
 */
export function hasStringKeys({ keys }: DataSchema): boolean {
  return keys?.type === 'string';
}

/** Returns whether a value is a struct, a map with string keys, or a JSON object. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}

/**
 * Returns the value of a field, or undefined if it is absent. Inherited properties such as `constructor`
 * count as absent.
 */
export function getField(object: object, name: string): unknown {
  return Object.hasOwn(object, name) ? (object as Record<string, unknown>)[name] : undefined;
}

/** Sets a field. Unlike an assignment, this treats `__proto__` as an ordinary name. */
export function setField(object: Record<string, unknown>, name: string, value: unknown): void {
  if (name !== '__proto__') object[name] = value;
  else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
}

/** Returns a field's schema without the field name. */
export function withoutFieldName(field: FieldSchema): DataSchema {
  const { field: _, ...schema } = field;
  return schema;
}

/** Memoizes a function of a schema by the schema's identity. */
export function memoizeBySchema<T>(compute: (schema: DataSchema) => T): (schema: DataSchema) => T {
  const cache = new WeakMap<DataSchema, T>();
  return (schema) => {
    const cached = cache.get(schema);
    if (cached !== undefined) return cached;
    const result = compute(schema);
    cache.set(schema, result);
    return result;
  };
}
