// What a commit notes in the journal: an entry for each piece of a partition, and the bytes that lie in no object. settler.ts makes rows of it.
//
//   entry   partition u32 | base offset f64 | offsets u32 | largest timestamp f64 | object u32 | position u32 | length u32        36 bytes, big-endian
//           object: its number in the commit, from 1 on; 0: the bytes are in the journal
import type { CommitRow, StoredRow } from './sequencer.ts';

const ENTRY_BYTES = 36;

export interface JournalPlace {
  readonly writer: string;
  readonly turn: number;
}

/** Bytes of a commit that lie in no object. */
export interface JournalPiece extends JournalPlace {
  readonly position: number;
  readonly length: number;
}

/** What a commit has of some partitions. */
export interface NotedCommit extends JournalPlace {
  readonly rows: readonly CommitRow[];
}

/** One commit. */
export interface JournalEntry extends NotedCommit {
  /** Of all rows that lie in no object. */
  readonly bytes: Uint8Array;
}

export function encodeEntries(rows: readonly CommitRow[], objects: readonly string[]): Buffer {
  const numbers = new Map(objects.map((object, i) => [object, i + 1]));
  const bytes = Buffer.allocUnsafe(rows.length * ENTRY_BYTES);
  let at = 0;
  for (const { number, baseOffset, nextOffset, maxTimestamp, object, position, length } of rows) {
    at = bytes.writeUInt32BE(number, at);
    at = bytes.writeDoubleBE(baseOffset, at);
    at = bytes.writeUInt32BE(nextOffset - baseOffset, at);
    at = bytes.writeDoubleBE(maxTimestamp, at);
    at = bytes.writeUInt32BE(object === undefined ? 0 : numbers.get(object)!, at);
    at = bytes.writeUInt32BE(position, at);
    at = bytes.writeUInt32BE(length, at);
  }
  return bytes;
}

/** `wanted`: the partitions whose rows are asked for; all when it is left out. */
export function decodeEntries(
  entries: Uint8Array,
  objects: readonly string[],
  wanted?: ReadonlySet<number>,
): CommitRow[] {
  const view = Buffer.from(entries.buffer, entries.byteOffset, entries.length);
  const rows: CommitRow[] = [];
  for (let at = 0; at < view.length; at += ENTRY_BYTES) {
    const number = view.readUInt32BE(at);
    if (wanted?.has(number) === false) continue;
    const baseOffset = view.readDoubleBE(at + 4);
    rows.push({
      number,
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

/** A row as readers get it, with the bytes unless an object has them. */
export function storedRow(row: CommitRow, bytes: Uint8Array | undefined): StoredRow {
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
