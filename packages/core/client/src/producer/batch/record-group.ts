// Aggregates the results of one `sendMany()` call or writable stream: one offset range per partition, and the
// first failure.
//
// Invariants: every accepted record is counted exactly once as stored or failed. Memory grows only with the
// number of partitions.

import type { KafkaError } from '../../errors/kafka-error.ts';

/** The records stored in one partition. Other producers' records can be interleaved with them. */
interface StoredRange {
  readonly partition: number;
  readonly records: number;
  /**
   * The first offset. It is -1 with `acks: 0`, or if the broker deduplicated a retry without returning
   * offsets.
   */
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** The result of `sendMany()`. */
export interface SendManyResult {
  readonly topic: string;
  readonly records: number;
  /** Uncompressed size of all keys and values, in bytes. */
  readonly bytes: number;
  /** The offset ranges, sorted by partition. */
  readonly partitions: readonly StoredRange[];
}

interface Range {
  partition: number;
  records: number;
  firstOffset: number;
  lastOffset: number;
}

export class RecordGroup {
  readonly topic: string;
  /** Number of accepted records that have not completed. */
  outstanding = 0;
  bytes = 0;
  failure: KafkaError | undefined;
  #stored = 0;
  readonly #ranges = new Map<number, Range>();
  #waiter: (() => void) | undefined;

  constructor(topic: string) {
    this.topic = topic;
  }

  stored(partition: number, firstOffset: number, records: number): void {
    this.#stored += records;
    const last = firstOffset < 0 ? -1 : firstOffset + records - 1;
    const range = this.#ranges.get(partition);
    if (range === undefined)
      this.#ranges.set(partition, { partition, records, firstOffset, lastOffset: last });
    else {
      range.records += records;
      range.lastOffset = Math.max(range.lastOffset, last);
      if (firstOffset >= 0 && (range.firstOffset < 0 || firstOffset < range.firstOffset))
        range.firstOffset = firstOffset;
    }
    this.#markCompleted(records);
  }

  failed(error: KafkaError, records: number): void {
    this.failure ??= error;
    this.#markCompleted(records);
  }

  /** Resolves when no record is outstanding. */
  settled(): Promise<void> {
    if (this.outstanding === 0) return Promise.resolve();
    return new Promise((resolve) => (this.#waiter = resolve));
  }

  result(): SendManyResult {
    return {
      topic: this.topic,
      records: this.#stored,
      bytes: this.bytes,
      partitions: [...this.#ranges.values()].sort((a, b) => a.partition - b.partition),
    };
  }

  #markCompleted(records: number): void {
    this.outstanding -= records;
    if (this.outstanding !== 0) return;
    const waiter = this.#waiter;
    this.#waiter = undefined;
    waiter?.();
  }
}
