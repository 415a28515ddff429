// The journal format. Each commit writes one journal row, with an entry for each run of batches and the
// inline bytes. The materializer later turns these into rows of `batches`.
//
// An entry has 36 bytes, big-endian:
//
//   log ID u32 | base offset f64 | offset count u32 | max timestamp f64 | object u32 | position u32 | length
//   u32
//
// `object` is a 1-based index into the commit's objects. 0 means that the bytes are inline.
import type { CommitRow, StoredRow } from './sequencer.ts';

const ENTRY_BYTES = 36;

export interface JournalPosition {
  readonly writer: string;
  readonly fencingToken: number;
}

/** A range of the inline bytes of a commit. */
export interface JournalRange extends JournalPosition {
  readonly position: number;
  readonly length: number;
}

/** The rows of one commit, possibly filtered by partition. */
export interface JournalCommit extends JournalPosition {
  readonly rows: readonly CommitRow[];
}

/** One complete commit. */
export interface JournalEntry extends JournalCommit {
  /** The concatenated bytes of the inline rows. */
  readonly bytes: Uint8Array;
}

export function encodeEntries(rows: readonly CommitRow[], objects: readonly string[]): Buffer {
  const objectIndexes = new Map(objects.map((object, i) => [object, i + 1]));
  const bytes = Buffer.allocUnsafe(rows.length * ENTRY_BYTES);
  let at = 0;
  for (const { logId, baseOffset, nextOffset, maxTimestamp, object, position, length } of rows) {
    at = bytes.writeUInt32BE(logId, at);
    at = bytes.writeDoubleBE(baseOffset, at);
    at = bytes.writeUInt32BE(nextOffset - baseOffset, at);
    at = bytes.writeDoubleBE(maxTimestamp, at);
    at = bytes.writeUInt32BE(object === undefined ? 0 : objectIndexes.get(object)!, at);
    at = bytes.writeUInt32BE(position, at);
    at = bytes.writeUInt32BE(length, at);
  }
  return bytes;
}

/** @param wanted the log IDs to decode. Default: all. */
export function decodeEntries(
  entries: Uint8Array,
  objects: readonly string[],
  wanted?: ReadonlySet<number>,
): CommitRow[] {
  const view = Buffer.from(entries.buffer, entries.byteOffset, entries.length);
  const rows: CommitRow[] = [];
  for (let at = 0; at < view.length; at += ENTRY_BYTES) {
    const logId = view.readUInt32BE(at);
    if (wanted?.has(logId) === false) continue;
    const baseOffset = view.readDoubleBE(at + 4);
    rows.push({
      logId,
      baseOffset,
      nextOffset: baseOffset + view.readUInt32BE(at + 12),
      maxTimestamp: view.readDoubleBE(at + 16),
      object: objects[view.readUInt32BE(at + 24) - 1],
      position: view.readUInt32BE(at + 28),
      length: view.readUInt32BE(at + 32),
    });
  }
  return rows;
}

/** Converts a journal row to a StoredRow. `bytes` is undefined if the row is in an object. */
export function toStoredRow(row: CommitRow, bytes: Uint8Array | undefined): StoredRow {
  const { baseOffset, nextOffset, maxTimestamp, length, object } = row;
  const position = object === undefined ? 0 : row.position;
  return {
    baseOffset,
    nextOffset,
    maxTimestamp,
    length,
    object,
    position,
    bytes,
    parts: undefined,
    level: 0,
  };
}
