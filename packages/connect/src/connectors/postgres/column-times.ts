// Encodes dates, times, timestamps and durations for PostgreSQL's temporal columns.
//
// Invariants: the text does not depend on the session's TimeZone or DateStyle. A value with more precision than
// the column is an error. The unit of a number comes from its schema and is never guessed from its magnitude.

import { DataError, describeValue, mismatch } from '../../data/data-error.ts';
import { isNumeric } from '../../data/exact-number.ts';
import {
  floorDiv,
  formatDate,
  formatTime,
  NANOS_PER_DAY,
  NANOS_PER_SECOND,
  parseDate,
  parseTime,
  parseTimestamp,
} from '../../data/iso-time.ts';
import { temporalCount, getTemporalType } from '../../data/logical-type.ts';
import type { DataSchema } from '../../data/schema.ts';
import type { ColumnType } from './table-definition.ts';

/** Returns a time zone's offset from UTC at an instant. Both are in nanoseconds. */
export type TimeZone = (instant: bigint) => bigint;

export const UTC: TimeZone = () => 0n;

const NANOS_PER_MILLI = 1_000_000n;
const MAX_DATE_MILLIS = 8.64e15;
const OFFSET = /^(?:GMT|UTC)?(?:([+-])(\d\d?)(?::?(\d\d))?(?::(\d\d))?)?$/;

/** Accepts an IANA name, or a fixed offset such as `GMT+9` or `+09:00`. Returns undefined for anything else. */
export function parseTimeZone(name: string): TimeZone | undefined {
  const fixed = name === 'Z' ? 0n : parseOffset(name);
  if (fixed !== undefined) return name === '' ? undefined : () => fixed;
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  } catch {
    return undefined;
  }
  return (instant) => {
    const millis = Number(floorDiv(instant, NANOS_PER_MILLI));
    const text = format.format(Math.max(-MAX_DATE_MILLIS, Math.min(MAX_DATE_MILLIS, millis)));
    return parseOffset(text.slice(text.indexOf('GMT')))!;
  };
}

function parseOffset(text: string): bigint | undefined {
  const [matched, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(text) ?? [];
  if (matched === undefined || Number(hours) > 18 || Number(minutes) > 59) return undefined;
  const total = BigInt(Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * NANOS_PER_SECOND;
  return sign === '-' ? -total : total;
}

/** A point on the time line. If it is not `zoned`, it is a wall-clock time that is counted as if it were UTC. */
interface Moment {
  readonly nanos: bigint;
  readonly zoned: boolean;
}

/** For `date`, `timestamp` and `timestamptz`. `zone` converts between instants and wall-clock times. */
export function encodeMoment(
  value: unknown,
  schema: DataSchema | undefined,
  column: ColumnType,
  zone: TimeZone,
): string {
  if (value === 'infinity' || value === '-infinity') return value;
  const { nanos, zoned } = toMoment(value, schema);
  let stored = nanos;
  if (column.name === 'timestamptz') stored = zoned ? nanos : toInstant(nanos, zone);
  else if (zoned) stored = nanos + zone(nanos);
  const days = floorDiv(stored, NANOS_PER_DAY);
  const time = stored - days * NANOS_PER_DAY;
  const [, year = '', monthAndDay] = /^([+-]?\d+)(.*)$/.exec(formatDate(days))!;
  // PostgreSQL has no year 0: ISO 8601's year 0 is 1 BC.
  const [number, era] = Number(year) > 0 ? [Number(year), ''] : [1 - Number(year), ' BC'];
  const date = `${String(number).padStart(4, '0')}${monthAndDay}`;
  if (column.name === 'date') {
    if (time !== 0n) throw new DataError(`A date column would drop the time of ${describeValue(value)}.`);
    return `${date}${era}`;
  }
  checkPrecision(time, column.modifier, value);
  return `${date} ${formatTime(time)}${column.name === 'timestamptz' ? '+00' : ''}${era}`;
}

function toMoment(value: unknown, schema: DataSchema | undefined): Moment {
  const type = getTemporalType(schema);
  if (type?.kind === 'date') return { nanos: temporalCount(schema!, value) * NANOS_PER_DAY, zoned: false };
  if (type?.kind === 'timestamp') return { nanos: temporalCount(schema!, value, 'nanos'), zoned: type.zoned };
  if (type !== undefined) throw new DataError(`A ${type.kind} has no date.`);
  if (value instanceof Date && !Number.isNaN(value.getTime()))
    return { nanos: BigInt(value.getTime()) * NANOS_PER_MILLI, zoned: true };
  if (isNumeric(value))
    throw new DataError(
      `The unit of the number ${describeValue(value)} is unknown. Send it with a logical type, name the field in "timestamp.fields.list", or apply the TimestampConverter transform.`,
    );
  if (typeof value !== 'string') throw mismatch('a date or a timestamp', value);
  if (!/[T ]/.test(value)) return { nanos: parseDate(value) * NANOS_PER_DAY, zoned: false };
  // SQL separates date and time with a space, and abbreviates the offset.
  const text = value
    .replace(' ', 'T')
    .replace(
      /(?<=:\d\d(?:\.\d+)?) ?([+-]\d\d)(\d\d)?$/,
      (_, hours: string, minutes = '00') => `${hours}:${minutes}`,
    );
  return { nanos: parseTimestamp(text), zoned: /T.*[Z+-]/.test(text) };
}

/** Selects the earlier instant if a daylight saving change makes the wall-clock time ambiguous. */
function toInstant(local: bigint, zone: TimeZone): bigint {
  for (const offset of [zone(local - NANOS_PER_DAY), zone(local + NANOS_PER_DAY)])
    if (zone(local - offset) === offset) return local - offset;
  throw new DataError('The wall-clock time does not exist in the configured time zone.');
}

/** For `time` and `timetz`. A time of day has no date, so it is never shifted by a time zone. */
export function encodeTime(value: unknown, schema: DataSchema | undefined, column: ColumnType): string {
  let nanos: bigint;
  let offset = 'Z';
  if (getTemporalType(schema)?.kind === 'time') nanos = temporalCount(schema!, value, 'nanos');
  else if (typeof value === 'string') {
    const at = value.search(/[Z+-]/);
    if (at > 0) offset = value.slice(at);
    if (column.name === 'time' && offset !== 'Z')
      throw new DataError(`A time column would drop the offset of ${describeValue(value)}.`);
    nanos = parseTime(at > 0 ? value.slice(0, at) : value);
  } else throw mismatch('a time of day', value);
  if (nanos < 0n || nanos > NANOS_PER_DAY)
    throw new DataError(`The time ${formatTime(nanos)} is not within one day. Use an interval column.`);
  checkPrecision(nanos, column.modifier, value);
  return `${formatTime(nanos)}${column.name === 'timetz' ? offset : ''}`;
}

/** The fields of an unrestricted `interval`, in the upper half of its type modifier. */
const ALL_INTERVAL_FIELDS = 0x7fff;

export function encodeInterval(value: unknown, schema: DataSchema | undefined, column: ColumnType): string {
  const { modifier } = column;
  if (modifier >= 0 && modifier >> 16 !== ALL_INTERVAL_FIELDS)
    throw new DataError('An interval column with restricted fields truncates values. Use a plain interval.');
  const precision = modifier < 0 ? -1 : modifier & 0xffff;
  const kind = getTemporalType(schema)?.kind;
  if (kind === 'duration' || kind === 'time') {
    const nanos = temporalCount(schema!, value, 'nanos');
    checkPrecision(nanos, precision, value);
    return `${nanos / 1000n} microseconds`;
  }
  if (typeof value !== 'string') throw mismatch('a duration', value);
  const fraction = /\.(\d+)/.exec(value)?.[1] ?? '';
  checkPrecision(BigInt(fraction.slice(0, 9).padEnd(9, '0')), precision, value);
  return value;
}

/**
 * Throws a DataError if the column would round the value.
 *
 * @param precision fraction digits of the column, or -1 for PostgreSQL's maximum of 6
 */
function checkPrecision(nanos: bigint, precision: number, value: unknown): void {
  const digits = precision < 0 || precision > 6 ? 6 : precision;
  if (nanos % 10n ** BigInt(9 - digits) !== 0n)
    throw new DataError(
      `The column stores ${digits} fraction digits of a second and would round ${describeValue(value)}.`,
    );
}
