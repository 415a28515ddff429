// Chooses the rows of a partition to merge. A merge takes the small rows from recent commits, plus each
// preceding merged row that is no larger than everything selected after it. Data is therefore rewritten only
// when its row at least doubles, and a partition has few rows that are not full.
//
//   [32 MB][32 MB][ 9 MB ][2 MB][30 KB][1][1][1][1][1]...     1 = a row from one commit
//                               ^------ merged into one ----^
import type { UnmergedRow } from './upkeep.ts';

const IDLE_MIN_ROWS = 4;
/** Rows above this size are already efficient to read. */
const SMALL_ROW_BYTES = 1024 * 1024;

export interface MergeLimits {
  /** The maximum size of a merged row. */
  readonly mergedMaxBytes: number;
  /** The minimum number of rows that triggers a merge. */
  readonly mergeMinRows: number;
  /** Merged rows up to this size stay in PostgreSQL. */
  readonly mergedInlineMaxBytes: number;
}

type Rows = readonly UnmergedRow[];

/**
 * Returns the next rows of one partition to merge, or undefined if there are none.
 * @param rows in offset order, so merged rows come first
 * @param isIdle true if the partition is no longer being written, so waiting for more rows is pointless
 */
export function rowsToMerge(rows: Rows, limits: MergeLimits, isIdle = false): Rows | undefined {
  const firstUnmerged = rows.findLastIndex(({ level }) => level > 0) + 1;
  for (let from = firstUnmerged; from < rows.length; from++) {
    const fitting = fittingFrom(rows, from, limits);
    const hasEnoughRows = fitting.length >= limits.mergeMinRows;
    const mayGrow = !isIdle && from + fitting.length === rows.length;
    if (!hasEnoughRows && mayGrow) return undefined;
    const chosen = hasEnoughRows ? fitting : chooseFromShortRun(fitting, limits, isIdle);
    if (chosen === undefined) continue;
    return from === firstUnmerged ? includeEarlierRows(rows.slice(0, from), chosen, limits) : chosen;
  }
  return undefined;
}

function fittingFrom(rows: Rows, from: number, { mergedMaxBytes }: MergeLimits): Rows {
  let to = from;
  for (let bytes = 0; to < rows.length && bytes + rows[to]!.length <= mergedMaxBytes; to++)
    bytes += rows[to]!.length;
  return rows.slice(from, to);
}

/**
 * Chooses from a run that will never reach `mergeMinRows`. Large rows stay, but inline rows between them must
 * be moved out of PostgreSQL.
 */
function chooseFromShortRun(rows: Rows, { mergedInlineMaxBytes }: MergeLimits, isIdle: boolean): Rows | undefined {
  const firstLarge = rows.findIndex(({ length }) => length > SMALL_ROW_BYTES);
  const small = firstLarge === -1 ? rows : rows.slice(0, firstLarge);
  const inlineBytes = totalRowBytes(small.filter(({ object }) => object === undefined));
  return inlineBytes > mergedInlineMaxBytes || (isIdle && small.length >= IDLE_MIN_ROWS)
    ? small
    : undefined;
}

function includeEarlierRows(earlier: Rows, chosen: Rows, { mergedMaxBytes }: MergeLimits): Rows {
  let bytes = totalRowBytes(chosen);
  let first = earlier.length;
  for (; first > 0; first--) {
    const { length, level } = earlier[first - 1]!;
    // Never merge compacted rows with uncompacted ones.
    if (level === 2 || length > bytes || bytes + length > mergedMaxBytes) break;
    bytes += length;
  }
  return [...earlier.slice(first), ...chosen];
}

export const totalRowBytes = (rows: Rows): number => rows.reduce((sum, { length }) => sum + length, 0);

/** Splits `runs` into consecutive groups of at most `maxBytes`. A larger run forms its own group. */
export function packBySize<Item extends { readonly length: number }>(
  runs: readonly Item[],
  maxBytes: number,
): Item[][] {
  const packs: Item[][] = [];
  let bytes = Infinity;
  for (const run of runs) {
    if (bytes + run.length > maxBytes) {
      packs.push([]);
      bytes = 0;
    }
    packs.at(-1)!.push(run);
    bytes += run.length;
  }
  return packs;
}
