// Finds the start offsets for `consume --last n`. Subtracting n from the end offset is not enough, because
// transaction markers occupy offsets and compaction leaves gaps. This reads backwards from the end in growing
// steps until it has found enough records.

export interface Stretch {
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
  stretches: readonly Stretch[],
  count: number,
) => Promise<readonly (readonly number[])[]>;

const GROWTH = 4;

/** Returns, for each partition, the offset from which a consumer reads the last `count` records. */
export async function startsOfLast(
  partitions: readonly Stretch[],
  count: number,
  read: ReadOffsets,
): Promise<readonly number[]> {
  const looks = partitions.map((partition) => ({ partition, from: partition.end, missing: count }));
  for (let step = count; ; step *= GROWTH) {
    const unfinished = looks.filter(({ partition, from, missing }) => missing > 0 && from > partition.start);
    if (unfinished.length === 0) return looks.map(({ from }) => from);
    const stretches = unfinished.map(({ partition, from }) => ({
      ...partition,
      start: Math.max(partition.start, from - step),
      end: from,
    }));
    const found = await read(stretches, count);
    for (const [at, look] of unfinished.entries()) {
      const offsets = found[at]!;
      look.from = offsets.at(-look.missing) ?? stretches[at]!.start;
      look.missing -= offsets.length;
    }
  }
}
