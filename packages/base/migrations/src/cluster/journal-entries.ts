// Reads the journal of the schema versions 8 to 14. A commit's `entries` column has 36 bytes for each row,
// big-endian:
//
//   log ID u32 | base offset f64 | offset count u32 | max timestamp f64 |
//   object u32 | position u32 | length u32
//
// `object` is a 1-based index into the commit's `objects`, or 0 for bytes in PostgreSQL.
import type { Query } from './cluster-context.ts';

const ROW_BYTES = 36;
const TIMESTAMP_AT = 16;

/** Consecutive batches of one partition in an object. */
export interface ObjectRow {
  readonly object: string;
  readonly logId: number;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly position: number;
  readonly length: number;
}

/** Returns the rows of the journal that are stored in objects. */
export async function listJournalRows(query: Query): Promise<ObjectRow[]> {
  const commits = await query<{ objects: readonly string[]; entries: Uint8Array }>(
    `select objects::text[], entries from journal where objects <> '{}'`,
  );
  return commits.flatMap(({ objects, entries }) =>
    splitRows(Buffer.from(entries)).flatMap((row) => {
      const object = objects[row.readUInt32BE(24) - 1];
      if (object === undefined) return [];
      const baseOffset = row.readDoubleBE(4);
      return {
        object,
        logId: row.readUInt32BE(0),
        baseOffset,
        nextOffset: baseOffset + row.readUInt32BE(12),
        position: row.readUInt32BE(28),
        length: row.readUInt32BE(32),
      };
    }),
  );
}

/** Replaces the timestamp of each row of the journal whose records have none. */
export async function replaceMissingTimestamps(query: Query, timestamp: number): Promise<void> {
  const commits = await query<{ writer: string; turn: number; entries: Uint8Array }>(
    'select writer, turn, entries from journal',
  );
  for (const { writer, turn, entries } of commits) {
    const bytes = Buffer.from(entries);
    const rows = splitRows(bytes).filter((row) => row.readDoubleBE(TIMESTAMP_AT) < 0);
    for (const row of rows) row.writeDoubleBE(timestamp, TIMESTAMP_AT);
    if (rows.length > 0)
      await query('update journal set entries = $3 where writer = $1 and turn = $2', [writer, turn, bytes]);
  }
}

function splitRows(entries: Buffer): Buffer[] {
  return Array.from({ length: entries.length / ROW_BYTES }, (_, i) =>
    entries.subarray(i * ROW_BYTES, (i + 1) * ROW_BYTES),
  );
}
