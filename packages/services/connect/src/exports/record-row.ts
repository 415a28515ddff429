// The row that a sink writes for a record, unless it has `columns` or follows Confluent's conventions.
//
//     value               row
//     {"page":"/"}        {"page":"/","_key":"ada","_time":"2027-01-02T08:00:00.000Z"}
//     {"_time":"forged"}  {"__time":"forged","_key":"ada","_time":"2027-01-02T08:00:00.000Z"}
//     [1,2]               {"_value":[1,2],"_key":null,"_time":"2027-01-02T08:00:00.000Z"}
//
// Invariants:
// - No field of a value has one of the three reserved names, also for a reader that ignores case.
// - The key and the time are the last two fields, and are strings or null.

import { parseJson } from '@moldau/schemas/data/json';
import { quoteJson, stringifyJson } from '@moldau/schemas/data/payload';
import { isPlainObject } from '@moldau/schemas/data/schema';

interface RecordRow {
  readonly key: string | null;
  /** In ISO 8601. */
  readonly time: string | null;
  /** A text from stringifyJson(). */
  readonly value: string;
}

export const KEY_FIELD = '_key';
export const TIME_FIELD = '_time';
export const VALUE_FIELD = '_value';

const RESERVED_NAME = /^_+(?:key|time|value)$/iu;
const QUOTED_RESERVED_NAME = /"_+(?:key|time|value)":/iu;

/** Returns the JSON text of a row. */
export function formatRow({ key, time, value }: RecordRow): string {
  const end = `"${KEY_FIELD}":${quote(key)},"${TIME_FIELD}":${quote(time)}}`;
  if (!value.startsWith('{')) return `{"${VALUE_FIELD}":${value},${end}`;
  const fields = QUOTED_RESERVED_NAME.test(value)
    ? stringifyJson(escapeFields(parseJson(value) as object))
    : value;
  return fields === '{}' ? `{${end}` : `${fields.slice(0, -1)},${end}`;
}

/** The inverse of formatRow(), for a parsed row. Returns undefined if the row is of another kind. */
export function splitRow(row: unknown): (Omit<RecordRow, 'value'> & { readonly value: unknown }) | undefined {
  if (!isPlainObject(row)) return undefined;
  const { [KEY_FIELD]: key, [TIME_FIELD]: time, ...fields } = row;
  if (!isNullableText(key) || !isNullableText(time)) return undefined;
  if (Object.keys(fields).join() === VALUE_FIELD) return { key, time, value: fields[VALUE_FIELD] };
  const unescape = (name: string): string => (RESERVED_NAME.test(name) ? name.replace(/^__/, '_') : name);
  const entries = Object.entries(fields).map(([name, item]) => [unescape(name), item]);
  return { key, time, value: Object.fromEntries(entries) };
}

/** Returns the name that a field of the value has in a row. */
export function escapeField(name: string): string {
  return RESERVED_NAME.test(name) ? `_${name}` : name;
}

export function escapeFields(value: object): object {
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [escapeField(name), item]));
}

function isNullableText(value: unknown): value is string | null {
  return value === null || typeof value === 'string';
}

function quote(text: string | null): string {
  return text === null ? 'null' : quoteJson(text);
}
