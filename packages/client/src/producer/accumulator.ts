// Appends records to per-partition batches, like `RecordAccumulator` in the Java client.
// - If the partition's open batch has space, the record is appended to it.
// - Otherwise that batch becomes sendable, and a new one is allocated at about the size of the previous ones.
// - If no memory is available, the record is not appended and the caller must wait.
//
// Invariants: a record is appended completely or not at all. A partition's batches are filled in order.

import { RECORD_BATCH_OVERHEAD, type RecordHeader } from '@moldau/protocol/records/index.ts';
import type { Clock } from '@moldau/runtime';

import { KafkaError } from '../errors/kafka-error.ts';
import type { BufferPool } from './batch/batch-memory.ts';
import { ProducerBatch } from './batch/producer-batch.ts';
import { maxRecordSize } from './batch/record-batch-buffer.ts';
import type { PartitionQueue } from './partition-queue.ts';
import type { Partitioner } from './partitioner/partitioner.ts';
import type { ProducerConfig } from './producer-options.ts';
import type { ProducerTopic } from './producer-topic.ts';
import type { Sender } from './sender/sender.ts';

/** A serialized record. One instance is reused for all records, so it must not be retained. */
export interface SerializedRecord {
  /** The original key and value, for a custom partitioner. */
  key: unknown;
  value: unknown;
  keyBytes: Uint8Array | null;
  valueBytes: Uint8Array | null;
  headers: RecordHeader[] | undefined;
  timestamp: number;
  /** The partition, or -1 to let the partitioner choose. */
  partition: number;
}

export class RecordAccumulator {
  readonly #clock: Clock;
  readonly #config: ProducerConfig;
  readonly #pool: BufferPool;
  readonly #sender: Sender;
  readonly #partitioner: Partitioner;

  constructor(clock: Clock, config: ProducerConfig, pool: BufferPool, sender: Sender) {
    this.#clock = clock;
    this.#config = config;
    this.#pool = pool;
    this.#sender = sender;
    this.#partitioner = config.partitioner;
  }

  /**
   * Appends a record to a topic whose partitions are known. Returns its batch, or undefined if no memory is
   * available.
   *
   * @throws KafkaError RECORD_TOO_LARGE, INVALID_ARGUMENT
   */
  append(topic: ProducerTopic, record: SerializedRecord): ProducerBatch | undefined {
    let { partition } = record;
    const sticky =
      partition < 0 &&
      (this.#partitioner === 'sticky' || (this.#partitioner === 'default' && record.keyBytes === null));
    if (partition < 0) partition = this.#choose(topic, record);
    let queue = topic.queues[partition]!;
    const { timestamp, keyBytes, valueBytes, headers } = record;
    const open = queue.open;
    if (open !== undefined) {
      const before = open.records.end;
      if (open.append(timestamp, keyBytes, valueBytes, headers) || this.#grow(queue, open, record)) {
        if (sticky) topic.sticky.appended(open.records.end - before, this.#config.batchSize, false);
        return open;
      }
      this.#sender.batchFull(queue, open);
      if (sticky) {
        topic.sticky.reset();
        queue = topic.queues[this.#choose(topic, record)]!;
        // The new sticky partition may still have an open batch from earlier.
        if (queue.open !== undefined) return this.append(topic, record);
      }
    }
    const batch = this.#startBatch(queue, record);
    if (batch === undefined) return undefined;
    if (sticky) topic.sticky.appended(batch.records.end, this.#config.batchSize, true);
    return batch;
  }

  #choose(topic: ProducerTopic, { key, keyBytes, value, valueBytes }: SerializedRecord): number {
    return topic.choose(this.#partitioner, key, keyBytes, value, valueBytes);
  }

  /** Moves the open batch to a larger buffer and appends the record. */
  #grow(queue: PartitionQueue, batch: ProducerBatch, record: SerializedRecord): boolean {
    const { timestamp, keyBytes, valueBytes, headers } = record;
    const needed = batch.records.end + maxRecordSize(keyBytes, valueBytes, headers);
    if (needed > Math.min(this.#config.batchSize, queue.batchLimit)) return false;
    const larger = this.#pool.tryAllocate(needed);
    if (larger === undefined) return false;
    this.#pool.release(batch.records.moveTo(larger, queue.batchLimit), true);
    return batch.append(timestamp, keyBytes, valueBytes, headers);
  }

  #startBatch(queue: PartitionQueue, record: SerializedRecord): ProducerBatch | undefined {
    const { timestamp, keyBytes, valueBytes, headers } = record;
    const needed = RECORD_BATCH_OVERHEAD + maxRecordSize(keyBytes, valueBytes, headers);
    this.#checkSize(queue, needed);
    const usual = Math.min(queue.typicalSize, this.#config.batchSize, queue.batchLimit);
    // Only an idle partition may fall back to a small buffer. Otherwise memory pressure would produce more
    // and more tiny batches.
    const bytes =
      this.#pool.tryAllocate(Math.max(needed, usual)) ?? (queue.idle ? this.#pool.tryAllocate(needed) : undefined);
    if (bytes === undefined) return undefined;
    const now = this.#clock.monotonic();
    const batch = new ProducerBatch(
      queue.topic,
      queue.partition,
      bytes,
      now,
      now + this.#config.deliveryTimeout,
    );
    batch.records.limit = Math.min(bytes.length, Math.max(needed, queue.batchLimit));
    batch.append(timestamp, keyBytes, valueBytes, headers);
    queue.waiting.push(batch);
    this.#sender.batchAdded(queue, batch);
    return batch;
  }

  #checkSize(queue: PartitionQueue, size: number): void {
    const { maxRequestSize, bufferMemory } = this.#config;
    const limit = Math.min(maxRequestSize, bufferMemory);
    if (size <= limit) return;
    const optionName = maxRequestSize <= bufferMemory ? 'maxRequestSize' : 'bufferMemory';
    throw new KafkaError('RECORD_TOO_LARGE', {
      message: `a record of ${size} bytes is larger than ${optionName} (${limit})`,
      topic: queue.topic,
      partition: queue.partition,
      hint: `Raise the producer's ${optionName}${optionName === 'maxRequestSize' ? ' and the topic’s max.message.bytes' : ''}, ` + 'or send smaller records.',
    });
  }
}
