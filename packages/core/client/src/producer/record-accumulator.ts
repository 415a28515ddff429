// Appends records to per-partition batches, like `RecordAccumulator` in the Java client.
// - If the partition's open batch has space or can move to a larger buffer, the record is appended to it.
// - Otherwise that batch is closed for sending, and a new batch is allocated at about the size of the
//   partition's recent batches.
// - If no memory is available, the record is not appended and the caller must wait.
//
// A record whose topic is unknown or whose serde is not ready first waits in the topic's own list, and so do
// the topic's later records:
//
//   the topic's list ──metadata, serde──> wait queue ──memory──> batch
//
// Invariants:
// - A record is appended completely or not at all. A partition's batches are filled in order.
// - While the wait queue is not empty, every new record joins its end.
// - A record leaves the wait queue exactly once, when it is appended to a batch, times out or is aborted.
// - A partition's queue stays with the partition across leader changes. It is never removed, even if the
//   topic is recreated with fewer partitions, because it might still hold batches.

import { Fifo } from '@moldau/primitives';
import { ErrorCode, isTopicRecreated } from '@moldau/protocol';
import { RECORD_BATCH_OVERHEAD, type RecordHeader } from '@moldau/protocol/records';
import type { Clock, Random, Timer } from '@moldau/runtime';
import type { TopicInfo } from '../cluster/cluster.ts';
import { abortedError, brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import type { BufferPool } from './batch/buffer-pool.ts';
import { maxRecordSize, ProducerBatch } from './batch/producer-batch.ts';
import { PartitionQueue } from './partition-queue.ts';
import { type Partitioner, partitionForKey, StickyPartitioner } from './partitioner.ts';
import type { ProducerConfig } from './producer-options.ts';
import type { DeferredPart } from './record-serialization.ts';
import { type ScheduleRequest, toScheduleRecord } from './scheduled-records.ts';
import type { Sender } from './sender/sender.ts';

/** A serialized record. One instance is reused for all records, so it must not be retained. */
export interface SerializedRecord {
  /** The original key and value, for a custom partitioner. */
  key: unknown;
  value: unknown;
  keyBytes: Uint8Array | null;
  valueBytes: Uint8Array | null;
  /** The parts whose serdes are not ready. Their bytes are empty until then. */
  deferred: { key?: DeferredPart; value?: DeferredPart } | undefined;
  headers: RecordHeader[] | undefined;
  timestamp: number;
  /** The partition, or -1 to let the partitioner choose. */
  partition: number;
  /** Set for a scheduled record or a cancellation, which is appended to the schedule topic instead. */
  schedule?: PendingSchedule | undefined;
}

export interface PendingSchedule extends ScheduleRequest {
  /** Returns the schedule topic. */
  readonly topic: () => ProducerTopic;
  readonly hasTimestamp: boolean;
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
   * @throws KafkaError RECORD_TOO_LARGE, or INVALID_ARGUMENT if a custom partitioner returns an invalid
   *   partition
   */
  append(topic: ProducerTopic, record: SerializedRecord): ProducerBatch | undefined {
    if (record.schedule !== undefined) return this.#appendSchedule(topic, record, record.schedule);
    let { partition } = record;
    const sticky =
      partition < 0 &&
      (this.#partitioner === 'sticky' || (this.#partitioner === 'default' && record.keyBytes === null));
    if (sticky && topic.sticky.partition >= 0 && topic.queues[topic.sticky.partition]!.waiting.length === 0)
      topic.rotateSticky();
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

  #appendSchedule(
    target: ProducerTopic,
    record: SerializedRecord,
    schedule: PendingSchedule,
  ): ProducerBatch | undefined {
    const topic = schedule.topic();
    if (topic.partitions === 0)
      throw brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, { topic: topic.name });
    // The scheduler applies the default partitioner itself, with the partition count at that time.
    const isChosenNow = record.partition < 0 && schedule.due !== undefined && this.#partitioner !== 'default';
    const bytes = toScheduleRecord(schedule, {
      ...record,
      partition: isChosenNow ? this.#choose(target, record) : record.partition,
      timestamp: schedule.hasTimestamp ? record.timestamp : -1,
    });
    // No batch of the target fills up, so nothing else would end the sticky partition.
    if (isChosenNow) target.sticky.reset();
    return this.append(topic, { ...record, ...bytes, partition: 0, schedule: undefined });
  }

  #choose(topic: ProducerTopic, { key, keyBytes, value, valueBytes }: SerializedRecord): number {
    return topic.choose(this.#partitioner, key, keyBytes, value, valueBytes);
  }

  /**
   * Moves the open batch to a larger buffer and appends the record. Returns false if the batch cannot grow.
   */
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
    const typicalSize = Math.min(queue.typicalSize, this.#config.batchSize, queue.batchLimit);
    // Fall back to a small buffer only if the partition has no other batches. Otherwise memory pressure would
    // produce more and more tiny batches.
    const bytes =
      this.#pool.tryAllocate(Math.max(needed, typicalSize)) ??
      (queue.idle ? this.#pool.tryAllocate(needed) : undefined);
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
      hint:
        `Raise the producer's ${optionName}${optionName === 'maxRequestSize' ? ' and the topic’s max.message.bytes' : ''}, ` +
        'or send smaller records.',
    });
  }
}

/** A record that is waiting for metadata, a serde or memory. */
export interface WaitingRecord {
  readonly topic: ProducerTopic;
  readonly record: SerializedRecord;
  /** Monotonic time at which the record was sent, in ms. */
  readonly createdAt: number;
  /** Monotonic time at which the record fails with BUFFER_FULL. */
  readonly deadline: number;
  /** Called with the batch to which the record was just appended. */
  onAppended(batch: ProducerBatch): void;
  onRejected(error: KafkaError): void;
  /** Callbacks of pending flushes. */
  watchers: ((error: KafkaError | undefined) => void)[];
  finished: boolean;
  /** Removes the listener from the caller's signal, which may be long-lived. */
  removeAbortListener?: () => void;
}

/**
 * A FIFO queue of records that are waiting for buffer memory. It prevents starvation and preserves record
 * order.
 */
export class WaitQueue {
  readonly #clock: Clock;
  /**
   * Appends a record to a batch. Returns undefined if no memory is available, and throws to reject the
   * record.
   */
  readonly #append: (topic: ProducerTopic, record: SerializedRecord) => ProducerBatch | undefined;
  readonly #entries = new Fifo<WaitingRecord>();
  #timer: Timer | undefined;

  constructor(
    clock: Clock,
    append: (topic: ProducerTopic, record: SerializedRecord) => ProducerBatch | undefined,
  ) {
    this.#clock = clock;
    this.#append = append;
  }

  get length(): number {
    return this.#entries.length;
  }

  [Symbol.iterator](): Iterator<WaitingRecord> {
    return this.#entries.toArray().values();
  }

  add(entry: WaitingRecord): void {
    this.#entries.push(entry);
    this.#setTimeoutTimer();
  }

  /** Appends queued records while memory is available. */
  advance(): void {
    while (this.#entries.length > 0) {
      const entry = this.#entries.first()!;
      if (!entry.finished) {
        let batch: ProducerBatch | undefined;
        try {
          batch = this.#append(entry.topic, entry.record);
        } catch (error) {
          rejectRecord(entry, error as KafkaError);
        }
        if (batch === undefined && !entry.finished) break;
        if (batch !== undefined) markAppended(entry, batch);
      }
      this.#entries.shift();
    }
  }

  /** Rejects all queued records. */
  clear(error: KafkaError): void {
    const remaining = this.#entries.drain();
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const entry of remaining) rejectRecord(entry, error);
  }

  /**
   * Sets the timeout timer. Deadlines increase along the queue, so one timer for the first record is enough.
   */
  #setTimeoutTimer(): void {
    const first = this.#entries.first();
    if (this.#timer !== undefined || first === undefined) return;
    this.#timer = this.#clock.setTimer(first.deadline - this.#clock.monotonic(), () => {
      this.#timer = undefined;
      const now = this.#clock.monotonic();
      while ((this.#entries.first()?.deadline ?? Infinity) <= now) {
        const entry = this.#entries.shift()!;
        rejectRecord(entry, bufferFullError(entry.topic.name));
      }
      this.#setTimeoutTimer();
    });
  }
}

/** Rejects the record when `signal` is aborted. */
export function rejectOnAbort(entry: WaitingRecord, signal: AbortSignal): void {
  const onAbort = (): void => rejectRecord(entry, abortedError(signal, 'send'));
  signal.addEventListener('abort', onAbort, { once: true });
  entry.removeAbortListener = () => signal.removeEventListener('abort', onAbort);
}

function markAppended(entry: WaitingRecord, batch: ProducerBatch): void {
  entry.finished = true;
  entry.removeAbortListener?.();
  entry.onAppended(batch);
  for (const watcher of entry.watchers) batch.whenSettled(watcher);
}

export function rejectRecord(entry: WaitingRecord, error: KafkaError): void {
  if (entry.finished) return;
  entry.finished = true;
  entry.removeAbortListener?.();
  entry.onRejected(error);
  for (const watcher of entry.watchers) watcher(error);
}

function bufferFullError(topic: string): KafkaError {
  return clientError('BUFFER_FULL', 'no buffer memory became available within maxBlock', {
    topic,
    retriable: true,
    hint:
      'Records are produced faster than the brokers accept them. Await `send()`, use `sendMany()` or ' +
      'raise bufferMemory.',
  });
}

/** A producer's state for one topic: the partition queues and the partition selection. */
export class ProducerTopic {
  readonly name: string;
  readonly queues: PartitionQueue[] = [];
  /** The partition count, or 0 until metadata arrives. */
  partitions = 0;
  /** The partitions that have a leader, in ascending order. */
  available: readonly number[] = [];
  readonly sticky: StickyPartitioner;
  /** Records that are waiting for the topic's metadata, for a serde, or behind such a record. */
  waiting: WaitingRecord[] = [];
  /** Whether a record was sent since the last idle check. */
  used = true;
  /** Whether the topic has been unused for so long that its metadata must be loaded again. */
  idle = false;
  #id: Uint8Array | undefined;
  #allPartitions: readonly number[] = [];
  /** The partitions whose leaders are in the producer's rack (KIP-1123), in ascending order. */
  #preferred: readonly number[] = [];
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
    if (isTopicRecreated(this.#id, info.id))
      for (const queue of this.queues) {
        queue.leaderEpoch = -1;
        queue.resetBrokerState();
      }
    this.#id = info.id;
    while (this.queues.length < count) this.queues.push(new PartitionQueue(this.name, this.queues.length));
    if (count !== this.partitions) {
      this.partitions = count;
      // A recreated topic can have fewer partitions.
      if (this.sticky.partition >= count) this.sticky.reset();
      this.#allPartitions = info.partitions.map((_, partition) => partition);
    }
    this.available = info.partitions.filter(({ leader }) => leader >= 0).map(({ partition }) => partition);
    for (const { partition, leader, leaderEpoch } of info.partitions) {
      const queue = this.queues[partition]!;
      // Ignore metadata that is older than the leader reported in a Produce response (KIP-951).
      if (leaderEpoch >= 0 && leaderEpoch < queue.leaderEpoch) continue;
      if (leader !== queue.leader || leaderEpoch !== queue.leaderEpoch) changed(queue, leader, leaderEpoch);
    }
  }

  /** Limits the choices that ignore the key to these leaders, if there are any. Call it after `update`. */
  preferLeaders(isPreferred: (leader: number) => boolean): void {
    this.#preferred = this.available.filter((partition) => isPreferred(this.queues[partition]!.leader));
    if (!this.#candidates.includes(this.sticky.partition)) this.sticky.reset();
  }

  get #candidates(): readonly number[] {
    if (this.#preferred.length > 0) return this.#preferred;
    return this.available.length > 0 ? this.available : this.#allPartitions;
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
      const candidates = this.#candidates;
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
    return sticky.choose(this.#candidates, (partition) => this.queues[partition]!.waiting.length);
  }

  /**
   * Moves the sticky partitioner to the next available partition that has no pending batches, if there is
   * one. Called when the sticky partition's batch was sent before it filled up. Staying would not improve
   * batching, and a slow producer would send hours of records to one partition and thus one consumer.
   */
  rotateSticky(): void {
    const { sticky, queues } = this;
    const candidates = this.#candidates;
    const next = candidates.indexOf(sticky.partition) + 1;
    for (let step = 0; step < candidates.length; step++) {
      const queue = queues[candidates[(next + step) % candidates.length]!]!;
      if (queue.partition === sticky.partition) return;
      if (queue.idle && queue.leader >= 0) return sticky.moveTo(queue.partition);
    }
  }
}
