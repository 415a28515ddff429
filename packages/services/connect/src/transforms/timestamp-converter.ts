// TimestampConverter: converts between representations of a point in time, with millisecond precision.
//
//     a string in `format`           ──┐                 ┌──>  string, unix, Timestamp
//     an integer in `unix.precision` ──┼──>  a Date  ────┼──>  Date: midnight of that day
//     a temporal logical type        ──┘                 └──>  Time: that time of day on 1970-01-01
//
// A value with a logical type is read in that type's unit, regardless of `unix.precision`. Kafka Connect
// would read Debezium's microseconds as milliseconds.

import { conformInteger } from '@moldau/schemas/data/conform';
import { atField, DataError, describeValue, mismatch } from '@moldau/schemas/data/data-error';
import { isIntegerLiteral, isNumeric, toBigInt } from '@moldau/schemas/data/exact-number';
import { floorDiv, MILLIS_PER_DAY } from '@moldau/schemas/data/iso-time';
import { validateDateFormat, JavaDateFormat } from '@moldau/schemas/data/java-date-format';
import { temporalCount, getTemporalType } from '@moldau/schemas/data/logical-type';
import {
  DATE,
  type DataSchema,
  getField,
  memoizeBySchema,
  setField,
  TIME,
  TIMESTAMP,
} from '@moldau/schemas/data/schema';
import { string, oneOf } from '../config/config-def.ts';
import { copyFields, definePartTransform, fieldSchema, NULL_TO_DEFAULT, withFields } from './transform.ts';

const TARGETS = ['string', 'unix', 'Date', 'Time', 'Timestamp'] as const;
type Target = (typeof TARGETS)[number];

const SCHEMAS: Readonly<Record<Target, DataSchema>> = {
  string: { type: 'string' },
  unix: { type: 'int64' },
  Date: { type: 'int32', name: DATE, version: 1 },
  Time: { type: 'int32', name: TIME, version: 1 },
  Timestamp: { type: 'int64', name: TIMESTAMP, version: 1 },
};
const UNITS_PER_SECOND = {
  seconds: 1n,
  milliseconds: 1000n,
  microseconds: 1_000_000n,
  nanoseconds: 1_000_000_000n,
};
type Precision = keyof typeof UNITS_PER_SECOND;

export const timestampConverter = definePartTransform({
  name: 'TimestampConverter',
  doc: 'converts a point in time to another representation',
  configDef: {
    field: string('the field; if empty, the whole key or value', { default: '' }),
    'target.type': oneOf('the representation to convert to', TARGETS),
    format: string("the pattern of strings that are read or written, such as yyyy-MM-dd'T'HH:mm:ss", {
      default: '',
    }),
    'unix.precision': oneOf(
      'the unit of integers that are read or written',
      Object.keys(UNITS_PER_SECOND) as readonly Precision[],
      { default: 'milliseconds' },
    ),
    ...NULL_TO_DEFAULT,
  },
  check({ format, 'target.type': target }) {
    if (target === 'string' && format.trim() === '') return ['"target.type" string requires "format".'];
    const error = validateDateFormat(format);
    return error === undefined ? [] : [`"format": ${error}.`];
  },
  open(config) {
    const { field, 'target.type': target, 'unix.precision': precision } = config;
    const format = config.format.trim() === '' ? undefined : new JavaDateFormat(config.format);
    const convert = (value: unknown, schema: DataSchema | undefined): unknown =>
      value === null || value === undefined
        ? null
        : fromDate(toDate(value, schema, format, precision), target, format, precision);
    const targetSchema = (schema: DataSchema): DataSchema => {
      if (!isPointInTime(schema) && schema.type !== 'string' && schema.type !== 'int64')
        throw new DataError(`The type ${schema.type} is not a point in time.`);
      return { ...SCHEMAS[target], ...(schema.optional === true ? { optional: true } : {}) };
    };
    const outputSchema = memoizeBySchema((schema) =>
      field === ''
        ? targetSchema(schema)
        : withFields(
            schema,
            (schema.fields ?? []).map((item) =>
              item.field === field ? { ...targetSchema(item), field } : item,
            ),
          ),
    );
    return (data) => {
      const schema = data.schema && outputSchema(data.schema);
      if (field === '' || data.value === null) return { schema, value: convert(data.value, data.schema) };
      const fields = copyFields(data, config['replace.null.with.default']);
      try {
        if (schema === undefined || Object.hasOwn(fields, field))
          setField(fields, field, convert(getField(fields, field), fieldSchema(data.schema, field)));
      } catch (error) {
        throw atField(field, error);
      }
      return { schema, value: fields };
    };
  },
});

function isPointInTime(schema: DataSchema | undefined): schema is DataSchema & { readonly name: string } {
  const kind = getTemporalType(schema)?.kind;
  return kind !== undefined && kind !== 'duration';
}

function toDate(
  value: unknown,
  schema: DataSchema | undefined,
  format: JavaDateFormat | undefined,
  precision: Precision,
): Date {
  let date: Date;
  if (value instanceof Date) date = value;
  else if (isPointInTime(schema))
    date = new Date(Number(floorDiv(temporalCount(schema, value, 'nanos'), 1_000_000n)));
  else if (typeof value === 'string') {
    if (format === undefined) throw new DataError('The value is a string, but "format" is not set.');
    date = format.parse(value);
  } else if (isNumeric(value) && isIntegerLiteral(value))
    date = new Date(Number((toBigInt(value) * 1000n) / UNITS_PER_SECOND[precision]));
  else throw mismatch('a string, an integer or a date', value);
  if (Number.isNaN(date.getTime()))
    throw new DataError(`The time ${describeValue(value)} is out of range. Check "unix.precision".`);
  return date;
}

function fromDate(
  date: Date,
  target: Target,
  format: JavaDateFormat | undefined,
  precision: Precision,
): unknown {
  const millis = date.getTime();
  const timeOfDay = ((millis % MILLIS_PER_DAY) + MILLIS_PER_DAY) % MILLIS_PER_DAY;
  switch (target) {
    case 'string':
      return format!.format(date);
    case 'unix':
      return conformInteger('int64', (BigInt(millis) * UNITS_PER_SECOND[precision]) / 1000n);
    case 'Date':
      return new Date(millis - timeOfDay);
    case 'Time':
      return new Date(timeOfDay);
    default:
      return date;
  }
}
