// The producer. It wires its components together and manages the states open, closing and closed.
//
//   send ──serialize──> RecordAccumulator ──> PartitionQueue ──> Sender ──> ClusterTransport ──> Cluster
//               │ no memory or no metadata    ^
//               └──> WaitQueue ───────────────┘
//
// Invariants:
// - When nothing has to wait, `send()` allocates one promise and no other object.
// - Every promise settles, at the latest on `close()`.

import { waitAtMost, type CloseOptions } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { notReached, waitFor } from '../cluster/patience.ts';
import { aborted, type KafkaError } from '../errors/kafka-error.ts';
import { sendChannel } from '../diagnostics/channels.ts';
import type { StoredRecord } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import type { PartitionInfo } from '../cluster/cluster.ts';
import { Accumulator, type RecordInBytes } from './accumulator.ts';
import { allSettled } from './all-settled.ts';
import { BatchMemory } from './batch/batch-memory.ts';
import type { ProducerBatch } from './batch/producer-batch.ts';
import { RecordGroup, type SentMany } from './batch/record-group.ts';
import { IdempotentIdentity } from './identity/idempotent-identity.ts';
import { noIdentity } from './identity/no-identity.ts';
import { orAborted, withObstacle } from './or-aborted.ts';
import type { ProducerIdentity } from './producer-identity.ts';
import type { Producer, Sendable, SendOptions } from './producer-api.ts';
import { type ProducerOptions, type ProducerSettings, producerSettings } from './producer-options.ts';
import type { ProducerStatus } from './producer-status.ts';
import type { ProducerTopic } from './producer-topic.ts';
import { ProducerTopics } from './producer-topics.ts';
import {
  type AnyRecord,
  headersOf,
  keyBytes,
  nameOf,
  partitionOf,
  timestampOf,
  valueBytes,
} from './record-bytes.ts';
import { closedError, misused, noPartition, sentTooLate, topicError } from './refused-records.ts';
import { type RecordSink, sendAll } from './send-many.ts';
import { ClusterTransport } from './sender/cluster-transport.ts';
import { Sender } from './sender/sender.ts';
import { endWith, refuse, type Waiting, WaitingLine } from './waiting-line.ts';
import { UnacknowledgedCount, UnacknowledgedRecords } from './unacknowledged-records.ts';
import { TurnTime } from './turn-time.ts';
import { recordStream } from './writable-records.ts';

export type { Producer, Sendable, SendOptions } from './producer-api.ts';

/**
 * Creates a producer. `identity` overrides the one that the options imply, for a transactional producer.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function createProducer(
  cluster: Cluster,
  options: ProducerOptions = {},
  identity?: ProducerIdentity,
): BatchingProducer {
  const settings = producerSettings(options, cluster);
  return new BatchingProducer(
    cluster,
    settings,
    identity ?? (settings.idempotent ? new IdempotentIdentity(cluster) : noIdentity()),
  );
}

export class BatchingProducer implements Producer, RecordSink {
  readonly #cluster: Cluster;
  readonly #settings: ProducerSettings;
  readonly #identity: ProducerIdentity;
  readonly #memory: BatchMemory;
  readonly #sender: Sender;
  readonly #topics: ProducerTopics;
  readonly #accumulator: Accumulator;
  readonly #line: WaitingLine;
  readonly #time: TurnTime;
  readonly #record: RecordInBytes = {
    key: undefined,
    value: undefined,
    keyBytes: null,
    valueBytes: null,
    headers: undefined,
    timestamp: 0,
    partition: -1,
  };
  #lastTopic: ProducerTopic | undefined;
  #closing: Promise<void> | undefined;
  #stopped = false;
  readonly #onClusterClosed = (): void => this.#stop('the client was closed');

  constructor(cluster: Cluster, settings: ProducerSettings, identity: ProducerIdentity) {
    this.#cluster = cluster;
    this.#settings = settings;
    this.#identity = identity;
    this.#time = new TurnTime(cluster.clock);
    this.#memory = new BatchMemory(settings.bufferMemory, settings.batchSize);
    const transport = new ClusterTransport(cluster, settings, identity);
    this.#sender = new Sender({
      clock: cluster.clock,
      random: cluster.random,
      settings,
      identity,
      transport,
      memory: this.#memory,
      events: {
        released: () => this.#line.advance(),
        memoryShort: () => this.#line.length > 0,
        stale: (reason) => this.#topics.refresh(reason),
        leaderMoved: (queue, leader, epoch) => this.#sender.leaderChanged(queue, leader, epoch),
      },
    });
    transport.answered = (broker, sendings, outcomes) => this.#sender.answered(broker, sendings, outcomes);
    this.#topics = new ProducerTopics(cluster, {
      leaderChanged: (queue, leader, epoch) => this.#sender.leaderChanged(queue, leader, epoch),
      leaderless: () => this.#sender.leaderless,
    });
    this.#accumulator = new Accumulator(cluster.clock, settings, this.#memory, this.#sender);
    this.#line = new WaitingLine(cluster.clock, (topic, record) => this.#accumulator.append(topic, record));
    if (cluster.closed.aborted) this.#onClusterClosed();
    else cluster.closed.addEventListener('abort', this.#onClusterClosed, { once: true });
  }

  send<T extends AnyTopic | string>(
    topic: T,
    record: Sendable<T>,
    options?: SendOptions,
  ): Promise<StoredRecord> {
    try {
      const to = this.#prepare(topic, record);
      const signal = options?.signal;
      if (signal !== undefined) {
        if (signal.aborted) throw aborted(signal, 'send');
        return orAborted(this.#sendTraced(to, signal), signal, 'send').catch(this.#explain);
      }
      return sendChannel.hasSubscribers ? this.#sendTraced(to) : this.#sendPrepared(to);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async sendMany<T extends AnyTopic | string>(
    topic: T,
    records: Iterable<Sendable<T>> | AsyncIterable<Sendable<T>>,
    options: SendOptions = {},
  ): Promise<SentMany> {
    if (topic === undefined || topic === null) throw misused(topic, records);
    const group = new RecordGroup(nameOf(topic));
    const all = records as Iterable<AnyRecord>;
    await sendAll(this, topic, all, group, this.#cluster.clock, options.signal).catch(this.#explain);
    return group.result();
  }

  writable<T extends AnyTopic | string>(topic: T): WritableStream<Sendable<T>> {
    return recordStream(this, topic, new RecordGroup(nameOf(topic)), () => this.#sender.planPump());
  }

  /**
   * Appends a record for `sendMany()` and `writable()`. Returns undefined if it was appended immediately,
   * else a promise that resolves once it is.
   *
   * @throws KafkaError as `send()` does, synchronously or through the promise
   */
  offer(topic: AnyTopic | string, record: AnyRecord, group: RecordGroup): Promise<void> | undefined {
    const to = this.#prepare(topic, record);
    const { keyBytes: key, valueBytes: value } = this.#record;
    const size = (key?.length ?? 0) + (value?.length ?? 0);
    if (sendChannel.hasSubscribers) return this.#offerTraced(to, group, size);
    if (this.#mayAppend(to)) {
      const batch = this.#accumulator.append(to, this.#record);
      if (batch !== undefined) {
        group.outstanding++;
        group.bytes += size;
        batch.addToGroup(group);
        return undefined;
      }
    }
    return new Promise((resolve, reject) => {
      const taken = (batch: ProducerBatch): void => {
        group.outstanding++;
        group.bytes += size;
        batch.addToGroup(group);
        resolve();
      };
      this.#wait(to, taken, reject);
    });
  }

  async flush(options: SendOptions = {}): Promise<void> {
    await orAborted(this.#allSettled(), options.signal, 'flush').catch(this.#explain);
  }

  async partitionsFor(
    topic: AnyTopic | string,
    options: SendOptions = {},
  ): Promise<readonly PartitionInfo[]> {
    const name = nameOf(topic);
    const found = await this.#cluster.topics([name], {
      signal: options.signal,
      timeout: this.#settings.maxBlock,
      autoCreate: this.#settings.autoCreateTopics,
    });
    return found.get(name)?.partitions ?? [];
  }

  /** Fails all queued records and all batches that were never sent, for a transaction abort. */
  abortUnsent(error: KafkaError): void {
    this.#line.clear(error);
    for (const entry of this.#topics.waiting()) refuse(entry, error);
    this.#sender.abortUnsent(error);
  }

  get status(): ProducerStatus {
    const { counters, inFlight } = this.#sender;
    return {
      state: this.#stopped ? 'closed' : this.#closing !== undefined ? 'closing' : 'open',
      bufferedBytes: this.#memory.used,
      bufferMemory: this.#settings.bufferMemory,
      waitingRecords: this.#line.length,
      requestsInFlight: inFlight,
      ...counters,
    };
  }

  close({ timeout }: CloseOptions = {}): Promise<void> {
    // Only the first caller gets the error.
    if (this.#closing !== undefined) return this.#closing.catch(() => {});
    const { closeTimeout = timeout ?? this.#cluster.closeTimeout } = this.#settings;
    return (this.#closing = this.#close(Math.min(closeTimeout, timeout ?? Infinity)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Serializes a record into `#record` and returns its topic.
   *
   * @throws KafkaError
   */
  #prepare(topic: AnyTopic | string, record: AnyRecord): ProducerTopic {
    const refusal = this.#stopped || this.#closing !== undefined ? sentTooLate() : this.#identity.refusal();
    if (refusal !== undefined) throw refusal;
    if (topic === undefined || topic === null || typeof record !== 'object' || record === null)
      throw misused(topic, record);
    const into = this.#record;
    into.key = record.key;
    into.value = record.value;
    into.keyBytes = keyBytes(topic, record);
    into.valueBytes = valueBytes(topic, record);
    into.headers = headersOf(topic, record.headers);
    into.timestamp = timestampOf(topic, record.timestamp, this.#time.now());
    into.partition = partitionOf(topic, record.partition);
    const name = nameOf(topic);
    let to = this.#lastTopic;
    if (to === undefined || to.name !== name) {
      to = this.#topics.get(name);
      this.#lastTopic = to;
    }
    // The topic may have been evicted while it was idle.
    if (!to.used) to = this.#lastTopic = this.#topics.again(to);
    return to;
  }

  #mayAppend(topic: ProducerTopic): boolean {
    return (
      topic.partitions > 0 &&
      this.#record.partition < topic.partitions &&
      topic.waiting.length === 0 &&
      this.#line.length === 0
    );
  }

  #sendPrepared(topic: ProducerTopic, signal?: AbortSignal): Promise<StoredRecord> {
    if (this.#mayAppend(topic)) {
      const batch = this.#accumulator.append(topic, this.#record);
      if (batch !== undefined) return batch.chainSender(this.#record.timestamp);
    }
    const { timestamp } = this.#record;
    return new Promise((resolve, reject) => {
      this.#wait(topic, (batch) => batch.addSender(timestamp, resolve, reject), reject, signal);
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
    // With tracing enabled, backpressure waits for all outstanding records of the group.
    return this.#line.length === 0 && topic.waiting.length === 0 ? undefined : group.settled();
  }

  readonly #explain = (error: unknown): never => {
    throw withObstacle(error, this.#cluster.unreachable);
  };

  /** Queues the prepared record until metadata or memory is available. */
  #wait(
    topic: ProducerTopic,
    taken: (batch: ProducerBatch) => void,
    refused: (error: KafkaError) => void,
    signal?: AbortSignal,
  ): void {
    const entry: Waiting = {
      topic,
      record: { ...this.#record },
      deadline: this.#cluster.clock.monotonic() + this.#settings.maxBlock,
      taken,
      refused,
      watchers: [],
      over: false,
    };
    if (signal !== undefined) endWith(entry, signal);
    if (topic.partitions === 0 || topic.waiting.length > 0 || entry.record.partition >= topic.partitions) {
      topic.waiting.push(entry);
      if (topic.waiting.length === 1) void this.#load(topic);
      return;
    }
    this.#line.add(entry);
    this.#sender.planPump();
  }

  /** Loads the topic's metadata and releases its waiting records. */
  async #load(topic: ProducerTopic): Promise<void> {
    try {
      if (topic.partitions > 0) await this.#refresh(topic.name);
      await this.#topics.load(topic, this.#settings.maxBlock, this.#settings.autoCreateTopics);
    } catch (error) {
      for (const entry of topic.waiting.splice(0)) refuse(entry, topicError(topic.name, error));
      return;
    }
    for (const entry of topic.waiting.splice(0)) {
      if (entry.record.partition >= topic.partitions)
        refuse(entry, noPartition(topic.name, topic.partitions, entry.record.partition));
      else this.#line.add(entry);
    }
    this.#line.advance();
    this.#sender.planPump();
  }

  /** Refreshes metadata because a record names a partition beyond the known count. */
  async #refresh(topic: string): Promise<void> {
    const { clock, closed } = this.#cluster;
    const { maxBlock } = this.#settings;
    await waitFor(this.#cluster.refreshMetadata(`a record names an unknown partition of ${topic}`), {
      clock,
      deadline: clock.monotonic() + maxBlock,
      late: () => notReached(maxBlock, this.#cluster.unreachable, topic),
      signal: undefined,
      closed,
      what: 'Metadata',
    });
  }

  #allSettled(): Promise<void> {
    return allSettled(this.#sender, [...this.#line, ...this.#topics.waiting()]);
  }

  async #close(timeout: number): Promise<void> {
    if (this.#stopped) return;
    await waitAtMost(this.#cluster.clock, timeout, this.#allSettled());
    const left = this.#unacknowledged();
    this.#stop('the producer was closed before the record was acknowledged');
    if (left.length > 0) throw new UnacknowledgedRecords(left, timeout, this.#cluster.unreachable);
  }

  #unacknowledged(): UnacknowledgedCount['topics'] {
    const count = new UnacknowledgedCount();
    for (const batch of this.#sender.pending())
      if (!batch.settled) count.add(batch.topic, batch.count, batch.perhapsStored);
    for (const { over, topic } of [...this.#line, ...this.#topics.waiting()])
      if (!over) count.add(topic.name, 1, false);
    return count.topics;
  }

  #stop(why: string): void {
    if (this.#stopped) return;
    const error = closedError(`${why}; it was not stored`);
    this.#stopped = true;
    this.#cluster.closed.removeEventListener('abort', this.#onClusterClosed);
    this.#line.clear(error);
    for (const entry of this.#topics.waiting()) refuse(entry, error);
    this.#topics.close();
    this.#sender.stop(why);
  }
}
