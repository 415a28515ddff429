// Finds the start offsets for `consume --last n`. Subtracting n from the end offset is not enough, because
// transaction markers occupy offsets and compaction leaves gaps. This reads backwards from the end in growing
// steps until it has found enough records.

export interface OffsetRange {
  readonly topic: string;
  readonly partition: number;
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/**
 * Returns the offsets of the last `count` records of each range (fewer if it has fewer), in ascending order.
 */
export type ReadOffsets = (
  ranges: readonly OffsetRange[],
  count: number,
) => Promise<readonly (readonly number[])[]>;

const STEP_MULTIPLIER = 4;

/** Returns, for each partition, the offset from which a consumer reads the last `count` records. */
export async function findLastRecordOffsets(
  partitions: readonly OffsetRange[],
  count: number,
  read: ReadOffsets,
): Promise<readonly number[]> {
  const searches = partitions.map((partition) => ({ partition, from: partition.end, missing: count }));
  for (let step = count; ; step *= STEP_MULTIPLIER) {
    const unfinished = searches.filter(({ partition, from, missing }) => missing > 0 && from > partition.start);
    if (unfinished.length === 0) return searches.map(({ from }) => from);
    const ranges = unfinished.map(({ partition, from }) => ({
      ...partition,
      start: Math.max(partition.start, from - step),
      end: from,
    }));
    const found = await read(ranges, count);
    for (const [at, search] of unfinished.entries()) {
      const offsets = found[at]!;
      search.from = offsets.at(-search.missing) ?? ranges[at]!.start;
      search.missing -= offsets.length;
    }
  }
}
