// A producer's state for one topic: the partition queues and the partition selection.
//
// Invariants: a queue stays with its partition across leader changes. Queues are never removed, even if the
// topic is recreated with fewer partitions, because they may hold batches.

import type { Random } from '@moldau/runtime';

import { uuidEquals } from '@moldau/protocol';

import type { TopicInfo } from '../cluster/cluster.ts';
import { clientError } from '../errors/kafka-error.ts';
import { PartitionQueue } from './partition-queue.ts';
import { partitionForKey } from './partitioner/murmur2.ts';
import type { Partitioner } from './partitioner/partitioner.ts';
import { StickyPartitioner } from './partitioner/sticky-partition.ts';
import type { WaitingRecord } from './waiting-line.ts';

export class ProducerTopic {
  readonly name: string;
  readonly queues: PartitionQueue[] = [];
  /** The partition count, or 0 until metadata arrives. */
  partitions = 0;
  /** The partitions that have a leader, in ascending order. */
  available: readonly number[] = [];
  readonly sticky: StickyPartitioner;
  /** Records that are waiting for the topic's metadata. */
  waiting: WaitingRecord[] = [];
  /** Whether a record was sent since the last idle check. */
  used = true;
  #id: Uint8Array | undefined;
  #allPartitions: readonly number[] = [];
  #roundRobinCounter = 0;

  constructor(name: string, random: Random) {
    this.name = name;
    this.sticky = new StickyPartitioner(random);
    this.#roundRobinCounter = random.integer(2 ** 20);
  }

  /** Applies new metadata. Calls `changed` for each partition whose leader or leader epoch changed. */
  update(
    info: TopicInfo,
    changed: (queue: PartitionQueue, leader: number, leaderEpoch: number) => void,
  ): void {
    const count = info.partitions.length;
    // Leader epochs start over in a recreated topic.
    if (this.#id !== undefined && !uuidEquals(this.#id, info.id))
      for (const queue of this.queues) {
        queue.leaderEpoch = -1;
        queue.resetBrokerState();
      }
    this.#id = info.id;
    while (this.queues.length < count) this.queues.push(new PartitionQueue(this.name, this.queues.length));
    if (count !== this.partitions) {
      this.partitions = count;
      this.#allPartitions = info.partitions.map((_, partition) => partition);
    }
    this.available = info.partitions.filter(({ leader }) => leader >= 0).map(({ partition }) => partition);
    for (const { partition, leader, leaderEpoch } of info.partitions) {
      const queue = this.queues[partition]!;
      // The metadata may be older than a leader hint (KIP-951).
      if (leaderEpoch >= 0 && leaderEpoch < queue.leaderEpoch) continue;
      if (leader !== queue.leader || leaderEpoch !== queue.leaderEpoch) changed(queue, leader, leaderEpoch);
    }
  }

  /**
   * Chooses the partition of a record that does not specify one.
   *
   * @throws KafkaError INVALID_ARGUMENT if a custom partitioner returns an invalid partition
   */
  choose(
    partitioner: Partitioner,
    key: unknown,
    keyBytes: Uint8Array | null,
    value: unknown,
    valueBytes: Uint8Array | null,
  ): number {
    const { partitions } = this;
    if (partitioner === 'default')
      return keyBytes === null ? this.#stickyPartition() : partitionForKey(keyBytes, partitions);
    if (partitioner === 'sticky') return this.#stickyPartition();
    const { available } = this;
    if (partitioner === 'round-robin') {
      const candidates = available.length > 0 ? available : this.#allPartitions;
      this.#roundRobinCounter = (this.#roundRobinCounter + 1) % 2 ** 30;
      return candidates[this.#roundRobinCounter % candidates.length]!;
    }
    const topic = this.name;
    const chosen = partitioner({ topic, key, keyBytes, value, valueBytes, partitions, available });
    if (Number.isInteger(chosen) && chosen >= 0 && chosen < partitions) return chosen;
    throw clientError('INVALID_ARGUMENT', `the partitioner returned ${String(chosen)}`, {
      topic,
      hint: `It must return an integer from 0 to ${partitions - 1}.`,
    });
  }

  #stickyPartition(): number {
    const { sticky } = this;
    if (sticky.partition >= 0) return sticky.partition;
    const candidates = this.available.length > 0 ? this.available : this.#allPartitions;
    return sticky.choose(candidates, (partition) => this.queues[partition]!.waiting.length);
  }
}
