// How commits of the journal become rows: few, however many commits there were.
//
//   commit 7   [p1: ab][p2: x][p3: in object o]         p1   [ab cd]            a run: what follows one another in the journal
//   commit 8   [p1: cd]       [p3: in object q]  --->   p2   [x y]
//   commit 9           [p2: y]                          p3   [in o][in q]       what lies in objects stays as it is
//
// The bytes of a run go into its row, or those of all long runs into one new object.
import type { JournalEntry, JournalPlace } from './journal.ts';
import { RowParts } from './row-parts.ts';
import type { CommitHead, CommitRow } from './sequencer.ts';

/** A row that has its bytes is read as a whole. */
const INLINE_ROW_BYTES = 256 * 1024;

/** Where a partition has to have ended, and ends now. */
export interface SettledHead extends Pick<CommitHead, 'number' | 'baseOffset' | 'nextOffset' | 'length'> {
  /** How many all its rows have: as many as lie in between, if they follow one another. */
  readonly offsets: number;
}

export interface SettledRow extends CommitRow {
  /** As row-parts.ts writes them. */
  readonly parts: Uint8Array | undefined;
}

export interface Settlement {
  /** What it is made of, and replaces: commits of one writer, at least one, by their turns. */
  readonly places: readonly JournalPlace[];
  /** By number. */
  readonly heads: readonly SettledHead[];
  readonly rows: readonly SettledRow[];
  readonly inline: readonly Uint8Array[];
  /** The one that was written for it: its intent has to be open. */
  readonly object: string | undefined;
}

export interface Run {
  readonly first: CommitRow;
  nextOffset: number;
  length: number;
  readonly parts: RowParts;
  /** None where an object has the bytes. */
  readonly pieces: Uint8Array[];
}

/** By partition and offset. `entries`: those of a writer in the order of their turns. */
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

/** Those that have more than so many bytes in the journal. */
export function bulkOf(runs: readonly Run[], inlineMaxBytes: number): Run[] {
  return runs.filter(({ first, length }) => first.object === undefined && length > inlineMaxBytes);
}

/** `uploaded`: an object with the bytes of some of the runs, in their order. */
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
