// Which rows of a partition become one. Small ones come with every commit; each merge takes all of them, and those merged before that are not larger than what
// is behind them. So bytes are written again only when their row at least doubles, and a partition has few rows besides the full ones.
//
//   [32 MB][32 MB][ 9 MB ][2 MB][300 K][1][1][1][1][1]...        unmerged: the rows of commits
//                               ^-------- become one --------^    (300 K is not more than all behind it, 2 MB is)
import type { UnmergedRow } from './upkeep.ts';

const RESTING_MIN_ROWS = 4;
/** A larger row is read well enough where it lies. */
const SMALL_ROW_BYTES = 1024 * 1024;

export interface MergeLimits {
  /** A merged row has at most so many bytes. */
  readonly mergedMaxBytes: number;
  /** Fewer rows than this are not worth it. */
  readonly mergeMinRows: number;
  /** Merged rows up to this size stay in PostgreSQL. */
  readonly mergedInlineMaxBytes: number;
}

type Rows = readonly UnmergedRow[];

/**
 * The next rows of one partition to become one; undefined when there is nothing to do.
 * @param rows by offset, the merged ones first
 * @param isResting it is not written any more: to wait until rows are many is of no use
 */
export function rowsToMerge(rows: Rows, limits: MergeLimits, isResting = false): Rows | undefined {
  const firstUnmerged = rows.findLastIndex(({ level }) => level > 0) + 1;
  for (let from = firstUnmerged; from < rows.length; from++) {
    const fitting = fittingFrom(rows, from, limits);
    const isMany = fitting.length >= limits.mergeMinRows;
    const mayGrow = !isResting && from + fitting.length === rows.length;
    if (!isMany && mayGrow) return undefined;
    const chosen = isMany ? fitting : worthOfFew(fitting, limits, isResting);
    if (chosen === undefined) continue;
    return from === firstUnmerged ? withEarlier(rows.slice(0, from), chosen, limits) : chosen;
  }
  return undefined;
}

function fittingFrom(rows: Rows, from: number, { mergedMaxBytes }: MergeLimits): Rows {
  let to = from;
  for (let bytes = 0; to < rows.length && bytes + rows[to]!.length <= mergedMaxBytes; to++)
    bytes += rows[to]!.length;
  return rows.slice(from, to);
}

/** Of rows that will never be many: large ones stay as they are, but what PostgreSQL has between them must leave it. */
function worthOfFew(rows: Rows, { mergedInlineMaxBytes }: MergeLimits, isResting: boolean): Rows | undefined {
  const firstLarge = rows.findIndex(({ length }) => length > SMALL_ROW_BYTES);
  const small = firstLarge === -1 ? rows : rows.slice(0, firstLarge);
  const inlineBytes = bytesOf(small.filter(({ object }) => object === undefined));
  return inlineBytes > mergedInlineMaxBytes || (isResting && small.length >= RESTING_MIN_ROWS)
    ? small
    : undefined;
}

function withEarlier(earlier: Rows, chosen: Rows, { mergedMaxBytes }: MergeLimits): Rows {
  let bytes = bytesOf(chosen);
  let first = earlier.length;
  for (; first > 0; first--) {
    const { length, level } = earlier[first - 1]!;
    // What was compacted stays apart from what was not.
    if (level === 2 || length > bytes || bytes + length > mergedMaxBytes) break;
    bytes += length;
  }
  return [...earlier.slice(first), ...chosen];
}

export const bytesOf = (rows: Rows): number => rows.reduce((sum, { length }) => sum + length, 0);

/** In their order, as many together as have `maxBytes` at most; a larger one stays alone. */
export function packed<Run extends { readonly length: number }>(
  runs: readonly Run[],
  maxBytes: number,
): Run[][] {
  const packs: Run[][] = [];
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
