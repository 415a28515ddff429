// KafkaJS offset types. Offsets are decimal strings, grouped by topic and partition.

import { KafkaJSNonRetriableError } from './errors.ts';

export interface PartitionOffset {
  partition: number;
  offset: string;
}

export interface TopicOffsets {
  topic: string;
  partitions: PartitionOffset[];
}

export interface Offsets {
  topics: TopicOffsets[];
}

export interface OffsetsByTopicPartition {
  topics: TopicOffsets[];
}

export type TopicPartitions = { topic: string; partitions: number[] };
export type TopicPartition = { topic: string; partition: number };
export type TopicPartitionOffset = TopicPartition & { offset: string };
export type TopicPartitionOffsetAndMetadata = TopicPartitionOffset & { metadata?: string | null };

/** KafkaJS's symbolic offsets for the start and the end of a partition. */
export const EARLIEST_OFFSET = -2;
export const LATEST_OFFSET = -1;

/** @throws KafkaJSNonRetriableError if the offset is not a safe integer */
export function parseOffset(offset: unknown): number {
  const value = typeof offset === 'string' && /^-?\d+$/.test(offset) ? Number(offset) : offset;
  const number = typeof value === 'bigint' ? Number(value) : value;
  if (typeof number === 'number' && Number.isSafeInteger(number)) return number;
  throw new KafkaJSNonRetriableError(`Invalid offset, expected a long received ${String(offset)}`);
}

/** @throws KafkaJSNonRetriableError if `topic` is not a non-empty string or `partition` is not an integer */
export function checkPartition(topic: unknown, partition: unknown): void {
  if (typeof topic !== 'string' || topic === '')
    throw new KafkaJSNonRetriableError(`Invalid topic ${String(topic)}`);
  if (typeof partition !== 'number' || !Number.isInteger(partition))
    throw new KafkaJSNonRetriableError(`Invalid partition, expected a number received ${String(partition)}`);
}

/** Groups items by topic, in order of first appearance. */
export function groupByTopic<Item extends { readonly topic: string }, Value>(
  items: Iterable<Item>,
  value: (item: Item) => Value,
): { topic: string; partitions: Value[] }[] {
  const topics = new Map<string, Value[]>();
  for (const item of items) {
    const values = topics.get(item.topic);
    if (values === undefined) topics.set(item.topic, [value(item)]);
    else values.push(value(item));
  }
  return [...topics].map(([topic, partitions]) => ({ topic, partitions }));
}
