// Formats and parses ISO 8601 dates and times with nanosecond precision, in the proleptic Gregorian calendar.
//
// Invariants:
// - Every 64-bit time value can be formatted, even outside the range of Date.
// - Parsing rejects dates that do not exist instead of normalizing them.

import { mismatch } from './data-error.ts';

export const NANOS_PER_SECOND = 1_000_000_000n;
export const NANOS_PER_DAY = 86_400n * NANOS_PER_SECOND;
export const MILLIS_PER_DAY = 86_400_000;

/**
 * The number of days in an era of 400 years, after which the calendar repeats. Shifting by whole eras brings
 * any year into the range of Date.
 */
const DAYS_PER_ERA = 146_097n;

const DATE = String.raw`([+-]\d{4,12}|\d{4})-(\d\d)-(\d\d)`;
const TIME = String.raw`(\d\d):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,9}))?)?`;
const OFFSET = String.raw`(?:Z|([+-])([01]\d):([0-5]\d)(?::([0-5]\d))?)?`;
const ISO_DATE = new RegExp(`^${DATE}Z?$`);
const ISO_TIME = new RegExp(`^${TIME}Z?$`);
const ISO_TIMESTAMP = new RegExp(`^${DATE}T${TIME}${OFFSET}$`);

export function floorDiv(dividend: bigint, divisor: bigint): bigint {
  return dividend / divisor - (dividend % divisor < 0n ? 1n : 0n);
}

/** Successive values often have the same date. */
let lastFormatted = { days: 0n, text: '1970-01-01' };
let lastParsed: { readonly parts: readonly string[]; readonly days: bigint } | undefined;

/** Formats days since the Unix epoch. Years outside 0 to 9999 have a sign and at least six digits. */
export function formatDate(days: bigint): string {
  if (days === lastFormatted.days) return lastFormatted.text;
  const era = floorDiv(days, DAYS_PER_ERA);
  const text = new Date(Number(days - era * DAYS_PER_ERA) * MILLIS_PER_DAY).toISOString();
  const year = Number(text.slice(0, 4)) + Number(era) * 400;
  const sign = year < 0 ? '-' : year > 9999 ? '+' : '';
  const date = `${sign}${String(Math.abs(year)).padStart(sign === '' ? 4 : 6, '0')}${text.slice(4, 10)}`;
  lastFormatted = { days, text: date };
  return date;
}

/**
 * Formats nanoseconds since midnight with 3, 6 or 9 fraction digits. The value can be negative or exceed 24
 * hours, because MySQL's TIME ranges from -838 to 838 hours.
 */
export function formatTime(nanos: bigint): string {
  if (nanos < 0n) return `-${formatTime(-nanos)}`;
  const seconds = nanos / NANOS_PER_SECOND;
  const ofHour = Number(seconds % 3600n);
  const fraction = String(nanos % NANOS_PER_SECOND).padStart(9, '0');
  const digits = fraction.endsWith('000000') ? 3 : fraction.endsWith('000') ? 6 : 9;
  return `${pad(seconds / 3600n)}:${pad(Math.floor(ofHour / 60))}:${pad(ofHour % 60)}.${fraction.slice(0, digits)}`;
}

function pad(part: number | bigint): string {
  return part < 10 ? `0${part}` : String(part);
}

/** Formats nanoseconds since the Unix epoch, without a zone suffix. */
export function formatTimestamp(nanos: bigint): string {
  const days = floorDiv(nanos, NANOS_PER_DAY);
  return `${formatDate(days)}T${formatTime(nanos - days * NANOS_PER_DAY)}`;
}

/**
 * Parses a date, and returns days since the Unix epoch.
 *
 * @throws DataError if the text is not an ISO 8601 date
 */
export function parseDate(text: string): bigint {
  const days = toEpochDays(ISO_DATE.exec(text)?.slice(1));
  if (days === undefined) throw mismatch('an ISO 8601 date', text);
  return days;
}

/**
 * Parses a time of day, and returns nanoseconds since midnight.
 *
 * @throws DataError if the text is not an ISO 8601 time
 */
export function parseTime(text: string): bigint {
  const nanos = toNanosOfDay(ISO_TIME.exec(text)?.slice(1));
  if (nanos === undefined) throw mismatch('an ISO 8601 time', text);
  return nanos;
}

/**
 * Parses a timestamp, and returns nanoseconds since the Unix epoch. Text without an offset is in UTC.
 *
 * @throws DataError if the text is not an ISO 8601 timestamp
 */
export function parseTimestamp(text: string): bigint {
  const match = ISO_TIMESTAMP.exec(text);
  const days = toEpochDays(match?.slice(1));
  const nanos = toNanosOfDay(match?.slice(4));
  if (days === undefined || nanos === undefined) throw mismatch('an ISO 8601 timestamp', text);
  const offset = match![8] === undefined ? 0n : toNanosOfDay(match!.slice(9))!;
  return days * NANOS_PER_DAY + nanos + (match![8] === '-' ? offset : -offset);
}

function toEpochDays(parts: readonly string[] | undefined): bigint | undefined {
  if (parts === undefined) return undefined;
  if (lastParsed?.parts.every((part, index) => part === parts[index]) === true) return lastParsed.days;
  const [year = 0, month = 0, day = 0] = parts.slice(0, 3).map(Number);
  const era = Math.floor((year - 2000) / 400);
  const date = new Date(Date.UTC(year - era * 400, month - 1, day));
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) return undefined;
  const days = BigInt(date.getTime() / MILLIS_PER_DAY) + BigInt(era) * DAYS_PER_ERA;
  lastParsed = { parts: parts.slice(0, 3), days };
  return days;
}

function toNanosOfDay(parts: readonly (string | undefined)[] | undefined): bigint | undefined {
  if (parts === undefined) return undefined;
  const [hours, minutes, seconds = '0', fraction = ''] = parts;
  const total = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds);
  const nanos = BigInt(total) * NANOS_PER_SECOND + BigInt(fraction.padEnd(9, '0'));
  return nanos > NANOS_PER_DAY ? undefined : nanos;
}
