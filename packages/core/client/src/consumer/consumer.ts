// Implements the public `Consumer` interface on top of `ConsumerCore`.

import type { OptionRules } from '@moldau/primitives';
import { CLOSE_RULES, type CloseOptions } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import { withTimeout } from '../cluster/wait.ts';
import type { Status } from '../diagnostics/status.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import { type ConsumerRecord, OFFSET_RULES, type TopicPartition } from '../record.ts';
import type { AnyTopic } from '../topic.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import type {
  CallOptions,
  CommitOffset,
  CommittedOffset,
  Consumer,
  PartitionLag,
  PartitionStream,
} from './consumer-api.ts';
import { ConsumerCore, type MembershipFactory } from './consumer-core.ts';
import {
  type Assignment,
  ASSIGNMENT_RULES,
  type ConsumerOptions,
  REBALANCE_LISTENER_RULES,
  type RebalanceListener,
  type RecordsOf,
  resolveConsumerConfig,
  type StartPosition,
  type Subscribable,
  toStartPoint,
} from './consumer-options.ts';
import { BatchLoop, type LoopOptions, type RecordBatch, RecordLoop } from './delivery/loops.ts';
import { PartitionStreams } from './delivery/partition-streams.ts';
import { rejectPipe } from './delivery/pipe-guard.ts';
import { createMembership } from './group/group-membership.ts';
import { isInHandler } from './handler-scope.ts';
import type { GroupMetadata } from './membership.ts';
import { type FoundOffset, listOffsets, type OffsetQuery } from './position/list-offsets.ts';
import type { RecordSource } from './record-source.ts';
import { retryTopic } from './retry-topic.ts';
import { CREATE_TOPIC_TIMEOUT_MS, FAILURE_TOPIC_CONFIGS, type RetryTarget } from './run/failure-writer.ts';
import { checkOnFailure } from './run/on-failure.ts';
import { isScheduledRetry } from './run/retry-policy.ts';
import { runConsumer } from './run/run-consumer.ts';
import { RUN_OPTION_RULES, type RunContext, type RunOptions } from './run/run-options.ts';
import { type Run, startRun } from './run/run.ts';
import { StallTracker } from './run/stall-tracker.ts';
import { Subscription } from './subscription.ts';

/** Dependencies that the client passes to a consumer. */
export interface ConsumerContext {
  /** Replaces the group membership implementation, for tests. */
  readonly createMembership?: MembershipFactory;
  /** Provides the dead-letter producer if the `deadLetter` option of `run()` does not specify one. */
  readonly deadLetters?: NonNullable<RunContext['deadLetters']>;
}

const DEFAULT_BATCH_RECORDS = 1000;
const CALL_RULES: OptionRules<CallOptions> = { signal: true, timeout: 'duration' };

/**
 * Creates a consumer for subscribed topics or manually assigned partitions. It is idle until the first read
 * or `start()`.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function createConsumer<const T extends Subscribable>(
  cluster: Cluster,
  options: ConsumerOptions<T>,
  context: ConsumerContext = {},
): Consumer<RecordsOf<T>> {
  return new ClusterConsumer(cluster, options, context) as unknown as Consumer<RecordsOf<T>>;
}

class ClusterConsumer implements Consumer {
  readonly #core: ConsumerCore;
  readonly #context: ConsumerContext;
  readonly #manual: boolean;
  readonly #subscription: Subscription;
  readonly #signal: AbortSignal | undefined;
  /** Describes the active reader, such as a `for await` loop or `run()`. */
  #activeReader: string | undefined;
  #running: Promise<void> | undefined;
  /**
   * Whether a `close()` call has already been given the outcome of closing. Later calls do not throw its
   * error.
   */
  #closeReported = false;

  constructor(cluster: Cluster, options: ConsumerOptions, context: ConsumerContext) {
    const config = resolveConsumerConfig(options);
    const { assign, topics } = options;
    this.#manual = assign !== undefined;
    if ((assign === undefined) === (topics === undefined)) {
      throw clientError('INVALID_ARGUMENT', 'a consumer requires exactly one of `topics` and `assign`');
    }
    if (topics !== undefined && options.group === undefined) {
      throw clientError('INVALID_ARGUMENT', '`topics` requires a `group`', {
        hint: 'Set `group`, or list the partitions in `assign`.',
      });
    }
    const subscribed: readonly Subscribable[] = topics ?? assign.map(({ topic }) => topic);
    if (topics?.length === 0) throw clientError('INVALID_ARGUMENT', '`topics` must not be empty');
    this.#context = context;
    this.#subscription = new Subscription(subscribed);
    this.#core = new ConsumerCore({
      cluster,
      config,
      options,
      subscription: this.#subscription,
      manual: this.#manual,
      createMembership: context.createMembership ?? createMembership,
      onClientClosed: () => void this.#core.close({ leave: false }, undefined).catch(() => {}),
    });
    if (assign !== undefined) this.assign(assign);
    this.#signal = options.signal;
    this.#signal?.addEventListener('abort', this.#onAbort, { once: true });
    if (this.#signal?.aborted === true) this.#onAbort();
  }

  readonly #onAbort = (): void => {
    void this.#core.close({}, this.#running).catch(() => {});
  };

  get source(): RecordSource {
    this.#core.start();
    return this.#core.source;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord, undefined> {
    if (this.#core.config.group !== undefined) rejectPipe(this);
    return this.records();
  }

  records(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<ConsumerRecord, undefined> {
    checkOptions('records()', options, { signal: true });
    this.#acquireReader('a `for await` loop');
    const delivery = this.#core.createDelivery(undefined);
    return new RecordLoop(
      delivery,
      this.#loopOptions(options.signal, () => {
        this.#core.deliveries.delete(delivery);
        this.#releaseReader();
      }),
    );
  }

  batches(
    options: { readonly max?: number; readonly signal?: AbortSignal } = {},
  ): AsyncIterableIterator<RecordBatch, undefined> {
    checkOptions('batches()', options, { max: true, signal: true });
    this.#acquireReader('a loop over `batches()`');
    const delivery = this.#core.createDelivery(undefined);
    return new BatchLoop(
      delivery,
      options.max ?? DEFAULT_BATCH_RECORDS,
      this.#loopOptions(options.signal, () => {
        this.#core.deliveries.delete(delivery);
        this.#releaseReader();
      }),
    );
  }

  partitionStreams(
    options: { readonly signal?: AbortSignal } = {},
  ): AsyncIterableIterator<PartitionStream, undefined> {
    checkOptions('partitionStreams()', options, { signal: true });
    this.#acquireReader('a loop over `partitionStreams()`');
    return new PartitionStreams(
      this.#core,
      this.#loopOptions(options.signal, () => this.#releaseReader()),
    );
  }

  run(options: RunOptions<ConsumerRecord>): Run {
    const host = {
      cluster: this.#core.cluster,
      drainTimeout: options?.drainTimeout,
      signal: options?.signal,
      status: () => this.status,
      isInHandler: () => isInHandler(this.#core.source),
    };
    return startRun(host, (signal) => this.#run(options, signal));
  }

  async #run(options: RunOptions<ConsumerRecord>, signal: AbortSignal): Promise<void> {
    checkOptions('run()', options, RUN_OPTION_RULES);
    checkOnFailure(options?.onFailure, 'producer');
    const retries = this.#subscribeToRetries(options);
    this.#acquireReader('`run`');
    const { cluster, source, config, membership } = this.#core;
    const { deadLetters } = this.#context;
    const stallTracker = new StallTracker();
    source.stallReason = () => stallTracker.reason;
    try {
      this.#running = runConsumer(
        source,
        { ...options, signal },
        {
          clientId: cluster.clientId,
          group: config.group?.groupId,
          clock: cluster.clock,
          random: cluster.random,
          logger: cluster.logger,
          owner: cluster,
          ...(deadLetters === undefined ? {} : { deadLetters }),
          retries,
          stallTracker,
          ...(membership === undefined ? {} : { leave: () => membership.leave() }),
        },
      );
      await this.#running;
    } finally {
      this.#running = undefined;
      source.stallReason = undefined;
      this.#releaseReader();
    }
  }

  /** @throws KafkaError INVALID_ARGUMENT if the consumer cannot have scheduled retries */
  #subscribeToRetries({ retry }: RunOptions<ConsumerRecord>): RetryTarget | undefined {
    const { cluster, config } = this.#core;
    if (isScheduledRetry(retry)) {
      if (this.#manual)
        throw clientError(
          'INVALID_ARGUMENT',
          'scheduled retries require a consumer with `topics` and a `group`',
        );
      this.#subscription.addRetryTopic(retryTopic(config.group!.groupId));
    }
    const topic = this.#subscription.retryTopic;
    if (topic === undefined) return undefined;
    const create = (): Promise<void> =>
      ensureTopic(cluster, topic, FAILURE_TOPIC_CONFIGS, CREATE_TOPIC_TIMEOUT_MS);
    // The group starts at the earliest offset of its retry topic.
    return { topic, create, prepare: create, reads: (origin) => this.#subscription.reads(origin) };
  }

  processed(record: TopicPartition & { readonly offset: number }): void {
    checkOffset(record);
    const partition = this.#core.assignments.get(record);
    // Ignore a record at or after the current position. Such a record has not been delivered since the last
    // seek.
    if (partition !== undefined && record.offset < partition.position)
      this.#core.source.done(partition.owned, record.offset + 1);
  }

  async commit(offsets?: readonly CommitOffset[], options: CallOptions = {}): Promise<void> {
    const { cluster, committer } = this.#core;
    checkOptions('commit()', options, CALL_RULES);
    for (const offset of offsets ?? []) {
      checkOptions('an offset of commit()', offset, OFFSET_RULES);
      checkOffset(offset);
    }
    const explicit = offsets?.map((offset) => ({ ...offset, leaderEpoch: offset.leaderEpoch ?? -1 }));
    await withTimeout(cluster, options, 'the commit', (signal) =>
      explicit === undefined
        ? committer.commitProcessed(undefined, signal, options.timeout)
        : committer.commit(explicit, signal, options.timeout),
    );
  }

  async committed(
    partitions: readonly TopicPartition[] = this.assignment,
    options: CallOptions = {},
  ): Promise<readonly CommittedOffset[]> {
    checkOptions('committed()', options, CALL_RULES);
    const { offsetStore } = this.#core;
    if (offsetStore === undefined)
      throw clientError('INVALID_STATE', 'a consumer without a group has no committed offsets');
    if (partitions.length === 0) return [];
    const found = await withTimeout(this.#core.cluster, options, 'reading committed offsets', (signal) =>
      offsetStore.committed(partitions, signal),
    );
    return found.map((offset) => ({ ...offset, metadata: offset.metadata ?? '' }));
  }

  position(partition: TopicPartition): number | undefined {
    for (const delivery of this.#core.deliveries) {
      const next = delivery.nextOffsetFor(partition);
      if (next !== undefined) return next;
    }
    const { position } = this.#core.assignments.getOrThrow(partition);
    return position < 0 ? undefined : position;
  }

  seek(topicPartition: TopicPartition, to: number | Exclude<StartPosition, 'error'>): void {
    if (typeof to === 'object') checkOptions('seek()', to, { time: true });
    const partition = this.#core.assignments.getOrThrow(topicPartition);
    partition.resetCause = undefined;
    if (to !== partition.lastCommit?.offset) partition.forgetCommit();
    if (typeof to === 'number') {
      if (!Number.isSafeInteger(to) || to < 0)
        throw clientError('INVALID_ARGUMENT', `invalid offset ${to}`, topicPartition);
      partition.startAt(to, -1, false);
      partition.state = { phase: 'ready' };
    } else {
      const point = toStartPoint(to);
      if (point === 'error')
        throw clientError('INVALID_ARGUMENT', '`error` is not a valid seek target', topicPartition);
      partition.resetTo(point);
    }
    this.#core.wake();
  }

  pause(partitions: readonly TopicPartition[]): void {
    for (const topicPartition of partitions) {
      const partition = this.#core.assignments.getOrThrow(topicPartition);
      partition.paused = true;
      this.#core.interrupt(partition);
    }
    // Wake the fetcher, which might have to evict the buffers of paused partitions to make space for others.
    this.#core.wake();
  }

  resume(partitions: readonly TopicPartition[]): void {
    for (const topicPartition of partitions) {
      const partition = this.#core.assignments.getOrThrow(topicPartition);
      partition.paused = false;
      this.#core.source.offer(partition);
    }
    this.#core.wake();
  }

  get paused(): readonly TopicPartition[] {
    return this.#partitions.filter(({ paused }) => paused).map(toTopicPartition);
  }

  get assignment(): readonly TopicPartition[] {
    return this.#partitions.map(toTopicPartition);
  }

  assign(assignments: readonly Assignment[]): void {
    for (const assignment of assignments) checkOptions('assign()', assignment, ASSIGNMENT_RULES);
    if (!this.#manual)
      throw clientError('INVALID_STATE', 'assign() cannot be used on a consumer that subscribes to `topics`');
    this.#core.ensureOpen();
    const requested = assignments.map(({ topic, partition, offset }) => ({
      topic: topicName(topic),
      partition,
      offset,
    }));
    for (const { topic, partition, offset } of requested) {
      if (!Number.isSafeInteger(partition) || partition < 0) {
        throw clientError('INVALID_ARGUMENT', `invalid partition ${partition} of topic ${topic}`);
      }
      if (offset !== undefined && (!Number.isSafeInteger(offset) || offset < 0)) {
        throw clientError('INVALID_ARGUMENT', `invalid offset ${offset}`, { topic, partition });
      }
    }
    const { assignments: subscriptionState } = this.#core;
    const kept = new Set(requested.map((entry) => subscriptionState.get(entry)));
    const removed = this.#partitions.filter((partition) => !kept.has(partition));
    subscriptionState.remove(removed, 'the partition was removed from the assignment');
    subscriptionState.add(requested);
    for (const entry of requested) if (entry.offset !== undefined) this.seek(entry, entry.offset);
    this.#core.wake();
  }

  get lag(): readonly PartitionLag[] {
    return this.#partitions.flatMap((partition) => this.lagOf(partition) ?? []);
  }

  lagOf(topicPartition: TopicPartition): PartitionLag | undefined {
    const { assignments, config, cluster } = this.#core;
    const assigned = assignments.get(topicPartition);
    if (assigned === undefined) return undefined;
    const position = this.position(assigned);
    const endOffset = assigned.endOffset(config.isolation);
    if (position === undefined || endOffset < 0) return undefined;
    const { topic, partition, endConfirmedAt } = assigned;
    const age = cluster.clock.monotonic() - endConfirmedAt;
    return { topic, partition, position, endOffset, lag: Math.max(0, endOffset - position), age };
  }

  async beginningOffsets(
    partitions = this.assignment,
    options?: CallOptions,
  ): Promise<readonly FoundOffset[]> {
    checkOptions('beginningOffsets()', options, CALL_RULES);
    return await this.#lookUpOffsets(
      partitions.map((partition) => ({ ...toTopicPartition(partition), at: 'earliest' as const })),
      options,
    );
  }

  async endOffsets(partitions = this.assignment, options?: CallOptions): Promise<readonly FoundOffset[]> {
    checkOptions('endOffsets()', options, CALL_RULES);
    return await this.#lookUpOffsets(
      partitions.map((partition) => ({ ...toTopicPartition(partition), at: 'latest' as const })),
      options,
    );
  }

  async offsetsForTimes(
    times: readonly (TopicPartition & { readonly time: number | Date })[],
    options?: CallOptions,
  ): Promise<readonly FoundOffset[]> {
    checkOptions('offsetsForTimes()', options, CALL_RULES);
    const queries = times.map((at) => {
      const time = typeof at.time === 'number' ? at.time : at.time.getTime();
      // Reject negative timestamps, because ListOffsets gives them special meanings such as earliest and
      // latest.
      if (Number.isSafeInteger(time) && time >= 0) return { ...toTopicPartition(at), at: { time } };
      throw clientError('INVALID_ARGUMENT', `invalid timestamp ${String(at.time)}`, toTopicPartition(at));
    });
    return await this.#lookUpOffsets(queries, options);
  }

  get status(): Status {
    return this.#core.status;
  }

  onRebalance(listener: RebalanceListener): () => void {
    // As in the option, a listener that is an instance of a class may have other fields.
    checkOptions('onRebalance()', { listener }, { listener: REBALANCE_LISTENER_RULES });
    return this.#core.assignments.listeners.add(listener);
  }

  get groupMetadata(): GroupMetadata | undefined {
    return this.#core.membership?.metadata;
  }

  start(): void {
    this.#core.ensureOpen();
    this.#core.start();
  }

  async close(options: CloseOptions & { readonly leave?: boolean } = {}): Promise<void> {
    checkOptions('close()', options, { ...CLOSE_RULES, leave: 'boolean' });
    this.#signal?.removeEventListener('abort', this.#onAbort);
    const closing = this.#core.close(options, this.#running);
    if (!isInHandler(this.#core.source)) {
      // Report a close error only once, so that `await using` does not throw it again after an explicit
      // close().
      if (this.#closeReported) return closing.catch(() => {});
      this.#closeReported = true;
      return closing;
    }
    // Awaiting the close inside a `run()` handler would deadlock, because closing waits for that handler. The
    // close completes after the handler returns. A later close() call from outside a handler receives any
    // error.
    closing.catch(() => {});
    await this.#core.finalCommit().catch(() => {});
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #partitions(): AssignedPartition[] {
    return [...this.#core.assignments.partitions.values()];
  }

  /**
   * Registers the active reader. Only one reader can be active at a time.
   * @throws KafkaError CLOSED, or INVALID_STATE if another reader is active
   */
  #acquireReader(reader: string): void {
    this.#core.ensureOpen();
    if (this.#activeReader !== undefined) {
      throw clientError('INVALID_STATE', `${this.#activeReader} is already reading from this consumer`, {
        hint: 'Stop it first, or create another consumer.',
      });
    }
    this.#activeReader = reader;
    this.#core.endDeliveries();
    this.#core.start();
  }

  /** Unregisters the active reader. */
  #releaseReader(): void {
    this.#activeReader = undefined;
    // A failed consumer never reads again, so release its partitions even if it is never closed.
    if (this.#core.source.failure !== undefined) void this.#core.abandon();
  }

  #loopOptions(signal: AbortSignal | undefined, onEnd: () => void): LoopOptions {
    const { cluster, config } = this.#core;
    return { signal, clientId: cluster.clientId, group: config.group?.groupId, onEnd };
  }

  async #lookUpOffsets(
    queries: readonly OffsetQuery[],
    options: CallOptions = {},
  ): Promise<readonly FoundOffset[]> {
    this.#core.ensureOpen();
    if (queries.length === 0) return [];
    const { cluster, config } = this.#core;
    const found = await listOffsets(cluster, queries, { ...options, isolation: config.isolation });
    return [...found.values()];
  }
}

/** @throws KafkaError INVALID_ARGUMENT */
function checkOffset({ topic, partition, offset }: TopicPartition & { readonly offset: number }): void {
  if (Number.isSafeInteger(offset) && offset >= 0) return;
  throw clientError('INVALID_ARGUMENT', `invalid offset ${offset}`, { topic, partition });
}

function toTopicPartition({ topic, partition }: TopicPartition): TopicPartition {
  return { topic, partition };
}

function topicName(topic: AnyTopic | string): string {
  return typeof topic === 'string' ? topic : topic.name;
}
