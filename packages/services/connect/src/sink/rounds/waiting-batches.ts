// The batches that a sink has fetched, but may not deliver yet. The topic is their only store.
//
//     parked ── after a while ──> evicted ── resume() ──> fetched and parked again
//
// A parked batch uses the consumer's memory, which many of them could take from the partitions of the round.
//
// Invariant: a partition delivers nothing after a batch that is parked or evicted.

import type { Consumer, FetchedRecords, TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import type { RawConsumerRecord } from '../convert-records.ts';

export type Batch = FetchedRecords<RawConsumerRecord>;

export interface Waiting {
  readonly partition: TopicPartition;
  /** Of the first record. */
  readonly offset: number;
  readonly timestamp: number;
  /** In monotonic time. */
  readonly sinceMs: number;
  /** Undefined once it is evicted. */
  readonly batch: Batch | undefined;
}

export class WaitingBatches {
  readonly #consumer: Pick<Consumer<RawConsumerRecord>, 'pause' | 'paused' | 'resume' | 'source'>;
  readonly #waiting = new Map<string, Waiting>();

  constructor(consumer: Pick<Consumer<RawConsumerRecord>, 'pause' | 'paused' | 'resume' | 'source'>) {
    this.#consumer = consumer;
  }

  /** The caller has put the partition on hold. */
  park(batch: Batch, sinceMs: number): Waiting {
    const { topic, partition } = batch.partition;
    const { offset, timestamp } = batch.records[0]!;
    const waiting = { partition: { topic, partition }, offset, timestamp, sinceMs, batch };
    this.#waiting.set(partitionKey(batch.partition), waiting);
    return waiting;
  }

  get(key: string): Waiting | undefined {
    const waiting = this.#waiting.get(key);
    if (waiting?.batch?.partition.signal.aborted !== true) return waiting;
    this.#waiting.delete(key);
    return undefined;
  }

  list(): Waiting[] {
    return [...this.#waiting.keys()].flatMap((key) => this.get(key) ?? []);
  }

  /** Removes and returns the records before `end` of a parked batch. */
  take(key: string, end: number): Batch {
    const { batch, sinceMs } = this.#waiting.get(key)!;
    const { records } = batch!;
    this.#waiting.delete(key);
    if (records.at(-1)!.offset < end) return batch!;
    const index = records.findIndex(({ offset }) => offset >= end);
    this.park({ ...batch!, records: records.slice(index) }, sinceMs);
    return { ...batch!, records: records.slice(0, index), nextOffset: records[index]!.offset };
  }

  evict({ partition, offset, batch, ...rest }: Waiting): void {
    if (batch === undefined) return;
    this.#consumer.pause([partition]);
    this.#consumer.source.rewind(batch.partition, offset);
    this.#waiting.set(partitionKey(partition), { ...rest, partition, offset, batch: undefined });
  }

  /** Fetches the evicted batches among these again. By default, all of them. */
  resume(keys: Iterable<string> = this.#waiting.keys()): void {
    const evicted = new Set<string>();
    for (const key of keys)
      if (this.#waiting.get(key)?.batch === undefined && this.#waiting.delete(key)) evicted.add(key);
    // A revocation has already ended the pause of a partition.
    if (evicted.size > 0)
      this.#consumer.resume(this.#consumer.paused.filter((each) => evicted.has(partitionKey(each))));
  }
}
