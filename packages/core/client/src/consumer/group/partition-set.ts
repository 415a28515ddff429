// A set of `{topic, partition}` objects, compared by value. Keys are unambiguous because topic names cannot
// contain `/`.

import { partitionKey } from '@moldau/primitives';
import type { TopicPartition } from '../../record.ts';

/** Orders by topic, then by partition. */
export const byTopicAndPartition = (a: TopicPartition, b: TopicPartition): number =>
  a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.partition - b.partition;

export class PartitionSet implements Iterable<TopicPartition> {
  readonly #elements = new Map<string, TopicPartition>();

  constructor(elements: Iterable<TopicPartition> = []) {
    for (const element of elements) this.add(element);
  }

  get size(): number {
    return this.#elements.size;
  }

  add({ topic, partition }: TopicPartition): void {
    const element = { topic, partition };
    this.#elements.set(partitionKey(element), element);
  }

  delete(element: TopicPartition): boolean {
    return this.#elements.delete(partitionKey(element));
  }

  has(element: TopicPartition): boolean {
    return this.#elements.has(partitionKey(element));
  }

  /** Returns the sorted elements that are not in `other`. */
  minus(other: PartitionSet): TopicPartition[] {
    return this.sorted().filter((element) => !other.has(element));
  }

  sorted(): TopicPartition[] {
    return [...this.#elements.values()].toSorted(byTopicAndPartition);
  }

  equals(other: PartitionSet): boolean {
    if (this.size !== other.size) return false;
    for (const element of this) if (!other.has(element)) return false;
    return true;
  }

  [Symbol.iterator](): Iterator<TopicPartition> {
    return this.#elements.values();
  }
}

/** Groups partitions by topic in sorted order, as most requests need them. */
export function partitionsByTopic(
  partitions: Iterable<TopicPartition>,
): { topic: string; partitions: number[] }[] {
  const topics: { topic: string; partitions: number[] }[] = [];
  for (const { topic, partition } of [...partitions].toSorted(byTopicAndPartition)) {
    const last = topics.at(-1);
    if (last?.topic === topic) last.partitions.push(partition);
    else topics.push({ topic, partitions: [partition] });
  }
  return topics;
}
