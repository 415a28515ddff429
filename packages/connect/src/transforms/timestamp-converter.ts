// TimestampConverter: points in time in another form.
//
//     text, by `format`  ──┐                 ┌──>  string, unix, Timestamp
//     unix, a number     ──┼──>  a Date  ────┼──>  Date: midnight of that day
//     Timestamp, Date, Time┘                 └──>  Time: of the day, on 1970-01-01

import { ExactNumber, fromBigInt } from '../data/exact-number.ts';
import { dateFormatProblem, JavaDateFormat } from '../data/java-date-format.ts';
import { isTime } from '../data/logical-type.ts';
import { DATE, type DataSchema, remembered, TIME, TIMESTAMP } from '../data/schema.ts';
import { anyText, choice } from '../settings/setting.ts';
import { definePartTransform, fieldsOf, NULL_TO_DEFAULT, orDefault } from './transform.ts';

const TYPES = ['string', 'unix', 'Date', 'Time', 'Timestamp'] as const;
type TimeType = (typeof TYPES)[number];
const SCHEMAS: Readonly<Record<TimeType, DataSchema>> = {
  string: { type: 'string' },
  unix: { type: 'int64' },
  Date: { type: 'int32', name: DATE, version: 1 },
  Time: { type: 'int32', name: TIME, version: 1 },
  Timestamp: { type: 'int64', name: TIMESTAMP, version: 1 },
};
const DAY_MS = 86_400_000;
/** Units of a second. */
const PRECISIONS = {
  seconds: 1n,
  milliseconds: 1000n,
  microseconds: 1_000_000n,
  nanoseconds: 1_000_000_000n,
};
type Precision = keyof typeof PRECISIONS;

export const timestampConverter = definePartTransform({
  name: 'TimestampConverter',
  doc: 'gives a point in time another form',
  settings: {
    field: anyText('the field; without it the whole', { default: '' }),
    'target.type': choice('what it becomes', TYPES),
    format: anyText("what the text looks like, read or written, as yyyy-MM-dd'T'HH:mm:ss", { default: '' }),
    'unix.precision': choice(
      'what a number counts, read or written',
      Object.keys(PRECISIONS) as readonly Precision[],
      {
        default: 'milliseconds',
      },
    ),
    ...NULL_TO_DEFAULT,
  },
  check({ format, 'target.type': type }) {
    if (type === 'string' && format.trim() === '') return ['"target.type" string needs "format".'];
    const problem = dateFormatProblem(format);
    return problem === undefined ? [] : [`"format": ${problem}.`];
  },
  open({
    field,
    format,
    'target.type': type,
    'unix.precision': precision,
    'replace.null.with.default': defaults,
  }) {
    const text = format.trim() === '' ? undefined : new JavaDateFormat(format);
    const convert = (value: unknown): unknown =>
      value === null || value === undefined
        ? null
        : written(timeOf(value, text, precision), type, text, precision);
    const converted = ({ optional }: DataSchema): DataSchema => ({
      ...SCHEMAS[type],
      ...(optional === true ? { optional } : {}),
    });
    const schemaOf = remembered((schema) => {
      if (field === '') return converted(knownTime(schema));
      const fields = schema.fields!.map((each) =>
        each.field === field ? { ...converted(knownTime(each)), field } : each,
      );
      return { ...schema, fields };
    });
    return (data) => {
      const schema = data.schema && schemaOf(data.schema);
      if (field === '' || data.value === null) return { schema, value: convert(data.value) };
      const fields: Record<string, unknown> = { ...fieldsOf(data) };
      for (const each of data.schema?.fields ?? [])
        fields[each.field] = orDefault(fields[each.field], each, defaults);
      if (data.schema === undefined || field in fields) fields[field] = convert(fields[field]);
      return { schema, value: fields };
    };
  },
});

function knownTime(schema: DataSchema): DataSchema {
  if (isTime(schema) || schema.type === 'string' || schema.type === 'int64') return schema;
  throw new TypeError(`what is ${schema.type} is no point in time`);
}

function timeOf(value: unknown, format: JavaDateFormat | undefined, precision: Precision): Date {
  if (value instanceof Date) return value;
  if (typeof value === 'string') {
    if (format === undefined)
      throw new TypeError('its time is text, and "format" does not say how to read it');
    return format.parse(value);
  }
  const whole =
    value instanceof ExactNumber ? value.digits : Number.isInteger(value) ? (value as number) : undefined;
  if (whole === undefined) throw new TypeError(`${JSON.stringify(value)} is no point in time`);
  return new Date(Number((BigInt(whole) * 1000n) / PRECISIONS[precision]));
}

function written(
  time: Date,
  type: TimeType,
  format: JavaDateFormat | undefined,
  precision: Precision,
): unknown {
  const ms = time.getTime();
  const ofDay = ((ms % DAY_MS) + DAY_MS) % DAY_MS;
  switch (type) {
    case 'string':
      return format!.format(time);
    case 'unix':
      return fromBigInt((BigInt(ms) * PRECISIONS[precision]) / 1000n);
    case 'Date':
      return new Date(ms - ofDay);
    case 'Time':
      return new Date(ofDay);
    default:
      return time;
  }
}
