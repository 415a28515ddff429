// Normalizes the logical types of Kafka Connect, Avro, Protobuf and Debezium, so that a sink needs only one
// code path for each kind of value. A sink calls getLogicalType() before it inspects `schema.type`, and reads
// the value with temporalCount(), temporalText() or decimalValue().
//
// Invariants:
// - The meaning of a value comes from its schema alone, never from its magnitude.
// - A logical type's name is ignored if the schema has the wrong physical type.

import { DataError, mismatch } from './data-error.ts';
import {
  bigIntFromBytes,
  checkScale,
  type ExactNumber,
  fromBigInt,
  fromUnscaled,
  toBigInt,
  toUnscaled,
} from './exact-number.ts';
import {
  formatDate,
  formatTime,
  formatTimestamp,
  NANOS_PER_DAY,
  NANOS_PER_SECOND,
  parseDate,
  parseTime,
  parseTimestamp,
} from './iso-time.ts';
import {
  DATE,
  type DataSchema,
  DECIMAL,
  getField,
  isPlainObject,
  PRECISION,
  type SchemaType,
  TIME,
  TIMESTAMP,
} from './schema.ts';

export type TimeUnit = 'millis' | 'micros' | 'nanos';

export type TemporalType =
  | { readonly kind: 'date' }
  /** A time of day without a zone. Debezium's MySQL connector also sends values outside 0 to 24 hours. */
  | { readonly kind: 'time'; readonly unit: TimeUnit }
  /** An instant if `zoned` is true. Otherwise a wall-clock time, stored as if it were in UTC. */
  | { readonly kind: 'timestamp'; readonly unit: TimeUnit; readonly zoned: boolean }
  | { readonly kind: 'duration'; readonly unit: TimeUnit };

export type LogicalType =
  | TemporalType
  /** A decimal. `scale` can be negative, and is undefined if each value has its own scale. */
  | { readonly kind: 'decimal'; readonly scale: number | undefined; readonly precision: number | undefined }
  /** A string: an ISO 8601 time of day with an offset. */
  | { readonly kind: 'zonedTime' }
  /** A string: a UUID. */
  | { readonly kind: 'uuid' }
  /** A string that holds a JSON document. */
  | { readonly kind: 'jsonText' };

/** The schema name prefix for Avro logical types that Kafka Connect lacks, as in `avro.time-micros`. */
export const AVRO_PREFIX = 'avro.';
/**
 * The schema name of a Protobuf Timestamp. Values are RFC 3339 strings, because the type's range in
 * nanoseconds exceeds int64.
 */
export const PROTOBUF_TIMESTAMP = 'google.protobuf.Timestamp';
export const JSON_TEXT = 'io.debezium.data.Json';
export const VARIABLE_SCALE_DECIMAL = 'io.debezium.data.VariableScaleDecimal';

const DAYS: LogicalType = { kind: 'date' };
const time = (unit: TimeUnit): LogicalType => ({ kind: 'time', unit });
const instant = (unit: TimeUnit): LogicalType => ({ kind: 'timestamp', unit, zoned: true });
const local = (unit: TimeUnit): LogicalType => ({ kind: 'timestamp', unit, zoned: false });

/** Every logical type except Decimal, by schema name, with its physical type. */
export const LOGICAL_TYPES: ReadonlyMap<string, readonly [SchemaType, LogicalType]> = new Map<
  string,
  readonly [SchemaType, LogicalType]
>([
  [DATE, ['int32', DAYS]],
  [TIME, ['int32', time('millis')]],
  [TIMESTAMP, ['int64', instant('millis')]],
  ['avro.time-micros', ['int64', time('micros')]],
  ['avro.timestamp-micros', ['int64', instant('micros')]],
  ['avro.timestamp-nanos', ['int64', instant('nanos')]],
  ['avro.local-timestamp-millis', ['int64', local('millis')]],
  ['avro.local-timestamp-micros', ['int64', local('micros')]],
  ['avro.local-timestamp-nanos', ['int64', local('nanos')]],
  ['avro.uuid', ['string', { kind: 'uuid' }]],
  [PROTOBUF_TIMESTAMP, ['string', instant('nanos')]],
  ['google.type.TimeOfDay', ['int64', time('nanos')]],
  ['io.debezium.time.Date', ['int32', DAYS]],
  ['io.debezium.time.Time', ['int32', time('millis')]],
  ['io.debezium.time.MicroTime', ['int64', time('micros')]],
  ['io.debezium.time.NanoTime', ['int64', time('nanos')]],
  ['io.debezium.time.Timestamp', ['int64', local('millis')]],
  ['io.debezium.time.MicroTimestamp', ['int64', local('micros')]],
  ['io.debezium.time.NanoTimestamp', ['int64', local('nanos')]],
  ['io.debezium.time.ZonedTimestamp', ['string', instant('micros')]],
  ['io.debezium.time.ZonedTime', ['string', { kind: 'zonedTime' }]],
  ['io.debezium.time.IsoDate', ['string', DAYS]],
  ['io.debezium.time.IsoTime', ['string', time('micros')]],
  ['io.debezium.time.IsoTimestamp', ['string', local('micros')]],
  ['io.debezium.time.MicroDuration', ['int64', { kind: 'duration', unit: 'micros' }]],
  ['io.debezium.time.NanoDuration', ['int64', { kind: 'duration', unit: 'nanos' }]],
  ['io.debezium.data.Uuid', ['string', { kind: 'uuid' }]],
  [JSON_TEXT, ['string', { kind: 'jsonText' }]],
  [VARIABLE_SCALE_DECIMAL, ['struct', { kind: 'decimal', scale: undefined, precision: undefined }]],
]);

/** The counts with which Debezium encodes PostgreSQL's `infinity` and `-infinity`. */
export const INFINITIES = {
  days: { infinity: 2_146_033_979, '-infinity': -2_147_472_691 },
  millis: {
    infinity: fromBigInt(9_223_372_036_825_200_000n),
    '-infinity': fromBigInt(-9_223_372_036_832_400_000n),
  },
  micros: { infinity: fromBigInt(2n ** 63n - 1n), '-infinity': fromBigInt(-(2n ** 63n)) },
} as const;
/**
 * Earlier releases of Debezium used another count for an infinite date, and those of `millis` for `micros`.
 */
const INFINITIES_BY_KIND = {
  date: [INFINITIES.days, { infinity: -2_147_472_692, '-infinity': -2_147_472_691 }],
  timestamp: [INFINITIES.millis, INFINITIES.micros],
};

const NANOS_PER_UNIT = { millis: 1_000_000n, micros: 1000n, nanos: 1n } as const;
const MAX_DATE_MILLIS = 8_640_000_000_000_000n;

/**
 * Returns the logical type of a schema, or undefined if it has no known logical type.
 *
 * @throws DataError if a Decimal has no valid scale
 */
export function getLogicalType(schema: DataSchema | undefined): LogicalType | undefined {
  if (schema?.name === undefined) return undefined;
  if (isDecimal(schema)) {
    const precision = Number(schema.parameters?.[PRECISION]);
    const valid = Number.isSafeInteger(precision) && precision > 0;
    return { kind: 'decimal', scale: getScale(schema), precision: valid ? precision : undefined };
  }
  const entry = LOGICAL_TYPES.get(schema.name);
  return entry?.[0] === schema.type ? entry[1] : undefined;
}

/** Like getLogicalType(), for dates, times, timestamps and durations only. */
export function getTemporalType(schema: DataSchema | undefined): TemporalType | undefined {
  const type = getLogicalType(schema);
  return type !== undefined && (type.kind === 'date' || 'unit' in type) ? type : undefined;
}

/** Returns `infinity` or `-infinity` if a value of one of Debezium's dates or timestamps encodes that. */
export function getInfinity(schema: DataSchema | undefined, value: unknown): string | undefined {
  if (schema?.name?.startsWith('io.debezium.time.') !== true || schema.name.includes('Nano'))
    return undefined;
  const kind = getTemporalType(schema)?.kind;
  if (kind !== 'date' && kind !== 'timestamp') return undefined;
  const text = String(value);
  return (['infinity', '-infinity'] as const).find((name) =>
    INFINITIES_BY_KIND[kind].some((counts) => text === String(counts[name])),
  );
}

/** Returns whether the schema is Kafka Connect's Decimal. */
export function isDecimal({ name, type }: DataSchema): boolean {
  return name === DECIMAL && type === 'bytes';
}

/**
 * Returns whether the schema is Kafka Connect's Date, Time or Timestamp. Their values are JavaScript Dates.
 */
export function isConnectTemporal({ name, type }: DataSchema): boolean {
  return name === TIMESTAMP ? type === 'int64' : (name === DATE || name === TIME) && type === 'int32';
}

/**
 * Returns the scale of a Decimal.
 *
 * @throws DataError if the scale is missing or out of range
 */
export function getScale(schema: DataSchema): number {
  return checkScale(Number(schema.parameters?.['scale']));
}

/**
 * Converts a non-null value of a decimal type to an ExactNumber without an exponent.
 *
 * @throws DataError if the value is malformed or does not fit the schema's scale
 */
export function decimalValue(schema: DataSchema, value: unknown): ExactNumber {
  if (schema.type !== 'struct') return fromUnscaled(toUnscaled(value, getScale(schema)), getScale(schema));
  const bytes = isPlainObject(value) ? getField(value, 'value') : undefined;
  if (!(bytes instanceof Uint8Array)) throw mismatch('a struct with "scale" and "value"', value);
  return fromUnscaled(bigIntFromBytes(bytes), Number(toBigInt(getField(value as object, 'scale'))));
}

/**
 * Converts a non-null temporal value to a number of time units. Dates and timestamps are counted from the
 * Unix epoch, and times from midnight. The result can exceed int64.
 *
 * @param unit the unit of the result. Default: days for a date, else the unit of the logical type.
 * @throws DataError if the value is malformed or is not a whole number of that unit
 */
export function temporalCount(schema: DataSchema, value: unknown, unit?: TimeUnit): bigint {
  const type = requireTemporal(schema);
  return divideExactly(toNanos(type, value), type, unit);
}

/**
 * Returns a non-null temporal value in ISO 8601: `2026-03-01`, `12:30:00.000`, `2026-03-01T12:30:00.000Z`
 * (without the Z if it is not zoned), or `PT1.5S`. Times have 3, 6 or 9 fraction digits, as needed. An
 * infinite value is `infinity` or `-infinity`.
 *
 * @throws DataError if the value is malformed
 */
export function temporalText(schema: DataSchema, value: unknown): string {
  const type = requireTemporal(schema);
  if (schema.name === TIMESTAMP && value instanceof Date && !Number.isNaN(value.getTime()))
    return value.toISOString();
  const infinity = getInfinity(schema, value);
  if (infinity !== undefined) return infinity;
  const nanos = toNanos(type, value);
  switch (type.kind) {
    case 'date':
      return formatDate(divideExactly(nanos, type));
    case 'time':
      return formatTime(nanos);
    case 'timestamp':
      return `${formatTimestamp(nanos)}${type.zoned ? 'Z' : ''}`;
    default:
      return `PT${nanos % NANOS_PER_SECOND === 0n ? nanos / NANOS_PER_SECOND : fromUnscaled(nanos, 9).digits.replace(/0+$/, '')}S`;
  }
}

/**
 * Converts a number of time units to a value of `schema`. This is the inverse of temporalCount() with the
 * default unit.
 */
export function temporalValue(schema: DataSchema, count: bigint): unknown {
  if (schema.type === 'string') return temporalText(schema, count);
  if (!isConnectTemporal(schema)) return fromBigInt(count);
  const millis = schema.name === DATE ? count * 86_400_000n : count;
  return millis > MAX_DATE_MILLIS || millis < -MAX_DATE_MILLIS ? fromBigInt(count) : new Date(Number(millis));
}

function requireTemporal(schema: DataSchema): TemporalType {
  const type = getTemporalType(schema);
  if (type === undefined)
    throw new DataError(`The type ${schema.name ?? schema.type} is not a date or a time.`);
  return type;
}

function nanosPerUnit(type: TemporalType): bigint {
  return type.kind === 'date' ? NANOS_PER_DAY : NANOS_PER_UNIT[type.unit];
}

function toNanos(type: TemporalType, value: unknown): bigint {
  if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) throw mismatch(`a ${type.kind}`, value);
    return BigInt(value.getTime()) * NANOS_PER_UNIT.millis;
  }
  if (typeof value !== 'string') return toBigInt(value) * nanosPerUnit(type);
  if (type.kind === 'duration') return parseDuration(value);
  if (type.kind === 'date') return parseDate(value) * NANOS_PER_DAY;
  return type.kind === 'time' ? parseTime(value) : parseTimestamp(value);
}

function divideExactly(nanos: bigint, type: TemporalType, unit?: TimeUnit): bigint {
  const divisor = unit === undefined ? nanosPerUnit(type) : NANOS_PER_UNIT[unit];
  if (nanos % divisor === 0n) return nanos / divisor;
  const text = type.kind === 'date' || type.kind === 'timestamp' ? formatTimestamp(nanos) : formatTime(nanos);
  const target = unit ?? (type.kind === 'date' ? 'days' : type.unit);
  throw new DataError(`The ${type.kind} ${text} cannot be stored in ${target} without losing precision.`);
}

/** Returns the nanoseconds of a duration that `temporalText()` has written. */
function parseDuration(text: string): bigint {
  const [, seconds, fraction = ''] = /^PT(-?\d{1,19})(?:\.(\d{1,9}))?S$/.exec(text) ?? [];
  if (seconds === undefined) throw mismatch('a duration such as PT1.5S', text);
  return BigInt(seconds + fraction.padEnd(9, '0'));
}
