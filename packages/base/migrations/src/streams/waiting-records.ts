// Converts the records that wait in a repartition topic, from format 2 to format 3.
//
// A task sorts these records by the time in their header `moldau.time`. Its commit therefore has the offset
// of the oldest unprocessed record, and a cursor that identifies the processed ones after it.
//
// In format 2, a row of a `cdcTable()` has only a placeholder for a large column that an update has omitted.
// In format 3, the header `moldau.unavailable` also lists such columns, as a JSON array.

import type { Cursor } from './commits.ts';
import { type Codec, type RecordContent, type StoredRecord, toText } from './stored-application.ts';

const PLACEHOLDER = Buffer.from('__debezium_unavailable_value');
const NO_TIME = -1;

export function isProcessed(record: StoredRecord, cursor: Cursor | undefined): boolean {
  if (cursor === undefined || record.offset >= cursor.end) return false;
  const order = readOrder(record);
  return (
    order <= NO_TIME || order < cursor.order || (order === cursor.order && record.offset <= cursor.offset)
  );
}

export function markOmittedColumns(record: StoredRecord, codec: Codec): RecordContent {
  const columns = findOmittedColumns(toText(record.value), codec);
  if (columns.length === 0) return record;
  const header = ['moldau.unavailable', Buffer.from(JSON.stringify(columns))] as const;
  return { ...record, headers: [header, ...record.headers] };
}

/** The header is empty for the record's own timestamp, and otherwise has one time or three. */
function readOrder({ headers, timestamp }: StoredRecord): number {
  const header = headers.findLast(([name]) => name === 'moldau.time')?.[1] ?? null;
  if (header === null) return NO_TIME;
  const order = header.length === 0 ? timestamp : Number(toText(header).split(' ')[0]);
  return Number.isSafeInteger(order) ? order : NO_TIME;
}

function findOmittedColumns(text: string, codec: Codec): string[] {
  try {
    const cells = Object.entries(codec.decodeAsStored(text) ?? {});
    return cells.flatMap(([column, value]) => (isPlaceholder(value) ? column : []));
  } catch {
    // The task reports a record that it cannot decode.
    return [];
  }
}

function isPlaceholder(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 1 && isPlaceholder(value[0]);
  if (value instanceof Uint8Array) return PLACEHOLDER.equals(value);
  return value === PLACEHOLDER.toString() || value === PLACEHOLDER.toString('base64');
}
