// The share consumer (KIP-932). Several members can process the same partition, and each record is
// acknowledged individually.
//
//   ShareMembership ──assignment──> ShareFetcher
//                                        │
//                                        v
//   ShareBrokerSession (one per leader) ──fetched──> HeldRecords ──> for await / batches()
//        ^                                                                 │
//        └──────────────────── accept, release, reject, renew ─────────────┘
//
// Invariants:
// - Heartbeats are sent even while the application is not reading records.
// - Fetching stops while the consumer holds `maxRecords` records that are acquired but not acknowledged.
// - The consumer renews the locks of the records that a loop is processing. See held-records.ts.
// - Every acknowledgement is sent with the next fetch, or on its own after `acknowledgeLinger` ms. Its result
//   is always reported.
// - While a serde loads what a record needs, the consumer acquires no records and renews the locks of the
//   undelivered ones. Otherwise a long outage would use up their delivery attempts.
// - If a topic id cannot be resolved, for example because the topic is new or was recreated, the lookup is
//   retried. The partition is never dropped. Only the latest assignment is used.

import { uuidToString } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';
import { type CloseOptions, waitAtMost } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { loadSerde } from '../cluster/load-serde.ts';
import { asKafkaError } from '../consumer/group/group-requests.ts';
import { DeserializationError } from '../consumer/record-source.ts';
import { missingTopicError, Subscription } from '../consumer/subscription.ts';
import { processChannel, type ProcessContext } from '../diagnostics/channels.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import { type Serde, SerdeNotReadyError } from '../serde/serde.ts';
import type { AnyTopic } from '../topic.ts';
import { type HeldRecord, HeldRecords } from './held-records.ts';
import { type NamedPartition, ShareFetcher } from './share-fetcher.ts';
import { ShareMembership } from './share-membership.ts';
import {
  type AcknowledgeResult,
  resolveShareConfig,
  type ShareConsumerConfig,
  type ShareConsumerOptions,
  type ShareRecordsOf,
} from './share-options.ts';
import { type Acknowledge, AcquiredRecord } from './share-record.ts';
import type { SharePartition } from './share-session.ts';

/** Retry interval while a topic is unknown. */
const RETRY_INTERVAL_MS = 2_000;

export type ShareConsumerStatus =
  | { readonly state: 'idle' | 'joining' | 'running' | 'closed' }
  /** The consumer is retrying or waiting for the application. `reason` describes the cause. */
  | { readonly state: 'stalled'; readonly reason: string; readonly error: KafkaError }
  | { readonly state: 'failed'; readonly error: KafkaError };

export interface ShareConsumer<T extends AnyTopic | string = AnyTopic | string>
  extends AsyncIterable<ShareRecordsOf<T>>, AsyncDisposable {
  readonly status: ShareConsumerStatus;
  readonly memberId: string;
  /** The partitions assigned to this member. The same partitions can also be assigned to other members. */
  readonly assignment: readonly TopicPartition[];
  /**
   * Iterates over arrays of up to `maxRecords` records, waiting while none are available. With implicit
   * acknowledgement, the records of an array are accepted when the next array is requested.
   */
  batches(): AsyncIterableIterator<readonly ShareRecordsOf<T>[], undefined>;
  /**
   * Sends all pending acknowledgements now and resolves with their results. Even with implicit
   * acknowledgement, this call does not accept the current record. Call `accept()` on the record first to
   * include it.
   */
  commit(): Promise<readonly AcknowledgeResult[]>;
  /**
   * Sends pending acknowledgements, releases unacknowledged records and leaves the group, within `timeout`
   * ms.
   */
  close(options?: CloseOptions): Promise<void>;
}

/**
 * Fraction of the close timeout that may be spent sending the final acknowledgements. The rest is reserved
 * for leaving the group.
 */
const ACKNOWLEDGE_TIMEOUT_FRACTION = 3 / 4;

/**
 * Creates a share consumer. It joins the group on the first read.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function createShareConsumer<T extends AnyTopic | string>(
  cluster: Cluster,
  options: ShareConsumerOptions<T>,
): ShareConsumer<T> {
  return new ShareGroupConsumer(cluster, options, resolveShareConfig(options)) as unknown as ShareConsumer<T>;
}

interface AssignmentResolverEvents {
  /** Called with the assigned partitions whose topic names are known. */
  onResolved(partitions: readonly NamedPartition[]): void;
  failed(error: KafkaError): void;
}

/** Resolves the topic ids of a share group assignment to names, retrying until all are known. */
class AssignmentResolver {
  readonly #cluster: Cluster;
  readonly #topics: readonly string[];
  readonly #events: AssignmentResolverEvents;
  #lookupCount = 0;
  #closed = false;
  #timer: Timer | undefined;
  /** The missing-topic error or the last lookup error, if any. */
  lastError: KafkaError | undefined;

  constructor(cluster: Cluster, topics: readonly string[], events: AssignmentResolverEvents) {
    this.#cluster = cluster;
    this.#topics = topics;
    this.#events = events;
  }

  assigned(partitions: readonly SharePartition[]): void {
    // Heartbeats continue while the consumer sends its last acknowledgements.
    if (!this.#closed) void this.#resolve(partitions);
  }

  close(): void {
    this.#closed = true;
    this.#lookupCount++;
    this.#timer?.cancel();
  }

  async #resolve(partitions: readonly SharePartition[]): Promise<void> {
    const lookupId = ++this.#lookupCount;
    this.#timer?.cancel();
    let complete = false;
    try {
      // A new assignment often means that a topic was created or deleted, so the cache may be stale.
      if (lookupId > 1) await this.#cluster.refreshMetadata();
      const known = await this.#cluster.topics(this.#topics, { allowMissing: true });
      if (lookupId !== this.#lookupCount) return;
      const names = new Map([...known.values()].map(({ id, name }) => [uuidToString(id), name]));
      const named = partitions.flatMap((partition) => {
        const topic = names.get(uuidToString(partition.topicId));
        return topic === undefined ? [] : [{ topic, partition }];
      });
      const missing = this.#topics.find((topic) => !known.has(topic));
      this.lastError = missing === undefined ? undefined : missingTopicError(missing);
      complete = missing === undefined && named.length === partitions.length;
      this.#events.onResolved(named);
    } catch (error) {
      if (lookupId !== this.#lookupCount) return;
      this.lastError = asKafkaError(error);
      if (!this.lastError.retriable) return this.#events.failed(this.lastError);
    }
    if (!complete && lookupId === this.#lookupCount)
      this.#timer = this.#cluster.clock.setTimer(RETRY_INTERVAL_MS, () => void this.#resolve(partitions));
  }
}

/**
 * Deserializes an acquired record for the application.
 *
 * @throws DeserializationError or SerdeNotReadyError
 */
function deserializeHeld(
  held: HeldRecord,
  serdes: { readonly key: Serde<unknown>; readonly value: Serde<unknown> },
  acknowledge: Acknowledge,
): AcquiredRecord {
  const { topic, raw } = held;
  const { partition } = held.partition;
  const decode = (part: 'key' | 'value', serde: Serde<unknown>): unknown => {
    try {
      return serde.deserialize(raw[part], topic, part, raw.headers);
    } catch (cause) {
      if (cause instanceof SerdeNotReadyError) throw cause;
      throw new DeserializationError(part, serde.name, { topic, partition, ...raw }, cause);
    }
  };
  const key = decode('key', serdes.key);
  const value = decode('value', serdes.value);
  return new AcquiredRecord({ ...raw, topic, partition, key, value }, acknowledge);
}

/**
 * Publishes `moldau.process` spans for share records. A span lasts from delivery until the record is
 * acknowledged or the consumer closes.
 */
class RecordTracer {
  readonly #identity: { readonly clientId: string; readonly group: string };
  readonly #open = new Set<ProcessContext>();

  constructor(identity: { readonly clientId: string; readonly group: string }) {
    this.#identity = identity;
  }

  /** Starts a record's span. Returns a function that ends it. */
  begin({ topic, partition, offset, key, value, headers }: AcquiredRecord): () => void {
    const context = { ...this.#identity, topic, partition, offset, key, tombstone: value === null, headers };
    this.#open.add(context);
    processChannel.start.publish(context);
    processChannel.end.publish(context);
    return () => this.#end(context);
  }

  endAll(): void {
    for (const context of this.#open) this.#end(context);
  }

  #end(context: ProcessContext): void {
    if (!this.#open.delete(context)) return;
    processChannel.asyncStart.publish(context);
    processChannel.asyncEnd.publish(context);
  }
}

/** The result of a poll. Both arrays have one entry for each record. */
interface Polled {
  readonly records: AcquiredRecord[];
  readonly held: HeldRecord[];
}

class ShareGroupConsumer {
  #state: Exclude<ShareConsumerStatus, { readonly state: 'stalled' }> = { state: 'idle' };
  assignment: readonly TopicPartition[] = [];
  readonly #cluster: Cluster;
  readonly #config: ShareConsumerConfig;
  readonly #subscription: Subscription;
  readonly #held = new HeldRecords();
  readonly #membership: ShareMembership;
  readonly #resolver: AssignmentResolver;
  readonly #fetcher: ShareFetcher;
  readonly #tracer: RecordTracer;
  #waiters: (() => void)[] = [];
  /** The load that the next record waits for, with its last retried error. */
  #serdeLoad: { readonly cancel: AbortController; error?: KafkaError } | undefined;
  #closing: Promise<void> | undefined;
  readonly #signal: AbortSignal | undefined;

  constructor(cluster: Cluster, options: ShareConsumerOptions, config: ShareConsumerConfig) {
    this.#cluster = cluster;
    this.#config = config;
    this.#subscription = new Subscription(options.topics);
    this.#tracer = new RecordTracer({ clientId: cluster.clientId, group: config.group });
    this.#membership = new ShareMembership(cluster, config.group, this.#subscription.names, config.rack, {
      assigned: (partitions) => this.#resolver.assigned(partitions),
      failed: (error) => this.#fail(error),
    });
    this.#resolver = new AssignmentResolver(cluster, this.#subscription.names, {
      onResolved: (partitions) => this.#assigned(partitions),
      failed: (error) => this.#fail(error),
    });
    this.#fetcher = new ShareFetcher(
      cluster,
      config,
      this.#membership.memberId,
      this.#subscription.names,
      this.#held,
      {
        received: () => this.#wakeAll(),
        failed: (error) => this.#fail(error),
        acknowledged: (results) => options.onAcknowledged?.(results),
      },
    );
    this.#signal = options.signal;
    if (this.#signal?.aborted === true) this.#end();
    else this.#signal?.addEventListener('abort', this.#end, { once: true });
    cluster.closed.addEventListener('abort', this.#end, { once: true });
  }

  readonly #end = (): void => void this.close();

  get status(): ShareConsumerStatus {
    const { state } = this.#state;
    if (state !== 'joining' && state !== 'running') return this.#state;
    const error =
      this.#cluster.unreachable ??
      this.#membership.stallError ??
      this.#resolver.lastError ??
      this.#fetcher.stallError ??
      this.#serdeLoad?.error ??
      this.#overdueError();
    return error === undefined ? this.#state : { state: 'stalled', reason: error.message, error };
  }

  /** Describes a record that a loop is still processing although its lock could not be kept. */
  #overdueError(): KafkaError | undefined {
    const now = this.#cluster.clock.monotonic();
    const overdue = this.#held.overdue(now);
    if (overdue === undefined) return undefined;
    const elapsed = Math.round(now - overdue.deliveredAt);
    return clientError(
      'TIMED_OUT',
      `the record's lock expired while it was being processed for ${elapsed} ms`,
      {
        topic: overdue.topic,
        partition: overdue.partition.partition,
        offset: overdue.raw.offset,
        retriable: true,
        hint:
          'The record will be redelivered. The consumer renews a lock for `maxProcessingTime`, if the group ' +
          'allows renewals and the broker is Kafka 4.2 or later.',
      },
    );
  }

  get memberId(): string {
    return this.#membership.memberId;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<AcquiredRecord, undefined> {
    return this.#iterate((record) => record, 1);
  }

  batches(): AsyncIterableIterator<readonly AcquiredRecord[], undefined> {
    return this.#iterate((_, records) => records, this.#config.maxRecords);
  }

  commit(): Promise<readonly AcknowledgeResult[]> {
    return this.#fetcher.commit();
  }

  close({ timeout = this.#cluster.closeTimeout }: CloseOptions = {}): Promise<void> {
    return (this.#closing ??= this.#close(timeout));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(timeout: number): Promise<void> {
    const { clock } = this.#cluster;
    const startedAt = clock.monotonic();
    const within = (fraction: number, work: Promise<unknown>): Promise<void> =>
      waitAtMost(clock, startedAt + timeout * fraction - clock.monotonic(), work);
    const started = this.#state.state !== 'idle';
    if (this.#state.state !== 'failed') this.#state = { state: 'closed' };
    this.#wakeAll();
    this.#resolver.close();
    this.#serdeLoad?.cancel.abort();
    this.#tracer.endAll();
    // Remove the listeners, because both signals can outlive this consumer.
    this.#signal?.removeEventListener('abort', this.#end);
    this.#cluster.closed.removeEventListener('abort', this.#end);
    await within(ACKNOWLEDGE_TIMEOUT_FRACTION, this.#fetcher.close());
    if (!started) return;
    await within(1, this.#membership.leave());
    this.assignment = [];
  }

  #iterate<Item>(
    toItem: (first: AcquiredRecord, records: AcquiredRecord[]) => Item,
    max: number,
  ): AsyncIterableIterator<Item, undefined> {
    let delivered: readonly AcquiredRecord[] = [];
    let processing: readonly HeldRecord[] = [];
    const implicit = this.#config.acknowledge === 'implicit';
    const finishProcessing = (): void => {
      for (const held of processing) held.state = 'delivered';
      processing = [];
      delivered = [];
    };
    const next = async (): Promise<IteratorResult<Item, undefined>> => {
      if (implicit) for (const record of delivered) if (!record.acknowledged) record.accept();
      const [first] = processing;
      if (first !== undefined)
        this.#fetcher.window.finished(processing.length, first.deliveredAt, this.#cluster.clock.monotonic());
      finishProcessing();
      const { records, held } = await this.#poll(max);
      if (records.length === 0) return { done: true, value: undefined };
      // Another call of next() may have returned in the meantime.
      finishProcessing();
      delivered = records;
      processing = held;
      return { done: false, value: toItem(records[0]!, records) };
    };
    const end = async (): Promise<IteratorResult<Item, undefined>> => {
      // The application left the loop, so the current records might not have been processed. Release them for
      // redelivery.
      if (implicit) for (const record of delivered) if (!record.acknowledged) record.release();
      finishProcessing();
      return { done: true, value: undefined };
    };
    const iterator: AsyncIterableIterator<Item, undefined> = {
      next,
      return: end,
      [Symbol.asyncIterator]: () => iterator,
    };
    return iterator;
  }

  /**
   * Waits for records and returns up to `max`. Returns none once the consumer is closed.
   *
   * @throws KafkaError if the consumer has failed, or DESERIALIZATION_FAILED
   */
  async #poll(max: number): Promise<Polled> {
    this.#start();
    for (;;) {
      if (this.#state.state === 'failed') throw this.#state.error;
      if (this.#state.state === 'closed') return { records: [], held: [] };
      const now = this.#cluster.clock.monotonic();
      const polled = this.#tryPoll(max, now);
      if (polled.records.length > 0) {
        this.#fetcher.onPolled(now);
        return polled;
      }
      this.#fetcher.window.demand += max;
      const woken = new Promise<void>((resolve) => this.#waiters.push(resolve));
      this.#fetcher.sendRequests();
      await woken;
    }
  }

  #tryPoll(max: number, now: number): Polled {
    const polled: Polled = { records: [], held: [] };
    const { records } = polled;
    while (records.length < max && this.#serdeLoad === undefined) {
      const held = this.#held.poll(now);
      if (held === undefined) break;
      try {
        const serdes = this.#subscription.getSerdes(held.topic);
        let endTrace: (() => void) | undefined;
        const record = deserializeHeld(held, serdes, (_, acknowledgement) => {
          this.#fetcher.acknowledge(held, acknowledgement);
          if (acknowledgement !== 'renew') endTrace?.();
        });
        if (processChannel.hasSubscribers) endTrace = this.#tracer.begin(record);
        records.push(record);
        polled.held.push(held);
        this.#fetcher.window.delivered(record.deliveryCount);
      } catch (error) {
        if (error instanceof SerdeNotReadyError) {
          this.#held.unpoll();
          void this.#awaitSerde(error, held.topic);
          break;
        }
        // Release this record and the ones polled with it, so that other members can process them.
        this.#fetcher.acknowledge(held, 'release');
        for (const record of records) record.release();
        throw error;
      }
    }
    return polled;
  }

  async #awaitSerde(notReady: SerdeNotReadyError, topic: string): Promise<void> {
    const cancel = new AbortController();
    this.#serdeLoad = { cancel };
    const load = this.#serdeLoad;
    this.#fetcher.setPaused(true);
    const failure = await loadSerde(this.#cluster, notReady, {
      topic,
      signal: cancel.signal,
      onRetry: (error) => (load.error = error),
    });
    if (cancel.signal.aborted) return;
    this.#serdeLoad = undefined;
    if (failure !== undefined) return this.#fail(failure);
    this.#fetcher.setPaused(false);
    this.#wakeAll();
  }

  #start(): void {
    if (this.#state.state !== 'idle') return;
    this.#state = { state: 'joining' };
    this.#membership.start();
  }

  #assigned(partitions: readonly NamedPartition[]): void {
    if (this.#closing !== undefined) return;
    if (this.#state.state === 'joining') this.#state = { state: 'running' };
    this.assignment = partitions.map(({ topic, partition }) => ({ topic, partition: partition.partition }));
    this.#fetcher.assign(partitions);
  }

  #fail(error: KafkaError): void {
    if (this.#state.state === 'closed' || this.#state.state === 'failed') return;
    this.#state = { state: 'failed', error };
    this.#wakeAll();
    void this.close();
  }

  #wakeAll(): void {
    const waiting = this.#waiters;
    this.#waiters = [];
    this.#fetcher.window.demand = 0;
    for (const wake of waiting) wake();
  }
}
