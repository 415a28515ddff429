// The records of the current batch, with their offset range in each partition.
//
// Invariants:
// - A range's `first` offset advances only after a commit. An abort rewinds to it.
// - A partition that is lost, being revoked or repositioned is not rewound.

import type { FetchedRecords, OwnedPartition, RecordSource } from '../consumer/record-source.ts';
import type { OffsetInTransaction } from '../producer/transaction/transactional-producer.ts';
import type { ConsumerRecord, TopicPartition } from '../record.ts';

/** The uncommitted offset range of one partition in the batch. */
interface OffsetRange {
  readonly partition: OwnedPartition;
  first: number;
  next: number;
  leaderEpoch: number;
}

/** The offset that a transaction commits for one partition's range. */
export interface RangePosition {
  readonly range: OffsetRange;
  readonly next: number;
  readonly leaderEpoch: number;
}

export class OpenBatch<R extends ConsumerRecord> {
  readonly #source: RecordSource<R>;
  readonly #ranges: OffsetRange[] = [];
  readonly records: R[] = [];
  readonly #revoked: OwnedPartition[] = [];

  constructor(source: RecordSource<R>) {
    this.#source = source;
  }

  add({ partition, records, nextOffset }: FetchedRecords<R>): void {
    if (partition.signal.aborted) return;
    for (const record of records) this.records.push(record);
    this.extend(partition, records[0]?.offset ?? nextOffset, nextOffset, records.at(-1)?.leaderEpoch ?? -1);
  }

  /**
   * Extends the partition's range to `next`. If the partition has no range yet, creates one that starts at
   * `first`.
   */
  extend(partition: OwnedPartition, first: number, next: number, leaderEpoch: number): OffsetRange {
    const existing = this.#ranges.find((range) => range.partition === partition);
    if (existing === undefined) {
      const range = { partition, first, next, leaderEpoch };
      this.#ranges.push(range);
      return range;
    }
    existing.next = next;
    existing.leaderEpoch = Math.max(existing.leaderEpoch, leaderEpoch);
    return existing;
  }

  get partitions(): readonly OwnedPartition[] {
    return this.#ranges.map(({ partition }) => partition);
  }

  /** The positions after the whole batch. */
  get endPositions(): readonly RangePosition[] {
    return this.#ranges.map((range) => ({ range, next: range.next, leaderEpoch: range.leaderEpoch }));
  }

  /** Returns the position after this record. */
  positionsAfter(record: R): readonly RangePosition[] {
    const range = this.#ranges.find(({ partition }) => isSamePartition(record, partition));
    if (range === undefined) return [];
    const isLast = this.records.findLast((other) => isSamePartition(other, range.partition)) === record;
    return [{ range, next: isLast ? range.next : record.offset + 1, leaderEpoch: record.leaderEpoch }];
  }

  /** Whether the batch has records of these partitions, including records polled before a seek. */
  has(partitions: readonly OwnedPartition[]): boolean {
    return this.#ranges.some(({ partition }) =>
      partitions.some((other) => isSamePartition(other, partition)),
    );
  }

  /** Marks partitions as being revoked. */
  revoke(partitions: readonly OwnedPartition[]): void {
    this.#revoked.push(...partitions);
  }

  /**
   * Whether a partition of the batch is being revoked, was lost or has changed its position. If so, the loop
   * must not start another transaction for this batch.
   */
  get interrupted(): boolean {
    return this.has(this.#revoked) || this.#ranges.some(({ partition }) => partition.signal.aborted);
  }

  markCommitted(positions: readonly RangePosition[]): void {
    for (const { range, next } of positions) {
      range.first = next;
      this.#source.committed(range.partition, next);
    }
  }

  /** Rewinds each partition to its first uncommitted record. */
  rewind(): void {
    for (const { partition, first, next } of this.#ranges) {
      if (first >= next || partition.signal.aborted) continue;
      if (!this.#revoked.some((other) => isSamePartition(other, partition)))
        this.#source.rewind(partition, first);
    }
  }
}

export function toOffsets(positions: readonly RangePosition[]): OffsetInTransaction[] {
  return positions.map(({ range: { partition }, next, leaderEpoch }) => ({
    topic: partition.topic,
    partition: partition.partition,
    offset: next,
    leaderEpoch,
    ...(partition.topicId === undefined ? {} : { topicId: partition.topicId }),
  }));
}

function isSamePartition(a: TopicPartition, b: TopicPartition): boolean {
  return a.topic === b.topic && a.partition === b.partition;
}
