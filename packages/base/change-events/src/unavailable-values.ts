// Recognizes the fields of a change event whose values are unknown. PostgreSQL does not send a large (TOAST)
// value that an update leaves unchanged, so the event has Debezium's placeholder instead. A sink that stored
// the placeholder would overwrite the real value.
//
// Our source also lists those fields in a header. The header covers types that have no placeholder, and
// distinguishes a real value that equals the placeholder.
//
// The placeholder depends on the column's type, and on how the reader has decoded it:
//
//     text, json       "__debezium_unavailable_value"
//     bytea            the bytes of that text, which are Base64 in JSON
//     numeric arrays   those bytes as the items: [95, 95, 100, ...], [95n, ...], [95.0, ...] or ["JRw=", ...]
//     uuid[]           one item, the name-based UUID of those bytes
//     other arrays     one item, the placeholder of its type
//     hstore           a map from that text to itself, which is JSON text by default

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { type DataSchema, getField } from '@moldau/schemas/data/schema';
import { isRow } from './envelope.ts';
import { OLD_KEY_HEADER, UNAVAILABLE_HEADER, type WithHeaders } from './headers.ts';

export const DEFAULT_PLACEHOLDER = '__debezium_unavailable_value';

const NO_FIELDS: readonly string[] = [];
const BYTES = Buffer.from(DEFAULT_PLACEHOLDER);
/** The placeholders of strings, of UUIDs, of bytes in JSON without a schema, and of hstore. */
const TEXTS = [
  DEFAULT_PLACEHOLDER,
  toUuid(BYTES),
  BYTES.toString('base64'),
  JSON.stringify({ [DEFAULT_PLACEHOLDER]: DEFAULT_PLACEHOLDER }),
];

/**
 * Returns the names of the row's fields whose values are unknown.
 *
 * @param operation the event's `op`, if the record still has its envelope
 */
export function findUnavailableFields(
  { headers }: WithHeaders,
  row: unknown,
  operation?: unknown,
): readonly string[] {
  if (!isRow(row)) return NO_FIELDS;
  const listed = headers.has(UNAVAILABLE_HEADER) ? parseNames(headers.text(UNAVAILABLE_HEADER)) : undefined;
  if (listed?.values().every((name) => Object.hasOwn(row, name)) === true) return [...listed];
  const isComplete = operation === 'r' || (operation === 'c' && !headers.has(OLD_KEY_HEADER));
  if (listed === undefined && isComplete) return NO_FIELDS;
  // Debezium has written the event, or a transform has renamed a field.
  return Object.keys(row).filter((name) => listed?.has(name) === true || isPlaceholder(getField(row, name)));
}

/** Returns whether a value equals the default placeholder of its type. */
export function isPlaceholder(column: unknown): boolean {
  let value = column;
  // A record can nest arrays deeper than the stack allows.
  while (Array.isArray(value) && value.length === 1) value = value[0];
  if (typeof value === 'string') return TEXTS.includes(value);
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof Uint8Array) return BYTES.equals(value);
  if (value instanceof Map) return value.get(DEFAULT_PLACEHOLDER) === DEFAULT_PLACEHOLDER;
  if (!Array.isArray(value)) return getField(value, DEFAULT_PLACEHOLDER) === DEFAULT_PLACEHOLDER;
  return value.length === BYTES.length && repeatsLikeBytes(value);
}

/**
 * Returns whether two items are equal exactly where the placeholder's bytes are. That holds however a reader
 * represents a number, and without the scale of a decimal, which JSON without a schema lacks.
 */
function repeatsLikeBytes(items: readonly unknown[]): boolean {
  return items.every(
    (item, index) =>
      items.findIndex((other) => isDeepStrictEqual(other, item)) === BYTES.indexOf(BYTES[index]!),
  );
}

/** Returns Debezium's placeholder for a schema, or undefined if it has none. */
export function toPlaceholder(schema: DataSchema, text: string): unknown {
  const bytes = Buffer.from(text);
  const { type, name, items } = schema;
  if (type === 'string') return name?.endsWith('.Uuid') === true ? toUuid(bytes) : text;
  if (type === 'bytes') return name === undefined ? bytes : undefined;
  if (type === 'map') return { [text]: text };
  if (items === undefined || name !== undefined) return undefined;
  if (items.type === 'int32' || items.type === 'int64')
    return items.name === undefined ? [...bytes] : undefined;
  const isText = items.type === 'string' && items.name?.includes('.time.') !== true;
  const item = isText || items.type === 'bytes' ? toPlaceholder(items, text) : undefined;
  return item === undefined ? undefined : [item];
}

function parseNames(text = ''): ReadonlySet<string> | undefined {
  try {
    const names: unknown = JSON.parse(text);
    return Array.isArray(names) ? new Set(names.map(String)) : undefined;
  } catch {
    return undefined;
  }
}

/** Equals Java's `UUID.nameUUIDFromBytes`. */
export function toUuid(bytes: Uint8Array): string {
  const hash = createHash('md5').update(bytes).digest();
  hash[6] = (hash[6]! & 0x0f) | 0x30;
  hash[8] = (hash[8]! & 0x3f) | 0x80;
  return hash.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
