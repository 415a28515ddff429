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
}

/** The next rows of one partition to become one; undefined when there is nothing to do. `rows`: by offset, the merged ones first. */
export function rowsToMerge(
  rows: readonly UnmergedRow[],
  limits: MergeLimits,
): readonly UnmergedRow[] | undefined {
  const { mergedMaxBytes, mergeMinRows } = limits;
  const firstUnmerged = rows.findLastIndex(({ level }) => level > 0) + 1;
  for (let from = firstUnmerged; from + mergeMinRows <= rows.length; from++) {
    let to = from;
    let bytes = 0;
    while (to < rows.length && bytes + rows[to]!.length <= mergedMaxBytes) bytes += rows[to++]!.length;
    // Large rows may stay as they are.
    if (to - from < mergeMinRows) continue;
    let first = from;
    while (first > 0 && first <= firstUnmerged) {
      const { length, level } = rows[first - 1]!;
      // What was compacted stays apart from what was not.
      if (level === 2 || length > bytes || bytes + length > mergedMaxBytes) break;
      bytes += length;
      first -= 1;
    }
    return rows.slice(first, to);
  }
  return undefined;
}

/** The same of a partition that is not written any more: a few rows are worth it, too, if they are small. */
export function restingRowsToMerge(
  rows: readonly UnmergedRow[],
  limits: MergeLimits,
): readonly UnmergedRow[] | undefined {
  const many = rowsToMerge(rows, limits);
  if (many !== undefined) return many;
  const lastLarge = rows.findLastIndex(({ level, length }) => level === 0 && length > SMALL_ROW_BYTES);
  return rowsToMerge(rows.slice(lastLarge + 1), { ...limits, mergeMinRows: RESTING_MIN_ROWS });
}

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
