// The records of the current batch, with their offset range in each partition.
//
// Invariants:
// - A range's `first` offset advances only after a commit. An abort rewinds to it.
// - A partition that is lost, being revoked or repositioned is not rewound.

import type { OwnedPartition, RecordSource, TakenRecords } from '../consumer/record-source.ts';
import type { OffsetInTransaction } from '../producer/transaction/transaction.ts';
import type { ConsumerRecord, TopicPartition } from '../record.ts';

/** The uncommitted offset range of one partition in the batch. */
export interface Share {
  readonly partition: OwnedPartition;
  first: number;
  next: number;
  leaderEpoch: number;
}

/** The offset up to which a transaction processes a range. */
export interface SharePosition {
  readonly share: Share;
  readonly next: number;
  readonly leaderEpoch: number;
}

export class OpenBatch<R extends ConsumerRecord> {
  readonly #source: RecordSource<R>;
  readonly #shares: Share[] = [];
  readonly records: R[] = [];
  readonly #revoked: OwnedPartition[] = [];

  constructor(source: RecordSource<R>) {
    this.#source = source;
  }

  add({ partition, records, nextOffset }: TakenRecords<R>): void {
    if (partition.signal.aborted) return;
    for (const record of records) this.records.push(record);
    this.reach(partition, records[0]?.offset ?? nextOffset, nextOffset, records.at(-1)?.leaderEpoch ?? -1);
  }

  /** Extends the partition's range to `next`, creating it from `first` if necessary. */
  reach(partition: OwnedPartition, first: number, next: number, leaderEpoch: number): Share {
    const known = this.#shares.find((share) => share.partition === partition);
    if (known === undefined) {
      const share = { partition, first, next, leaderEpoch };
      this.#shares.push(share);
      return share;
    }
    known.next = next;
    known.leaderEpoch = Math.max(known.leaderEpoch, leaderEpoch);
    return known;
  }

  get partitions(): readonly OwnedPartition[] {
    return this.#shares.map(({ partition }) => partition);
  }

  /** The positions after the whole batch. */
  get whole(): readonly SharePosition[] {
    return this.#shares.map((share) => ({ share, next: share.next, leaderEpoch: share.leaderEpoch }));
  }

  /** Returns the position after this record. */
  behind(record: R): readonly SharePosition[] {
    const share = this.#shares.find(({ partition }) => isOf(record, partition));
    if (share === undefined) return [];
    const isLast = this.records.findLast((other) => isOf(other, share.partition)) === record;
    return [{ share, next: isLast ? share.next : record.offset + 1, leaderEpoch: record.leaderEpoch }];
  }

  /** Whether the batch has records of these partitions, including from an earlier position. */
  has(partitions: readonly OwnedPartition[]): boolean {
    return this.#shares.some(({ partition }) => partitions.some((other) => isOf(other, partition)));
  }

  /** Marks partitions as being revoked. */
  revoke(partitions: readonly OwnedPartition[]): void {
    this.#revoked.push(...partitions);
  }

  /** Whether a partition of the batch is being revoked or is lost. No further transaction should start. */
  get ends(): boolean {
    return this.has(this.#revoked) || this.#shares.some(({ partition }) => partition.signal.aborted);
  }

  committed(positions: readonly SharePosition[]): void {
    for (const { share, next } of positions) {
      share.first = next;
      this.#source.committed(share.partition, next);
    }
  }

  /** Rewinds each partition to its first uncommitted record. */
  rewind(): void {
    for (const { partition, first, next } of this.#shares) {
      if (first >= next || partition.signal.aborted) continue;
      if (!this.#revoked.some((other) => isOf(other, partition))) this.#source.rewind(partition, first);
    }
  }
}

export function offsetsOf(positions: readonly SharePosition[]): OffsetInTransaction[] {
  return positions.map(({ share: { partition }, next, leaderEpoch }) => ({
    topic: partition.topic,
    partition: partition.partition,
    offset: next,
    leaderEpoch,
  }));
}

function isOf(at: TopicPartition, partition: TopicPartition): boolean {
  return at.topic === partition.topic && at.partition === partition.partition;
}
