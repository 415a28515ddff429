// The producer. It wires its components together and manages the states open, closing and closed.
//
//   send ──serialize──> RecordAccumulator ──> PartitionQueue ──> Sender ──> ClusterTransport ──> Cluster
//               │ no memory, metadata or serde ^
//               └──> WaitQueue ────────────────┘
//
// Invariants:
// - When nothing has to wait, `send()` allocates one promise and no other object.
// - Every promise settles, at the latest on `close()`.

import { CLOSE_RULES, type CloseOptions, waitAtMost } from '../cluster/close-options.ts';
import type { Cluster, PartitionInfo } from '../cluster/cluster.ts';
import { unreachableError, waitFor } from '../cluster/wait.ts';
import { sendChannel } from '../diagnostics/channels.ts';
import { checkOptions } from '../errors/check-options.ts';
import { abortedError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { withAbort } from '../errors/with-abort.ts';
import type { StoredRecord } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import { BufferPool } from './batch/buffer-pool.ts';
import type { ProducerBatch } from './batch/producer-batch.ts';
import { RecordGroup, type SendManyResult } from './batch/record-group.ts';
import { CachedClock } from './cached-clock.ts';
import { awaitFlush } from './flush.ts';
import {
  type Producer,
  type ProducerStall,
  type ProducerStatus,
  SEND_RULES,
  type Sendable,
  type SendOptions,
  UnacknowledgedCount,
  UnacknowledgedRecords,
} from './producer-api.ts';
import { IdempotentIdentity, noIdentity, type ProducerIdentity } from './producer-identity.ts';
import { ProducerMetadata } from './producer-metadata.ts';
import { type ProducerConfig, type ProducerOptions, resolveProducerConfig } from './producer-options.ts';
import {
  type ProducerTopic,
  RecordAccumulator,
  rejectOnAbort,
  rejectRecord,
  type SerializedRecord,
  type WaitingRecord,
  WaitQueue,
} from './record-accumulator.ts';
import {
  type AnyRecord,
  checkRecordFields,
  DeferredPart,
  resolvePartition,
  resolveTimestamp,
  serializeHeaders,
  serializeKey,
  serializeValue,
  topicName,
} from './record-serialization.ts';
import { awaitSerde, releaseSerialized } from './deferred-records.ts';
import { resolveSchedule, resolveScheduleId, type ScheduleRequest } from './scheduled-records.ts';
import { type RecordSink, recordStream, sendAll, withConnectionError } from './send-many.ts';
import { ClusterTransport } from './sender/cluster-transport.ts';
import { Sender } from './sender/sender.ts';

export type { Producer, Sendable, SendOptions } from './producer-api.ts';

/**
 * Creates a producer. A transactional producer passes its own `identity`. Otherwise the identity follows from
 * the `idempotent` option.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function createProducer(
  cluster: Cluster,
  options: ProducerOptions = {},
  identity?: ProducerIdentity,
): BatchingProducer {
  const config = resolveProducerConfig(options, cluster);
  return new BatchingProducer(
    cluster,
    config,
    identity ?? (config.idempotent ? new IdempotentIdentity(cluster) : noIdentity()),
  );
}

export class BatchingProducer implements Producer, RecordSink {
  readonly #cluster: Cluster;
  readonly #config: ProducerConfig;
  readonly #identity: ProducerIdentity;
  readonly #pool: BufferPool;
  readonly #sender: Sender;
  readonly #metadata: ProducerMetadata;
  readonly #accumulator: RecordAccumulator;
  readonly #waitQueue: WaitQueue;
  readonly #time: CachedClock;
  readonly #record: SerializedRecord = {
    key: undefined,
    value: undefined,
    keyBytes: null,
    valueBytes: null,
    deferred: undefined,
    headers: undefined,
    timestamp: 0,
    partition: -1,
    schedule: undefined,
  };
  #lastTopic: ProducerTopic | undefined;
  #closing: Promise<void> | undefined;
  #stopped = false;
  /** Aborted when the producer stops. */
  readonly #stopping = new AbortController();
  readonly #onClusterClosed = (): void => this.#stop('the client was closed');

  constructor(cluster: Cluster, config: ProducerConfig, identity: ProducerIdentity) {
    this.#cluster = cluster;
    this.#config = config;
    this.#identity = identity;
    this.#time = new CachedClock(cluster.clock);
    this.#pool = new BufferPool(config.bufferMemory, config.batchSize);
    const transport = new ClusterTransport(cluster, config, identity);
    this.#sender = new Sender({
      clock: cluster.clock,
      random: cluster.random,
      config,
      identity,
      transport,
      pool: this.#pool,
      events: {
        released: () => this.#waitQueue.advance(),
        memoryShort: () => this.#waitQueue.length > 0,
        refreshMetadata: () => this.#metadata.refresh(),
        leaderMoved: (queue, leader, epoch) => this.#sender.leaderChanged(queue, leader, epoch),
      },
    });
    transport.onResponse = (broker, outgoing, outcomes) =>
      this.#sender.handleResponse(broker, outgoing, outcomes);
    this.#metadata = new ProducerMetadata(cluster, config.rack, {
      leaderChanged: (queue, leader, epoch) => this.#sender.leaderChanged(queue, leader, epoch),
      leaderless: () => this.#sender.leaderless,
    });
    this.#accumulator = new RecordAccumulator(cluster.clock, config, this.#pool, this.#sender);
    this.#waitQueue = new WaitQueue(cluster.clock, (topic, record) =>
      this.#accumulator.append(topic, record),
    );
    if (cluster.closed.aborted) this.#onClusterClosed();
    else cluster.closed.addEventListener('abort', this.#onClusterClosed, { once: true });
  }

  send<T extends AnyTopic | string>(
    topic: T,
    record: Sendable<T>,
    options?: SendOptions,
  ): Promise<StoredRecord> {
    try {
      if (options !== undefined) checkOptions('send()', options, SEND_RULES);
      const producerTopic = this.#prepare(topic, record);
      const signal = options?.signal;
      if (signal !== undefined) {
        if (signal.aborted) throw abortedError(signal, 'send');
        return withAbort(this.#sendTraced(producerTopic, signal), signal, 'send').catch(
          this.#addConnectionError,
        );
      }
      return sendChannel.hasSubscribers ? this.#sendTraced(producerTopic) : this.#sendPrepared(producerTopic);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async cancelSchedule(topic: AnyTopic | string, scheduleId: string, options?: SendOptions): Promise<void> {
    if (topic === undefined || topic === null) throw invalidSendError(topic, scheduleId);
    checkOptions('cancelSchedule()', options, SEND_RULES);
    const name = topicName(topic);
    const signal = options?.signal;
    if (signal?.aborted === true) throw abortedError(signal, 'cancelSchedule');
    const producerTopic = this.#prepare(name, { value: null });
    this.#setSchedule(name, { id: resolveScheduleId(name, scheduleId), due: undefined }, false);
    await withAbort(this.#sendPrepared(producerTopic, signal), signal, 'cancelSchedule');
  }

  async sendMany<T extends AnyTopic | string>(
    topic: T,
    records: Iterable<Sendable<T>> | AsyncIterable<Sendable<T>>,
    options: SendOptions = {},
  ): Promise<SendManyResult> {
    if (topic === undefined || topic === null) throw invalidSendError(topic, records);
    checkOptions('sendMany()', options, SEND_RULES);
    const group = new RecordGroup(topicName(topic));
    const all = records as Iterable<AnyRecord>;
    await sendAll(this, topic, all, group, this.#cluster.clock, options.signal).catch(
      this.#addConnectionError,
    );
    return group.result();
  }

  writable<T extends AnyTopic | string>(topic: T): WritableStream<Sendable<T>> {
    return recordStream(this, topic, new RecordGroup(topicName(topic)), () => this.#sender.scheduleDrain());
  }

  /**
   * Appends a record for `sendMany()` and `writable()`. Returns undefined if the record was appended
   * immediately, else a promise that resolves once it has been appended.
   *
   * @throws KafkaError as `send()` does, synchronously or through the promise
   */
  offer(topic: AnyTopic | string, record: AnyRecord, group: RecordGroup): Promise<void> | undefined {
    const producerTopic = this.#prepare(topic, record);
    const { keyBytes: key, valueBytes: value } = this.#record;
    const size = (key?.length ?? 0) + (value?.length ?? 0);
    if (sendChannel.hasSubscribers) return this.#offerTraced(producerTopic, group, size);
    if (this.#mayAppend(producerTopic)) {
      const batch = this.#accumulator.append(producerTopic, this.#record);
      if (batch !== undefined) {
        group.outstanding++;
        group.bytes += size;
        batch.addToGroup(group);
        return undefined;
      }
    }
    return new Promise((resolve, reject) => {
      const onAppended = (batch: ProducerBatch): void => {
        group.outstanding++;
        group.bytes += size;
        batch.addToGroup(group);
        resolve();
      };
      this.#wait(producerTopic, onAppended, reject);
    });
  }

  async flush(options: SendOptions = {}): Promise<void> {
    checkOptions('flush()', options, SEND_RULES);
    await withAbort(this.#awaitFlush(), options.signal, 'flush').catch(this.#addConnectionError);
  }

  async partitionsFor(
    topic: AnyTopic | string,
    options: SendOptions = {},
  ): Promise<readonly PartitionInfo[]> {
    checkOptions('partitionsFor()', options, SEND_RULES);
    const name = topicName(topic);
    const found = await this.#cluster.topics([name], {
      signal: options.signal,
      timeout: this.#config.maxBlock,
      autoCreate: this.#config.autoCreateTopics,
    });
    return found.get(name)?.partitions ?? [];
  }

  /**
   * Fails all records that are not yet in a batch, and all batches that have no sequence yet. Called when a
   * transaction is aborted.
   */
  abortUnsent(error: KafkaError): void {
    this.#waitQueue.clear(error);
    for (const entry of this.#metadata.waiting()) rejectRecord(entry, error);
    this.#sender.abortUnsent(error);
  }

  get status(): ProducerStatus {
    const { counters, inFlight } = this.#sender;
    const state = this.#stopped ? 'closed' : this.#closing !== undefined ? 'closing' : 'running';
    const stall = state === 'running' ? this.#findStall() : undefined;
    return {
      ...(stall === undefined ? { state } : { state: 'stalled', ...stall }),
      bufferedBytes: this.#pool.used,
      bufferMemory: this.#config.bufferMemory,
      waitingRecords: this.#waitQueue.length,
      requestsInFlight: inFlight,
      ...counters,
    };
  }

  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions('close()', options, CLOSE_RULES);
    const { timeout } = options;
    // Only the first caller gets the error.
    if (this.#closing !== undefined) return this.#closing.catch(() => {});
    const { closeTimeout = timeout ?? this.#cluster.closeTimeout } = this.#config;
    this.#closing = this.#close(Math.min(closeTimeout, timeout ?? Infinity));
    return this.#cluster.trackClose(this.#closing);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Serializes a record into `#record` and returns its topic.
   *
   * @throws KafkaError if the record is invalid or the producer does not accept records
   */
  #prepare(topic: AnyTopic | string, record: AnyRecord): ProducerTopic {
    const error =
      this.#stopped || this.#closing !== undefined ? sendAfterCloseError() : this.#identity.sendError();
    if (error !== undefined) throw error;
    if (topic === undefined || topic === null || typeof record !== 'object' || record === null)
      throw invalidSendError(topic, record);
    checkRecordFields(topic, record);
    const serialized = this.#record;
    serialized.key = record.key;
    serialized.value = record.value;
    serialized.deferred = undefined;
    const key = serializeKey(topic, record);
    const value = serializeValue(topic, record);
    serialized.keyBytes = key instanceof DeferredPart ? this.#defer('key', key) : key;
    serialized.valueBytes = value instanceof DeferredPart ? this.#defer('value', value) : value;
    serialized.headers = serializeHeaders(topic, record.headers);
    serialized.timestamp = resolveTimestamp(topic, record.timestamp, this.#time.now());
    serialized.partition = resolvePartition(topic, record.partition);
    const name = topicName(topic);
    const schedule = resolveSchedule(name, record, serialized.headers, this.#cluster.random);
    if (schedule === undefined) serialized.schedule = undefined;
    else this.#setSchedule(name, schedule, record.timestamp !== undefined);
    let producerTopic = this.#lastTopic;
    if (producerTopic === undefined || producerTopic.name !== name) {
      producerTopic = this.#metadata.get(name);
      this.#lastTopic = producerTopic;
    }
    // The topic may have been evicted while it was idle.
    if (!producerTopic.used) producerTopic = this.#lastTopic = this.#metadata.reactivate(producerTopic);
    return producerTopic;
  }

  #setSchedule(target: string, request: ScheduleRequest, hasTimestamp: boolean): void {
    this.#record.schedule = { ...request, hasTimestamp, topic: () => this.#metadata.scheduleTopic(target) };
  }

  #lacksScheduleTopic({ name }: ProducerTopic, { schedule }: SerializedRecord): boolean {
    return schedule !== undefined && !this.#metadata.hasScheduleTopic(name);
  }

  #findStall(): ProducerStall | undefined {
    const stall = this.#sender.stall ?? this.#metadata.stall;
    const { unreachable } = this.#cluster;
    if (stall === undefined || unreachable === undefined) return stall;
    return { reason: `no broker can be reached: ${unreachable.message}`, error: unreachable };
  }

  /** Marks a part of `#record` as deferred, and returns a placeholder for its bytes. */
  #defer(part: 'key' | 'value', deferred: DeferredPart): Uint8Array {
    (this.#record.deferred ??= {})[part] = deferred;
    this.#record[part] = deferred.value;
    return new Uint8Array(0);
  }

  #mayAppend(topic: ProducerTopic): boolean {
    return (
      this.#record.deferred === undefined &&
      topic.partitions > 0 &&
      !topic.idle &&
      this.#record.partition < topic.partitions &&
      topic.waiting.length === 0 &&
      this.#waitQueue.length === 0 &&
      !this.#lacksScheduleTopic(topic, this.#record)
    );
  }

  #sendPrepared(topic: ProducerTopic, signal?: AbortSignal): Promise<StoredRecord> {
    if (this.#mayAppend(topic)) {
      const batch = this.#accumulator.append(topic, this.#record);
      if (batch !== undefined) return batch.recordPromise(this.#record.timestamp);
    }
    const { timestamp } = this.#record;
    return new Promise((resolve, reject) => {
      this.#wait(topic, (batch) => batch.addCallbacks(timestamp, resolve, reject), reject, signal);
    });
  }

  #sendTraced(topic: ProducerTopic, signal?: AbortSignal): Promise<StoredRecord> {
    if (!sendChannel.hasSubscribers) return this.#sendPrepared(topic, signal);
    const { keyBytes: key, valueBytes: value, headers = [] } = this.#record;
    const context = {
      clientId: this.#cluster.clientId,
      topic: topic.name,
      key,
      bytes: (key?.length ?? 0) + (value?.length ?? 0),
      tombstone: value === null,
      headers: headers as { key: string; value: Uint8Array | null }[],
      transactionalId: this.#identity.transactionalId ?? undefined,
      partition: -1,
      offset: -1,
    };
    return sendChannel.tracePromise(async () => {
      // Pick up headers added by subscribers. Nothing was awaited, so `#record` still holds this record.
      this.#record.headers = context.headers.length === 0 ? undefined : context.headers;
      const stored = await this.#sendPrepared(topic, signal);
      context.partition = stored.partition;
      context.offset = stored.offset;
      return stored;
    }, context);
  }

  #offerTraced(topic: ProducerTopic, group: RecordGroup, size: number): Promise<void> | undefined {
    group.outstanding++;
    group.bytes += size;
    this.#sendTraced(topic).then(
      (stored) => group.stored(stored.partition, stored.offset, 1),
      (error: KafkaError) => group.failed(error, 1),
    );
    // With tracing enabled, there is no promise for the append alone. If any record is waiting for memory or
    // metadata, make the caller wait until all outstanding records of this `sendMany()` call or stream have
    // completed.
    return this.#waitQueue.length === 0 && topic.waiting.length === 0 ? undefined : group.settled();
  }

  readonly #addConnectionError = (error: unknown): never => {
    throw withConnectionError(error, this.#cluster.unreachable);
  };

  /** Queues the prepared record until its metadata, its serdes and memory are available. */
  #wait(
    topic: ProducerTopic,
    onAppended: (batch: ProducerBatch) => void,
    onRejected: (error: KafkaError) => void,
    signal?: AbortSignal,
  ): void {
    const now = this.#cluster.clock.monotonic();
    const entry: WaitingRecord = {
      topic,
      record: { ...this.#record },
      createdAt: now,
      deadline: now + this.#config.maxBlock,
      onAppended,
      onRejected,
      watchers: [],
      finished: false,
    };
    if (signal !== undefined) rejectOnAbort(entry, signal);
    const { partition, deferred } = entry.record;
    if (
      topic.partitions === 0 ||
      topic.idle ||
      topic.waiting.length > 0 ||
      partition >= topic.partitions ||
      deferred !== undefined ||
      this.#lacksScheduleTopic(topic, entry.record)
    ) {
      topic.waiting.push(entry);
      if (topic.waiting.length === 1) void this.#load(topic);
      return;
    }
    this.#waitQueue.add(entry);
    this.#sender.scheduleDrain();
  }

  /**
   * Loads the metadata and the serdes that the topic's waiting records need, and moves the records to the
   * wait queue in order. Rejects the records for which loading fails. Runs until no record of the topic
   * waits.
   */
  async #load(topic: ProducerTopic): Promise<void> {
    for (;;) {
      try {
        const { partitions } = topic;
        if (partitions > 0 && topic.waiting.some(({ record }) => record.partition >= partitions))
          await this.#refresh(topic.name);
        await this.#metadata.load(topic, this.#config.maxBlock, this.#config.autoCreateTopics);
      } catch (error) {
        for (const entry of topic.waiting.splice(0)) rejectRecord(entry, topicError(topic.name, error));
        return;
      }
      if (topic.waiting.some(({ record }) => this.#lacksScheduleTopic(topic, record))) {
        await this.#metadata.loadScheduleTopic(topic.name, this.#config.maxBlock).catch((error: unknown) => {
          for (const entry of topic.waiting)
            if (entry.record.schedule !== undefined) rejectRecord(entry, topicError(topic.name, error));
        });
      }
      for (const entry of releaseSerialized(topic)) {
        if (entry.record.partition >= topic.partitions)
          rejectRecord(entry, unknownPartitionError(topic.name, topic.partitions, entry.record.partition));
        else this.#waitQueue.add(entry);
      }
      // Decide now, because a custom partitioner could send a record and start another load.
      const blocked = topic.waiting[0];
      this.#waitQueue.advance();
      this.#sender.scheduleDrain();
      if (blocked === undefined) return;
      await awaitSerde(this.#cluster, blocked, this.#stopping.signal);
      if (this.#stopped) return;
    }
  }

  /** Refreshes metadata because a record names a partition beyond the known count. */
  async #refresh(topic: string): Promise<void> {
    const { clock, closed } = this.#cluster;
    const { maxBlock } = this.#config;
    await waitFor(this.#cluster.refreshMetadata(), {
      clock,
      deadline: clock.monotonic() + maxBlock,
      timeoutError: () => unreachableError(maxBlock, this.#cluster.unreachable, topic),
      signal: undefined,
      closed,
      operation: 'Metadata',
    });
  }

  #awaitFlush(): Promise<void> {
    return awaitFlush(this.#sender, [...this.#waitQueue, ...this.#metadata.waiting()]);
  }

  async #close(timeout: number): Promise<void> {
    if (this.#stopped) return;
    await waitAtMost(this.#cluster.clock, timeout, this.#awaitFlush());
    const unacknowledged = this.#unacknowledged();
    this.#stop('the producer was closed before the record was acknowledged');
    if (unacknowledged.length > 0)
      throw new UnacknowledgedRecords(unacknowledged, timeout, this.#cluster.unreachable);
  }

  #unacknowledged(): UnacknowledgedCount['topics'] {
    const count = new UnacknowledgedCount();
    for (const batch of this.#sender.pending())
      if (!batch.settled) count.add(batch.topic, batch.count, batch.possiblyStored);
    for (const { finished, topic } of [...this.#waitQueue, ...this.#metadata.waiting()])
      if (!finished) count.add(topic.name, 1, false);
    return count.topics;
  }

  #stop(reason: string): void {
    if (this.#stopped) return;
    const error = producerClosedError(`${reason}; the record was not stored`);
    this.#stopped = true;
    this.#stopping.abort();
    this.#cluster.closed.removeEventListener('abort', this.#onClusterClosed);
    this.#waitQueue.clear(error);
    for (const entry of this.#metadata.waiting()) rejectRecord(entry, error);
    this.#metadata.close();
    this.#sender.stop(reason);
  }
}

/**
 * Creates the error for a `send()` call without a topic or record argument. Only untyped callers can make
 * such a call.
 */
function invalidSendError(topic: unknown, record: unknown): KafkaError {
  if (topic === undefined || topic === null)
    return clientError('INVALID_ARGUMENT', `the topic is ${String(topic)}`, {
      hint: 'Pass a topic name or the result of `topic(...)`.',
    });
  if (typeof topic === 'object' && 'messages' in topic)
    return clientError('INVALID_ARGUMENT', 'send() takes the topic and one record as separate arguments', {
      hint: 'Replace `send({ topic, messages })` with `sendMany(topic, messages)`.',
    });
  return clientError('INVALID_ARGUMENT', `the record is ${record === null ? 'null' : typeof record}`, {
    hint: 'Pass an object such as `{ key, value }`.',
  });
}

function unknownPartitionError(topic: string, partitions: number, partition: number): KafkaError {
  return new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
    message: `the partition does not exist: the topic's partition count is ${partitions}`,
    errorCode: 3,
    topic,
    partition,
    hint: 'Partitions are numbered from 0. Add more with `moldau topics add-partitions`.',
  });
}

function topicError(topic: string, error: unknown): KafkaError {
  if (!(error instanceof KafkaError))
    return clientError('INVALID_STATE', String(error), { topic, cause: error });
  if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') return error;
  return new KafkaError(error.code, {
    message: 'the topic does not exist',
    errorCode: 3,
    topic,
    cause: error,
    hint:
      'Create it first. It was not created automatically, for example because ' +
      'auto.create.topics.enable is off.',
  });
}

function producerClosedError(reason: string): KafkaError {
  return clientError('CLOSED', reason, { fatal: true });
}

/** Creates the error for a `send()` after `close()`. That record is certainly not stored. */
function sendAfterCloseError(): KafkaError {
  return clientError('CLOSED', 'the record was not sent because the producer is closed', {
    fatal: true,
    hint: 'Stop sending before you close the producer or its client.',
  });
}
