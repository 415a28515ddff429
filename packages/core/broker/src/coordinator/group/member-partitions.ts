// Immutable sets of partitions, keyed by topic ID (base64url), for member assignments.

/** A target assignment. */
export type TargetPartitions = ReadonlyMap<string, ReadonlySet<number>>;

/**
 * A current assignment. Maps each topic ID and partition to the member epoch in which the partition was
 * assigned.
 */
export type OwnedPartitions = ReadonlyMap<string, ReadonlyMap<number, number>>;

export const NO_PARTITIONS: ReadonlyMap<string, never> = new Map<string, never>();

/** TargetPartitions or OwnedPartitions. */
type Partitions = ReadonlyMap<
  string,
  { readonly size: number; has(partition: number): boolean; keys(): Iterable<number> }
>;

export const hasPartition = (partitions: Partitions, topicId: string, partition: number): boolean =>
  partitions.get(topicId)?.has(partition) ?? false;

export function countPartitions(partitions: Partitions): number {
  let count = 0;
  for (const { size } of partitions.values()) count += size;
  return count;
}

export function* eachPartition(
  partitions: Partitions,
): Generator<readonly [topicId: string, partition: number]> {
  for (const [topicId, topicPartitions] of partitions)
    for (const partition of topicPartitions.keys()) yield [topicId, partition];
}

export const samePartitions = (left: Partitions, right: Partitions): boolean =>
  left === right ||
  (left.size === right.size &&
    [...left].every(([topicId, topicPartitions]) => {
      const rightPartitions = right.get(topicId);
      return (
        rightPartitions?.size === topicPartitions.size &&
        [...topicPartitions.keys()].every((partition) => rightPartitions.has(partition))
      );
    }));

/** Like `samePartitions`, but also compares the assignment epochs. */
export const sameOwned = (left: OwnedPartitions, right: OwnedPartitions): boolean =>
  left === right ||
  (samePartitions(left, right) &&
    [...left].every(([topicId, topicPartitions]) =>
      [...topicPartitions].every(([partition, epoch]) => right.get(topicId)?.get(partition) === epoch),
    ));

/** Returns the partitions that satisfy `predicate`. Omits topics without a matching partition. */
export function filterOwned(
  owned: OwnedPartitions,
  predicate: (topicId: string, partition: number) => boolean,
): OwnedPartitions {
  const filtered = new Map<string, ReadonlyMap<number, number>>();
  for (const [topicId, topicPartitions] of owned) {
    const matching = new Map([...topicPartitions].filter(([partition]) => predicate(topicId, partition)));
    if (matching.size > 0) filtered.set(topicId, matching);
  }
  return filtered;
}

export function mergeOwned(left: OwnedPartitions, right: OwnedPartitions): OwnedPartitions {
  if (right.size === 0) return left;
  const merged = new Map(left);
  for (const [topicId, topicPartitions] of right)
    merged.set(topicId, new Map([...(merged.get(topicId) ?? []), ...topicPartitions]));
  return merged;
}
