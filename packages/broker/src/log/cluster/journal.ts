// What commits have noted in the journal, and how that becomes rows: few, however many commits there were.
//
//   commit 7   [p1: ab][p2: x][p3: in object o]         p1   [ab cd]            one row of small runs, up to 256 KB
//   commit 8   [p1: cd]       [p3: in object q]  --->   p2   [x]
//   commit 9          [p2: y]                           p3   [in o][in q]       what lies in objects stays as it is
//
//   entry   partition u32 | base offset f64 | offsets u32 | largest timestamp f64 | object u32 | position u32 | length u32        36 bytes, big-endian
//           object: its number in the commit, from 1 on; 0: the bytes are in the journal
import type { CommitHead, CommitRow, StoredRow } from './sequencer.ts';

const ENTRY_BYTES = 36;
export const ROW_BYTES = 256 * 1024;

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

/** Where a partition has to have ended, and ends now. */
export interface SettledHead extends Pick<CommitHead, 'number' | 'baseOffset' | 'nextOffset' | 'length'> {
  /** How many all its rows have: as many as lie in between, if they follow one another. */
  readonly offsets: number;
}

export interface Settlement {
  /** What it is made of, and replaces. */
  readonly places: readonly JournalPlace[];
  /** By number. */
  readonly heads: readonly SettledHead[];
  readonly rows: readonly CommitRow[];
  readonly inline: readonly Uint8Array[];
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

interface Run {
  readonly number: number;
  readonly baseOffset: number;
  nextOffset: number;
  maxTimestamp: number;
  length: number;
  readonly object: string | undefined;
  readonly position: number;
  readonly pieces: Uint8Array[];
}

/** `entries`: those of a writer in the order of their turns. */
export function settlementOf(entries: readonly JournalEntry[]): Settlement {
  const runs = new Map<number, Run[]>();
  for (const { rows, bytes } of entries) {
    for (const row of rows) {
      const own = runs.get(row.number);
      if (own === undefined) runs.set(row.number, [runOf(row, bytes)]);
      else if (!lengthened(own.at(-1)!, row, bytes)) own.push(runOf(row, bytes));
    }
  }
  const heads: SettledHead[] = [];
  const rows: CommitRow[] = [];
  const inline: Uint8Array[] = [];
  let position = 0;
  for (const [number, own] of [...runs].sort(([one], [other]) => one - other)) {
    let [length, offsets] = [0, 0];
    for (const { pieces, ...run } of own) {
      length += run.length;
      offsets += run.nextOffset - run.baseOffset;
      rows.push(run.object === undefined ? { ...run, position } : run);
      if (run.object !== undefined) continue;
      position += run.length;
      inline.push(...pieces);
    }
    const [{ baseOffset }, { nextOffset }] = [own[0]!, own.at(-1)!];
    heads.push({ number, baseOffset, nextOffset, length, offsets });
  }
  return { places: entries.map(({ writer, turn }) => ({ writer, turn })), heads, rows, inline };
}

function runOf(row: CommitRow, bytes: Uint8Array): Run {
  return { ...row, pieces: row.object === undefined ? [pieceOf(row, bytes)] : [] };
}

/** A small run takes what follows it. */
function lengthened(run: Run, row: CommitRow, bytes: Uint8Array): boolean {
  const isSmall = run.length + row.length <= ROW_BYTES;
  if (run.object !== undefined || row.object !== undefined || !isSmall || run.nextOffset !== row.baseOffset)
    return false;
  run.nextOffset = row.nextOffset;
  run.maxTimestamp = Math.max(run.maxTimestamp, row.maxTimestamp);
  run.length += row.length;
  run.pieces.push(pieceOf(row, bytes));
  return true;
}

function pieceOf({ position, length }: CommitRow, bytes: Uint8Array): Uint8Array {
  return bytes.subarray(position, position + length);
}
