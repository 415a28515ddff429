// Plans a materialization, which combines many journal entries into a few rows.
//
//   commit 7   [p1: ab][p2: x][p3: in object o]         p1   [ab cd]         consecutive inline data forms a
//                                                                            run
//   commit 8   [p1: cd]       [p3: in object q]  --->   p2   [x y]
//   commit 9           [p2: y]                          p3   [in o][in q]    rows in objects are unchanged
//
// The bytes of a run are stored inline in its row. Alternatively, all large runs share one new object.
import type { JournalEntry, JournalPlace } from './journal.ts';
import { RowParts } from './row-parts.ts';
import type { CommitHead, CommitRow } from './sequencer.ts';

/** The size limit of an inline row, which is always read in full. */
const INLINE_ROW_BYTES = 256 * 1024;

/** `baseOffset` is the partition's expected end offset, and `nextOffset` is its new end offset. */
export interface SettledHead extends Pick<CommitHead, 'number' | 'baseOffset' | 'nextOffset' | 'length'> {
  /** The total number of offsets in the rows. Equals `nextOffset - baseOffset` if there are no gaps. */
  readonly offsets: number;
}

export interface SettledRow extends CommitRow {
  /** The encoded part index. See `RowPartsBuilder`. */
  readonly parts: Uint8Array | undefined;
}

export interface Settlement {
  /** The journal entries to replace: at least one, all from the same writer, in fencing token order. */
  readonly places: readonly JournalPlace[];
  /** Sorted by log ID. */
  readonly heads: readonly SettledHead[];
  readonly rows: readonly SettledRow[];
  readonly inline: readonly Uint8Array[];
  /** The object written for this materialization, if any. Its intent must still be valid. */
  readonly object: string | undefined;
}

export interface Run {
  readonly first: CommitRow;
  nextOffset: number;
  length: number;
  readonly parts: RowParts;
  /** Empty if the bytes are in an object. */
  readonly pieces: Uint8Array[];
}

/** Groups one writer's entries, given in fencing token order, into runs sorted by log ID and offset. */
export function runsOf(entries: readonly JournalEntry[], maxBytes = INLINE_ROW_BYTES): Run[] {
  const runs: Run[] = [];
  const lastOf = new Map<number, Run>();
  for (const { rows, bytes } of entries) {
    for (const row of rows) {
      let run = lastOf.get(row.number);
      if (run === undefined || !goesOn(run, row) || run.length + row.length > maxBytes) {
        run = { first: row, nextOffset: row.baseOffset, length: 0, parts: new RowParts(), pieces: [] };
        runs.push(run);
        lastOf.set(row.number, run);
      }
      run.nextOffset = row.nextOffset;
      run.length += row.length;
      run.parts.addBatches(row.baseOffset, row.maxTimestamp, row.length);
      if (row.object === undefined) run.pieces.push(bytes.subarray(row.position, row.position + row.length));
    }
  }
  return runs.sort((one, other) => one.first.number - other.first.number);
}

const goesOn = ({ first, nextOffset }: Run, row: CommitRow): boolean =>
  first.object === undefined && row.object === undefined && nextOffset === row.baseOffset;

/** Returns the inline runs that are larger than `inlineMaxBytes`. */
export function bulkOf(runs: readonly Run[], inlineMaxBytes: number): Run[] {
  return runs.filter(({ first, length }) => first.object === undefined && length > inlineMaxBytes);
}

/** @param uploaded an object that holds the bytes of the runs in `bulk`, in that order */
export function settlementOf(
  entries: readonly JournalPlace[],
  runs: readonly Run[],
  uploaded?: { readonly id: string; readonly bulk: readonly Run[] },
): Settlement {
  const bulk = new Set(uploaded?.bulk);
  const inline: Uint8Array[] = [];
  let [inlineEnd, objectEnd] = [0, 0];
  const rows = runs.map((run): SettledRow => {
    const { first, nextOffset, length, parts } = run;
    const row = { ...first, nextOffset, length, maxTimestamp: parts.maxTimestamp, parts: parts.encode() };
    if (bulk.has(run)) {
      row.object = uploaded?.id;
      row.position = objectEnd;
      objectEnd += length;
    } else if (first.object === undefined) {
      row.position = inlineEnd;
      inlineEnd += length;
      inline.push(...run.pieces);
    }
    return row;
  });
  const places = entries.map(({ writer, turn }) => ({ writer, turn }));
  return { places, heads: headsOf(rows), rows, inline, object: uploaded?.id };
}

function headsOf(rows: readonly CommitRow[]): SettledHead[] {
  return Array.from(
    Map.groupBy(rows, ({ number }) => number),
    ([number, own]) => ({
      number,
      baseOffset: own[0]!.baseOffset,
      nextOffset: own.at(-1)!.nextOffset,
      length: own.reduce((sum, { length }) => sum + length, 0),
      offsets: own.reduce((sum, { baseOffset, nextOffset }) => sum + nextOffset - baseOffset, 0),
    }),
  );
}
