// The share consumer (KIP-932). Several members can process the same partition, and each record is
// acknowledged individually.
//
//   ShareMembership ──assignment──> ShareFetcher
//                                        │
//                                        v
//   ShareBrokerSession (one per leader) ──fetched──> HeldRecords ──> for await, batches(), run()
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

import { CLOSE_RULES, type CloseOptions, waitAtMost } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { loadSerde } from '../cluster/load-serde.ts';
import { isInHandler } from '../consumer/handler-scope.ts';
import { DeserializationError } from '../consumer/record-source.ts';
import { retryTopic } from '../consumer/retry-topic.ts';
import type { DeadLetterProducer } from '../consumer/run/dead-letter.ts';
import { type Run, startRun } from '../consumer/run/run.ts';
import { Subscription } from '../consumer/subscription.ts';
import { watchStalls } from '../consumer/watch-stalls.ts';
import type { FailureHooks } from '../consumer/run/failure-handler.ts';
import { processChannel } from '../diagnostics/channels.ts';
import { failedStatus, type Status } from '../diagnostics/status.ts';
import { rejectPipe } from '../consumer/delivery/pipe-guard.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import { createProducer } from '../producer/producer.ts';
import type { TopicPartition } from '../record.ts';
import { type Serde, SerdeNotReadyError } from '../serde/serde.ts';
import type { AnyTopic } from '../topic.ts';
import { AssignmentResolver } from './assignment-resolver.ts';
import { type HeldRecord, HeldRecords } from './held-records.ts';
import { RecordTracer } from './record-tracer.ts';
import { prepareWorker } from './run/prepare-worker.ts';
import {
  type ShareJob,
  QUEUE_HOOKS,
  resolveShareRunLimits,
  type ShareRunOptions,
} from './run/share-run-options.ts';
import { type AcquiredJob, type JobSource, ShareRun, type ShareRunContext } from './run/share-run.ts';
import type { NamedPartition } from './partition-leaders.ts';
import { ShareFetcher } from './share-fetcher.ts';
import { ShareMembership } from './share-membership.ts';
import {
  type AcknowledgeResult,
  resolveShareConfig,
  type ShareConsumerConfig,
  type ShareConsumerOptions,
  type ShareRecordsOf,
} from './share-options.ts';
import { AcquiredRecord } from './share-record.ts';

type ConsumerState =
  | { readonly state: 'idle' | 'starting' | 'running' | 'closed' }
  | { readonly state: 'failed'; readonly error: KafkaError };

export interface ShareConsumer<T extends AnyTopic | string = AnyTopic | string>
  extends AsyncIterable<ShareRecordsOf<T>>, AsyncDisposable {
  readonly status: Status;
  readonly memberId: string;
  /** The partitions assigned to this member. The same partitions can also be assigned to other members. */
  readonly assignment: readonly TopicPartition[];
  /**
   * Iterates over arrays of up to `maxRecords` records, waiting while none are available. With implicit
   * acknowledgement, the records of an array are accepted when the next array is requested.
   */
  batches(): AsyncIterableIterator<readonly ShareRecordsOf<T>[], undefined>;
  /**
   * Runs a worker: calls a handler for each job, renews its lock meanwhile, and acknowledges the result.
   * The result resolves when it or the consumer is closed. The consumer is closed afterwards.
   *
   *     await consumer.run({ handler: sendMail, concurrency: 8 });
   *
   * @throws KafkaError INVALID_ARGUMENT for an invalid option, INVALID_STATE if the consumer has already been
   *   read from, the consumer's fatal error, or the handler's error with `onFailure: 'stop'`
   */
  run(options: ShareRunOptions<ShareRecordsOf<T>>): Run;
  /**
   * Sends all pending acknowledgements now and resolves with their results. Even with implicit
   * acknowledgement, this call does not accept the current record. Call `accept()` on the record first to
   * include it.
   */
  commit(): Promise<readonly AcknowledgeResult[]>;
  /**
   * Sends pending acknowledgements, releases unacknowledged records and leaves the group, within `timeout`
   * ms. The running jobs of a worker get two thirds of that time to finish.
   */
  close(options?: CloseOptions): Promise<void>;
}

/**
 * Fraction of the close timeout that may be spent sending the final acknowledgements. The rest is reserved
 * for leaving the group.
 */
const ACKNOWLEDGE_TIMEOUT_FRACTION = 3 / 4;
/** Fraction of the close timeout that a worker's running jobs may use. */
const DRAIN_TIMEOUT_FRACTION = 2 / 3;
/** Fraction of the close timeout after which a worker stops repeating its acknowledgements. */
const FLUSH_TIMEOUT_FRACTION = 0.72;
/** A worker releases a job that it could not start in this time, because another worker may be idle. */
const MAX_BUFFERED_JOB_MS = 2000;

/**
 * Creates a share consumer. It joins the group on the first read.
 *
 * @param getProducer returns the producer for a worker's retries and dead letters
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function createShareConsumer<T extends AnyTopic | string>(
  cluster: Cluster,
  options: ShareConsumerOptions<T>,
  getProducer?: () => DeadLetterProducer,
): ShareConsumer<T> {
  let own: DeadLetterProducer | undefined;
  const deadLetters = getProducer ?? (() => (own ??= createProducer(cluster)));
  return new ShareGroupConsumer(
    cluster,
    options,
    resolveShareConfig(options),
    deadLetters,
  ) as unknown as ShareConsumer<T>;
}

/**
 * Deserializes an acquired record for the application.
 *
 * @throws DeserializationError or SerdeNotReadyError
 */
function deserializeHeld(
  held: HeldRecord,
  serdes: { readonly key: Serde<unknown>; readonly value: Serde<unknown> },
): ShareJob {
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
  const { offset, timestamp, headers, leaderEpoch, deliveryCount } = raw;
  return { topic, partition, offset, timestamp, key, value, headers, leaderEpoch, deliveryCount };
}

/** The result of a poll. Both arrays have one entry for each record. */
interface Polled {
  readonly records: AcquiredRecord[];
  readonly held: HeldRecord[];
}

class ShareGroupConsumer {
  #state: ConsumerState = { state: 'idle' };
  assignment: readonly TopicPartition[] = [];
  readonly #cluster: Cluster;
  readonly #config: ShareConsumerConfig;
  readonly #subscription: Subscription;
  readonly #held = new HeldRecords();
  readonly #membership: ShareMembership;
  readonly #resolver: AssignmentResolver;
  readonly #fetcher: ShareFetcher;
  readonly #tracer: RecordTracer;
  readonly #deadLetters: () => DeadLetterProducer;
  #worker: { readonly run: ShareRun; readonly ended: Promise<void> } | undefined;
  #waiters: (() => void)[] = [];
  /** The load that the next record waits for, with its last retried error. */
  #serdeLoad: { readonly cancel: AbortController; error?: KafkaError } | undefined;
  #stopWatchingStalls: () => void = () => {};
  #closing: Promise<void> | undefined;
  readonly #signal: AbortSignal | undefined;

  constructor(
    cluster: Cluster,
    options: ShareConsumerOptions,
    config: ShareConsumerConfig,
    deadLetters: () => DeadLetterProducer,
  ) {
    this.#deadLetters = deadLetters;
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
        acknowledged: options.onAcknowledged ?? ((results) => this.#logFailedAcknowledgements(results)),
      },
    );
    this.#signal = options.signal;
    if (this.#signal?.aborted === true) this.#end();
    else this.#signal?.addEventListener('abort', this.#end, { once: true });
    cluster.closed.addEventListener('abort', this.#end, { once: true });
  }

  readonly #end = (): void => void this.close();

  get status(): Status {
    if (this.#state.state === 'failed') return failedStatus(this.#state.error);
    const { state } = this.#state;
    if (state === 'idle' || state === 'closed') return { state };
    const error =
      this.#cluster.unreachable ??
      this.#membership.stallError ??
      this.#resolver.lastError ??
      this.#fetcher.stallError ??
      this.#serdeLoad?.error ??
      this.#workerError() ??
      this.#overdueError();
    return error === undefined ? { state } : { state: 'stalled', reason: error.message, error };
  }

  #workerError(): KafkaError | undefined {
    const reason = this.#worker?.run.stallReason;
    return reason === undefined ? undefined : clientError('TIMED_OUT', reason, { retriable: true });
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
    if (this.#config.acknowledge === 'implicit') rejectPipe(this);
    return this.#iterate((record) => record, 1);
  }

  batches(options?: object): AsyncIterableIterator<readonly AcquiredRecord[], undefined> {
    checkOptions('batches() of a share consumer', options, {});
    return this.#iterate((_, records) => records, this.#config.maxRecords);
  }

  run(options: ShareRunOptions): Run {
    const host = {
      cluster: this.#cluster,
      drainTimeout: options?.drainTimeout,
      signal: options?.signal,
      status: () => this.status,
      isInHandler: () => isInHandler(this),
    };
    return startRun(host, (signal) => this.#run(options, signal));
  }

  async #run(options: ShareRunOptions, signal: AbortSignal): Promise<void> {
    const cluster = this.#cluster;
    const deadLetters = this.#deadLetters;
    const { group } = this.#config;
    const limits = resolveShareRunLimits(options, this.#config);
    if (this.#state.state === 'closed') throw clientError('CLOSED', 'the share consumer is closed');
    if (this.#state.state !== 'idle')
      throw clientError('INVALID_STATE', 'this share consumer has already been read from', {
        hint: 'Create another share consumer for run().',
      });
    const { clientId, clock, logger } = cluster;
    const prepare: ShareRunContext['prepare'] = async (stopping) => {
      const support = await this.#membership.findWorkerSupport(retryTopic(group));
      this.#held.hasWorkerSessions = support.supportsWorkers;
      const reads = (topic: string): boolean => this.#subscription.reads(topic);
      const retries = await prepareWorker(
        { cluster, group, support, deadLetters, reads },
        options.retry,
        stopping,
      );
      if (retries === undefined) return undefined;
      this.#subscription.addRetryTopic(retries.topic);
      this.#membership.resubscribe();
      this.#resolver.includeAll();
      return retries;
    };
    const context = {
      deadLetters,
      cluster,
      clientId,
      clock,
      logger,
      group,
      prepare,
      owners: [this, cluster],
      hooks: (options as { [QUEUE_HOOKS]?: FailureHooks })[QUEUE_HOOKS],
    };
    const run = new ShareRun(this.#createJobSource(), { ...options, signal }, limits, context);
    this.#fetcher.lockLimits = { maxProcessingTime: Infinity, maxBufferedTime: MAX_BUFFERED_JOB_MS };
    this.#resolver.includeAll();
    this.#worker = { run, ended: run.run() };
    this.#start();
    try {
      await this.#worker.ended;
    } finally {
      await this.#beginClose(cluster.closeTimeout);
    }
  }

  #createJobSource(): JobSource {
    const { clock } = this.#cluster;
    const fetcher = this.#fetcher;
    return {
      take: () => this.#takeJob(),
      demand: (count) => {
        fetcher.window.demand = count;
        fetcher.onPolled(clock.monotonic());
      },
      finished: (startedAt) => fetcher.window.finished(1, startedAt, clock.monotonic()),
      acknowledge: (held, type) => fetcher.acknowledge(held, type),
      hasWorkerSessions: () => this.#held.hasWorkerSessions,
      shed: () => {
        fetcher.window.reset();
        if (this.#held.hasWorkerSessions) this.#releaseBuffered();
      },
      flush: () => fetcher.commit(),
      stop: () => {
        this.#serdeLoad?.cancel.abort();
        fetcher.setPaused(true);
        this.#releaseBuffered();
      },
    };
  }

  #takeJob(): AcquiredJob | undefined {
    const now = this.#cluster.clock.monotonic();
    const held = this.#serdeLoad === undefined ? this.#held.poll(now) : undefined;
    if (held === undefined) return undefined;
    this.#fetcher.window.delivered(held.raw.deliveryCount);
    try {
      return { held, record: deserializeHeld(held, this.#subscription.getSerdes(held.topic)) };
    } catch (error) {
      if (!(error instanceof SerdeNotReadyError)) return { held, error: error as DeserializationError };
      this.#held.unpoll();
      void this.#awaitSerde(error, held.topic);
      return undefined;
    }
  }

  #releaseBuffered(): void {
    const now = this.#cluster.clock.monotonic();
    for (let held = this.#held.poll(now); held !== undefined; held = this.#held.poll(now)) {
      if (held.lockedUntil > now) this.#fetcher.acknowledge(held, 'return');
      else this.#held.remove(held);
    }
  }

  commit(): Promise<readonly AcknowledgeResult[]> {
    return this.#fetcher.commit();
  }

  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions('close()', options, CLOSE_RULES);
    const closing = this.#beginClose(options.timeout ?? this.#cluster.closeTimeout);
    // Closing waits for the handlers, so a handler must not wait for it.
    if (!isInHandler(this)) await closing;
  }

  #beginClose(timeout: number): Promise<void> {
    return (this.#closing ??= this.#cluster.trackClose(this.#close(timeout)));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(timeout: number): Promise<void> {
    const { clock } = this.#cluster;
    const startedAt = clock.monotonic();
    const remaining = (fraction: number): number => startedAt + timeout * fraction - clock.monotonic();
    const within = (fraction: number, work: Promise<unknown>): Promise<void> =>
      waitAtMost(clock, remaining(fraction), work);
    const started = this.#state.state !== 'idle';
    if (this.#state.state !== 'failed') this.#state = { state: 'closed' };
    this.#worker?.run.stop(this.#state.state === 'failed' ? { error: this.#state.error } : undefined);
    this.#wakeAll();
    this.#stopWatchingStalls();
    this.#resolver.close();
    this.#serdeLoad?.cancel.abort();
    this.#tracer.endAll();
    // Remove the listeners, because both signals can outlive this consumer.
    this.#signal?.removeEventListener('abort', this.#end);
    this.#cluster.closed.removeEventListener('abort', this.#end);
    if (this.#worker !== undefined) {
      await within(DRAIN_TIMEOUT_FRACTION, this.#worker.ended);
      this.#worker.run.abandon();
      // Unlike the request that closes a session, this one is repeated on a new connection.
      if (this.#held.hasWorkerSessions && this.#state.state !== 'failed')
        await within(FLUSH_TIMEOUT_FRACTION, this.#fetcher.commit());
    }
    // `onAcknowledged` can throw, and the member must still leave.
    await this.#fetcher.close(remaining(ACKNOWLEDGE_TIMEOUT_FRACTION)).catch(() => {});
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
      [Symbol.asyncIterator]() {
        if (implicit) rejectPipe(iterator, () => void end());
        return iterator;
      },
    };
    return iterator;
  }

  /**
   * Waits for records and returns up to `max`. Returns none once the consumer is closed.
   *
   * @throws KafkaError if the consumer has failed, or DESERIALIZATION_FAILED
   */
  async #poll(max: number): Promise<Polled> {
    if (this.#worker !== undefined)
      throw clientError('INVALID_STATE', '`run` is already reading from this consumer');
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
        const record = new AcquiredRecord(deserializeHeld(held, serdes), (_, acknowledgement) => {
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
    this.#state = { state: 'starting' };
    this.#stopWatchingStalls = watchStalls(this.#cluster, this.#config.group, () => this.status);
    this.#membership.start();
  }

  #logFailedAcknowledgements(results: readonly AcknowledgeResult[]): void {
    const { logger } = this.#cluster;
    const { group } = this.#config;
    for (const { topic, partition, offsets, error: err } of results)
      if (err !== undefined)
        logger.warn(
          { event: 'consumer.acknowledgement_failed', group, topic, partition, records: offsets.length, err },
          'acknowledgement failed, so the records can be delivered again',
        );
  }

  #assigned(partitions: readonly NamedPartition[]): void {
    if (this.#closing !== undefined) return;
    if (this.#state.state === 'starting') this.#state = { state: 'running' };
    this.assignment = partitions
      .filter(({ isExtra }) => isExtra !== true)
      .map(({ topic, partition }) => ({ topic, partition: partition.partition }));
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
    this.#worker?.run.startJobs();
  }
}
