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
//     int[], bigint[]  those bytes as the items: [95, 95, 100, ...], or [95n, 95n, 100n, ...] from Avro
//     uuid[]           one item, the name-based UUID of those bytes
//     other arrays     one item, the placeholder of its type
//     hstore           a map from that text to itself

import { createHash } from 'node:crypto';
import { type DataSchema, getField } from '@moldau/schemas/data/schema';
import { isRow } from './envelope.ts';
import { OLD_KEY_HEADER, UNAVAILABLE_HEADER, type WithHeaders } from './headers.ts';

export const DEFAULT_PLACEHOLDER = '__debezium_unavailable_value';

const NO_FIELDS: readonly string[] = [];
const BYTES = Buffer.from(DEFAULT_PLACEHOLDER);
/** The placeholder of strings and of UUIDs, and that of bytes in JSON without a schema. */
const TEXTS: ReadonlySet<unknown> = new Set([DEFAULT_PLACEHOLDER, toUuid(BYTES), BYTES.toString('base64')]);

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
  if (listed?.every((name) => Object.hasOwn(row, name)) === true) return listed;
  const isComplete = operation === 'r' || (operation === 'c' && !headers.has(OLD_KEY_HEADER));
  if (listed === undefined && isComplete) return NO_FIELDS;
  // Debezium has written the event, or a transform has renamed a field.
  return Object.keys(row).filter(
    (name) => listed?.includes(name) === true || isPlaceholder(getField(row, name)),
  );
}

/** Returns whether a value equals the default placeholder of its type. */
export function isPlaceholder(value: unknown): boolean {
  if (typeof value === 'string') return value.length <= 40 && value.length >= 28 && TEXTS.has(value);
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof Uint8Array) return BYTES.equals(value);
  if (value instanceof Map) return value.get(DEFAULT_PLACEHOLDER) === DEFAULT_PLACEHOLDER;
  if (!Array.isArray(value)) return getField(value, DEFAULT_PLACEHOLDER) === DEFAULT_PLACEHOLDER;
  if (value.length === 1) return isPlaceholder(value[0]);
  const isByte = (item: unknown, index: number): boolean =>
    (typeof item === 'bigint' ? Number(item) : item) === BYTES[index];
  return value.length === BYTES.length && value.every(isByte);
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

function parseNames(text = ''): readonly string[] | undefined {
  try {
    const names: unknown = JSON.parse(text);
    return Array.isArray(names) ? names.map(String) : undefined;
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
