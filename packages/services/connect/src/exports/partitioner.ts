// Chooses the directory of a record within its topic's directory, like Confluent's storage partitioners.
//
//     by Kafka partition   partition=3
//     by fields            kind=a/city=New York
//     by time              'year'=YYYY/'month'=MM  ──>  year=2026/month=12
//
// Invariants:
// - Each value from a record becomes exactly one path segment, which every store accepts as a name.
// - Values with different text get different segments. A null or missing value has the text `null`.
// - A value that cannot be a segment causes a DataError. It is never truncated.

import { DataError, describeValue, mismatch } from '@moldau/schemas/data/data-error';
import { isNumeric } from '@moldau/schemas/data/exact-number';
import { floorDiv, MILLIS_PER_DAY, parseTimestamp } from '@moldau/schemas/data/iso-time';
import { validateDateFormat, JavaDateFormat } from '@moldau/schemas/data/java-date-format';
import { temporalCount, getTemporalType } from '@moldau/schemas/data/logical-type';
import { READABLE, toPayload } from '@moldau/schemas/data/payload';
import type { SinkRecord } from '../api/writer-api.ts';
import { isoTimestamp, selectField } from './columns.ts';
import { wellFormed } from './storage-type.ts';

/**
 * Returns a relative path, or '' for the topic's directory itself.
 *
 * @throws DataError if no path can be derived from the record
 */
export type Partitioner = (record: SinkRecord) => string;
/**
 * Returns a record's time in ms since the Unix epoch.
 *
 * @throws DataError if the record has no usable time
 */
export type TimestampExtractor = (record: SinkRecord) => number;

export const HOURLY = "'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH";
export const DAILY = "'year'=YYYY/'month'=MM/'day'=dd";

/** Maximum length of a path segment in Linux file systems and in HDFS. */
export const MAX_SEGMENT_BYTES = 255;
/**
 * Matches the characters that must be escaped in a path segment: those that Hive's FileUtils.escapePathName
 * escapes, plus `;`, which WebHDFS misreads. Azure and Windows have no name that ends with a dot, and HDFS
 * reserves `.snapshot`.
 */
const UNSAFE = /[\p{Cc}"#%'*/:=?\\{[\]^;\uFFFE\uFFFF]|^\.(?=\.?$|snapshot$)|\.$/gu;
/** As in Hive, these are escaped only on Windows, so that other systems keep readable names. */
const UNSAFE_ON_WINDOWS = /[<>|]| $|^(?:con|prn|aux|nul|com\d|lpt\d)(?=\.|$)/gi;
const MINUTE_MS = 60_000;
const MIN_TIME = Date.parse('0001-01-02T00:00Z');
const MAX_TIME = Date.parse('9999-12-31T00:00Z');
const QUOTED_OR_LETTERS = /'[^']*'|([A-Za-z])\1*/g;
/**
 * The supported pattern letters: those that mean the same in Joda-Time and in JavaDateFormat, plus Y (year of
 * era).
 */
const LETTERS = 'yYMdDEHhkKmsSa';

/** Percent-encodes the characters that are unsafe in a path segment. Hive and Spark decode them. */
export function escapeSegment(text: string, platform = process.platform): string {
  const escape = (char: string): string =>
    Buffer.from(char).toString('hex').toUpperCase().replaceAll(/../g, '%$&');
  const segment = wellFormed(text).replaceAll(UNSAFE, escape);
  return platform === 'win32' ? segment.replaceAll(UNSAFE_ON_WINDOWS, escape) : segment;
}

export const byKafkaPartition: Partitioner = ({ partition }) => `partition=${partition}`;

export function byFields(paths: readonly string[]): Partitioner {
  const fields = paths.map((path) => [path, escapeSegment(path)] as const);
  return (record) =>
    fields.map(([path, name]) => `${name}=${escapeSegment(fieldText(record, path))}`).join('/');
}

function fieldText(record: SinkRecord, path: string): string {
  const { schema, value } = selectField(record, path);
  if (value === undefined && schema === undefined && record.valueSchema?.type === 'struct')
    throw new DataError('"partition.field.name" lists this field, but the schema does not have it.', {
      path: [path],
    });
  if (value === undefined || value === null) return 'null';
  const payload = toPayload(schema, value, READABLE);
  if (typeof payload === 'string' || typeof payload === 'boolean' || isNumeric(payload))
    return String(payload);
  throw new DataError(`A directory cannot be named after ${describeValue(value)}.`, { path: [path] });
}

/** Returns the validation error of a `path.format`, or undefined if it is valid. */
export function validatePathFormat(pattern: string, locale: string): string | undefined {
  const runs = (pattern.match(QUOTED_OR_LETTERS) ?? []).filter((run) => !run.startsWith("'"));
  const unknown = runs.find((run) => !LETTERS.includes(run[0]!));
  if (unknown !== undefined)
    return `"${unknown}" is not supported. Use the letters ${LETTERS}, and put other text in 'quotes'`;
  if (!/^(?:en|us)(?![a-z])/i.test(locale) && runs.some((run) => /^(?:MMM|E|a)/.test(run)))
    return `names of months and days are available only in English, but "locale" is ${locale}`;
  const error = validateDateFormat(javaPattern(pattern));
  if (error !== undefined) return error;
  const sample = normalize(new JavaDateFormat(javaPattern(pattern)).format(new Date(0)));
  const unsafe = sample === '' || /(?:^|\/)\.\.?(?:\/|$)|[\p{Cc}\p{Cs}\\]/u.test(sample);
  return unsafe
    ? `it produces ${JSON.stringify(sample)}, which is not a directory below the topic's directory`
    : undefined;
}

function javaPattern(pattern: string): string {
  return pattern.replaceAll(QUOTED_OR_LETTERS, (run) => (run.startsWith('Y') ? run.toLowerCase() : run));
}

function normalize(path: string): string {
  return path.replaceAll(/^\/+|\/+$|\/+(?=\/)/g, '');
}

export interface TimePartitioning {
  /** A valid `path.format`. */
  readonly pattern: string;
  /** The local time is rounded down to a multiple of this, in ms. */
  readonly durationMs: number;
  readonly zone: TimeZone;
}

export function byTime(
  { pattern, durationMs, zone }: TimePartitioning,
  extract: TimestampExtractor,
): Partitioner {
  const format = new JavaDateFormat(javaPattern(pattern));
  // A pattern without seconds gives the same path for a full minute. Rounding to the minute then lets
  // consecutive records share the cached path.
  const hasSeconds = /[sS]/.test(pattern.replaceAll(/'[^']*'/g, ''));
  const step = durationMs === 1 && !hasSeconds ? MINUTE_MS : durationMs;
  let cachedStart = Number.NaN;
  let cachedPath = '';
  return (record) => {
    const time = extract(record);
    if (!(time >= MIN_TIME && time <= MAX_TIME))
      throw new DataError(`The record's time, ${time} ms, is outside the years 1 to 9999.`);
    const start = Math.floor((time + zone.offsetAt(time)) / step) * step;
    if (start !== cachedStart) cachedPath = normalize(format.format(new Date(start)));
    cachedStart = start;
    return cachedPath;
  };
}

export const recordTimestamp: TimestampExtractor = ({ timestamp }) => {
  if (timestamp < 0) throw new DataError('The record has no timestamp. See "timestamp.extractor".');
  return timestamp;
};

/**
 * Returns an extractor that reads the time from a field. The field can hold a date or timestamp of any unit,
 * a number of ms, or ISO 8601 text. Text without a UTC offset is read as UTC.
 */
export function fieldTimestamp(path: string): TimestampExtractor {
  return (record) => {
    const { schema, value } = selectField(record, path);
    const kind = getTemporalType(schema)?.kind;
    if (value !== null && (kind === 'timestamp' || kind === 'date'))
      return Number(floorDiv(temporalCount(schema!, value, 'nanos'), 1_000_000n));
    if (isNumeric(value) || value instanceof Date) return Number(value);
    if (typeof value !== 'string') throw mismatch(`a time in the field "${path}" ("timestamp.field")`, value);
    if (/^-?\d+$/.test(value)) return Number(value);
    // Joda-Time also accepts offsets without a colon.
    const text = isoTimestamp(value).replace(/([+-]\d\d)(\d\d)$/, '$1:$2');
    return Number(floorDiv(parseTimestamp(text), 1_000_000n));
  };
}

export class TimeZone {
  readonly #format: Intl.DateTimeFormat;
  readonly #isUtc: boolean;
  #minute = Number.NaN;
  #offset = 0;

  /**
   * Creates a time zone from its IANA name.
   *
   * @throws RangeError if the zone is unknown
   */
  constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
    this.#isUtc = this.#format.resolvedOptions().timeZone === 'UTC';
  }

  /** Returns local time minus UTC at an instant, in ms. */
  offsetAt(time: number): number {
    const minute = Math.floor(time / MINUTE_MS);
    if (this.#isUtc || minute === this.#minute) return this.#offset;
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(this.#format.format(time)) ?? [];
    this.#minute = minute;
    this.#offset =
      ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * (sign === '-' ? -1000 : 1000);
    return this.#offset;
  }

  /**
   * Returns the first instant after `time` at which the time since local midnight is a multiple of
   * `intervalMs`. The midnight is that of the day of `time`.
   */
  nextScheduled(time: number, intervalMs: number): number {
    const local = time + this.offsetAt(time);
    const sinceMidnight = local - Math.floor(local / MILLIS_PER_DAY) * MILLIS_PER_DAY;
    return time - (sinceMidnight % intervalMs) + intervalMs;
  }
}
