// Converts the "known types", which are the Protobuf messages that represent a single value:
//
//     google.protobuf.Timestamp                  RFC 3339 text with up to 9 fraction digits
//     google.protobuf.Int32Value etc.            the optional scalar
//     google.protobuf.Struct, Value, ListValue   json
//     google.type.Date, TimeOfDay                Date, and nanoseconds since midnight
//     confluent.type.Decimal                     Decimal, or VariableScaleDecimal if no scale is declared
//
// Invariant: out-of-range fields in a known type cause a DataError. They are never normalized.

import { DataError } from '../data/data-error.ts';
import {
  bigIntFromBytes,
  bigIntToBytes,
  decimalParts,
  fromBigInt,
  fromUnscaled,
  isNumeric,
  toBigInt,
} from '../data/exact-number.ts';
import { floorDiv, formatDate, NANOS_PER_DAY, NANOS_PER_SECOND, parseDate } from '../data/iso-time.ts';
import {
  decimalValue,
  PROTOBUF_TIMESTAMP,
  temporalCount,
  temporalValue,
  VARIABLE_SCALE_DECIMAL,
} from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import { type DataSchema, DATE, decimalSchema, isPlainObject } from '../data/schema.ts';

export interface KnownType {
  readonly schema: DataSchema;
  /** Converts the message's field values, given in field number order, to a single value. */
  decode(fields: readonly unknown[]): unknown;
  /** The inverse of decode(). */
  encode(value: unknown): readonly unknown[];
}

/** The range of a Timestamp in epoch seconds: 0001-01-01T00:00:00 to 9999-12-31T23:59:59. */
const MIN_SECONDS = -62_135_596_800n;
const MAX_SECONDS = 253_402_300_799n;

const JSON_VALUE: DataSchema = { type: 'json', optional: true };

const timestamp: KnownType = {
  schema: { type: 'string', name: PROTOBUF_TIMESTAMP },
  decode(fields) {
    const [seconds = 0n, nanos = 0n] = fields.map(toBigInt);
    checkInRange(
      seconds >= MIN_SECONDS && seconds <= MAX_SECONDS && nanos >= 0n && nanos < NANOS_PER_SECOND,
      PROTOBUF_TIMESTAMP,
      fields,
    );
    return temporalValue(this.schema, seconds * NANOS_PER_SECOND + nanos);
  },
  encode(value) {
    const nanos = temporalCount(this.schema, value);
    const seconds = floorDiv(nanos, NANOS_PER_SECOND);
    checkInRange(seconds >= MIN_SECONDS && seconds <= MAX_SECONDS, PROTOBUF_TIMESTAMP, [value]);
    return [seconds, nanos - seconds * NANOS_PER_SECOND];
  },
};

const date: KnownType = {
  schema: { type: 'int32', name: DATE, version: 1 },
  decode(fields) {
    // A field of 0 marks a partial date, such as a birthday without a year. A Date cannot represent a partial
    // date.
    checkInRange(!fields.includes(0), 'google.type.Date', fields);
    const text = fields.map((part, index) => String(part).padStart(index === 0 ? 4 : 2, '0')).join('-');
    return temporalValue(this.schema, parseDate(text));
  },
  encode(value) {
    const text = formatDate(temporalCount(this.schema, value));
    checkInRange(/^(?!0000)\d/.test(text), 'google.type.Date', [text]);
    return text.split('-').map(Number);
  },
};

const timeOfDay: KnownType = {
  schema: { type: 'int64', name: 'google.type.TimeOfDay' },
  decode(fields) {
    const [hours = 0n, minutes = 0n, seconds = 0n, nanos = 0n] = fields.map(toBigInt);
    const total = ((hours * 60n + minutes) * 60n + seconds) * NANOS_PER_SECOND + nanos;
    const valid = minutes < 60n && seconds < 60n && nanos < NANOS_PER_SECOND && total <= NANOS_PER_DAY;
    checkInRange(valid && fields.every((part) => (part as number) >= 0), 'google.type.TimeOfDay', fields);
    return fromBigInt(total);
  },
  encode(value) {
    const nanos = toBigInt(value);
    checkInRange(nanos >= 0n && nanos <= NANOS_PER_DAY, 'google.type.TimeOfDay', [value]);
    const seconds = nanos / NANOS_PER_SECOND;
    return [seconds / 3600n, (seconds / 60n) % 60n, seconds % 60n, nanos % NANOS_PER_SECOND];
  },
};

const jsonValue: KnownType = {
  schema: JSON_VALUE,
  decode: ([, ...kinds]) => toPayload(undefined, kinds.find((kind) => kind !== null) ?? null),
  encode(value) {
    const kinds = [
      value === null,
      isNumeric(value),
      typeof value === 'string',
      typeof value === 'boolean',
      isPlainObject(value),
      Array.isArray(value),
    ];
    return kinds.map((matches) => (matches ? (value ?? 'NULL_VALUE') : undefined));
  },
};

/**
 * Returns the conversion for a known type, or undefined for an ordinary message.
 *
 * @param signature the message's full name, and the types of its fields in the order of their numbers
 * @param parameters the `confluent.field_meta` parameters of the field that has this type
 * @param scalarSchema returns the schema of a Protobuf scalar type
 */
export function findKnownType(
  signature: string,
  parameters: ReadonlyMap<string, string>,
  scalarSchema: (type: string) => DataSchema,
): KnownType | undefined {
  switch (signature) {
    case 'google.protobuf.Timestamp int64 int32':
      return timestamp;
    case 'google.type.Date int32 int32 int32':
      return date;
    case 'google.type.TimeOfDay int32 int32 int32 int32':
      return timeOfDay;
    case 'confluent.type.Decimal bytes uint32 int32':
      return decimal(parameters);
    case 'google.protobuf.Value NullValue double string bool Struct ListValue':
      return jsonValue;
    case 'google.protobuf.Struct Value':
    case 'google.protobuf.ListValue Value':
      return wrapper(JSON_VALUE);
    default: {
      const [, scalar] =
        /^google\.protobuf\.(?:Double|Float|U?Int\d\d|Bool|String|Bytes)Value ([a-z\d]+)$/.exec(signature) ??
        [];
      return scalar === undefined ? undefined : wrapper(scalarSchema(scalar));
    }
  }
}

function wrapper(schema: DataSchema): KnownType {
  return { schema, decode: ([value]) => value, encode: (value) => [value] };
}

function decimal(parameters: ReadonlyMap<string, string>): KnownType {
  const precision = parameters.has('precision') ? Number(parameters.get('precision')) : undefined;
  const hasFixedScale = parameters.has('scale');
  const schema: DataSchema = hasFixedScale
    ? decimalSchema(Number(parameters.get('scale')), precision)
    : {
        type: 'struct',
        name: VARIABLE_SCALE_DECIMAL,
        version: 1,
        fields: [
          { field: 'scale', type: 'int32' },
          { field: 'value', type: 'bytes' },
        ],
      };
  return {
    schema,
    decode([bytes, , scale]) {
      const value = (bytes as Uint8Array).length === 0 ? Uint8Array.of(0) : (bytes as Uint8Array);
      const number = fromUnscaled(bigIntFromBytes(value), scale as number);
      return hasFixedScale ? decimalValue(schema, number) : { scale, value };
    },
    encode(value) {
      const { unscaled, scale } = decimalParts(
        hasFixedScale || !isNumeric(value) ? decimalValue(schema, value) : value,
      );
      // The second field is the precision. Confluent's reader rounds the value to that many digits, unless
      // the precision is 0.
      return [bigIntToBytes(unscaled), String(unscaled).replace('-', '').length, scale];
    },
  };
}

function checkInRange(valid: boolean, type: string, fields: readonly unknown[]): void {
  if (!valid) throw new DataError(`The ${type} (${fields.map(String).join(', ')}) is out of range.`);
}
