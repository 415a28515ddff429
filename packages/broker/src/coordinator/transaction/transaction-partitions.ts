/** The immutable set of a transaction's partitions, by topic, in insertion order. */
export type TransactionPartitions = ReadonlyMap<string, ReadonlySet<number>>;

export const NO_PARTITIONS: TransactionPartitions = new Map();

/** A topic's partitions, in the form that requests use. */
export interface TopicPartitionList {
  readonly name: string;
  readonly partitions: readonly number[];
}

export const hasPartition = (partitions: TransactionPartitions, topic: string, partition: number): boolean =>
  partitions.get(topic)?.has(partition) === true;

/** Whether `partitions` already contains all of `added`. */
export const hasAll = (partitions: TransactionPartitions, added: readonly TopicPartitionList[]): boolean =>
  added.every((topic) =>
    topic.partitions.every((partition) => hasPartition(partitions, topic.name, partition)),
  );

export function withPartitions(
  partitions: TransactionPartitions,
  added: readonly TopicPartitionList[],
): TransactionPartitions {
  const all = new Map(partitions);
  for (const topic of added)
    all.set(topic.name, new Set([...(all.get(topic.name) ?? []), ...topic.partitions]));
  return all;
}
