// Wires together the components of a consumer and manages their lifecycle. In this file, "loop" means the
// application's iteration (`for await`) over the consumer or a partition stream.
//   Membership ──> SubscriptionState ──> OffsetFetcher ──> Fetcher ──> BufferedSource ──> loops, run()
//       ^                                                                    │
//       └──────────────────── Committer <──────── processed offsets ─────────┘

import type { Timer } from '@moldau/runtime';
import { waitAtMost, type CloseOptions } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Status } from '../diagnostics/status.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AssignedPartition, ResetCause } from './assigned-partition.ts';
import { SubscriptionState } from './subscription-state.ts';
import { Committer } from './committer.ts';
import type { CommonConsumerOptions, ConsumerConfig } from './consumer-options.ts';
import { consumerStatus, SLOW_PROCESSING_MS } from './consumer-status.ts';
import { createOffsetStore, type OffsetStore } from './group/offset-store.ts';
import { BufferedSource } from './delivery/buffered-source.ts';
import { Delivery } from './delivery/delivery.ts';
import { ByteBudget } from './fetch/byte-budget.ts';
import { Fetcher } from './fetch/fetcher.ts';
import type { GroupOptions, Membership, MembershipState } from './membership.ts';
import { GroupStart } from './position/group-start.ts';
import { OffsetFetcher } from './position/offset-fetcher.ts';
import { reportOffsetReset } from './position/offset-reset.ts';
import type { Subscription } from './subscription.ts';
import { TopicWatcher } from './topic-watcher.ts';
import { watchStalls } from './watch-stalls.ts';

export type MembershipFactory = (cluster: Cluster, options: GroupOptions) => Membership;

export interface ConsumerDeps {
  readonly cluster: Cluster;
  readonly config: ConsumerConfig;
  readonly options: CommonConsumerOptions;
  readonly subscription: Subscription;
  /** Whether the application assigns partitions manually. */
  readonly manual: boolean;
  readonly createMembership: MembershipFactory;
  /**
   * Called if the client closes before the consumer does. The client holds this callback as a listener, which
   * also keeps a started consumer from being garbage collected.
   */
  readonly onClientClosed: () => void;
}

/**
 * The deadlines for running handlers and for the final commit, as fractions of the close timeout. Both are
 * measured from the start of the close. The remaining time is for leaving the group.
 */
const HANDLER_TIMEOUT_FRACTION = 2 / 3;
const COMMIT_TIMEOUT_FRACTION = 5 / 6;
/** How long closing waits for the renewal of unchanged offsets, which is not essential. */
const FINAL_RENEWAL_TIMEOUT_MS = 1_000;
/** How often the progress of the application's loops is sampled. */
const LOOP_SAMPLE_MS = 30_000;

export class ConsumerCore {
  readonly cluster: Cluster;
  readonly config: ConsumerConfig;
  readonly assignments: SubscriptionState;
  readonly source: BufferedSource;
  readonly committer: Committer;
  readonly membership: Membership | undefined;
  readonly offsetStore: OffsetStore | undefined;
  /** One `Delivery` per active loop. It hands records to that loop and tracks the loop's progress. */
  readonly deliveries = new Set<Delivery>();
  /** Internal listeners for assignment changes, failure and close. */
  readonly watchers = new Set<() => void>();
  membershipState: MembershipState | undefined;
  started = false;
  closed = false;
  readonly #options: CommonConsumerOptions;
  readonly #onClientClosed: () => void;
  readonly #fetcher: Fetcher;
  readonly #offsetFetcher: OffsetFetcher;
  readonly topicWatcher: TopicWatcher;
  #stopListening: () => void = () => {};
  #stopWatchingStalls: () => void = () => {};
  #sampleTimer: Timer | undefined;
  #closing: Promise<void> | undefined;

  constructor(deps: ConsumerDeps) {
    const { cluster, config, options, subscription, manual } = deps;
    this.cluster = cluster;
    this.config = config;
    this.#options = options;
    this.#onClientClosed = deps.onClientClosed;
    const { group } = config;
    this.membership = group === undefined || manual ? undefined : deps.createMembership(cluster, group);
    this.offsetStore =
      this.membership ?? (group === undefined ? undefined : createOffsetStore(cluster, group.groupId));
    const budget = new ByteBudget(config.bufferBytes);
    this.assignments = this.#createSubscriptionState(budget, subscription);
    const { partitions } = this.assignments;
    this.source = new BufferedSource(partitions, {
      now: () => cluster.clock.monotonic(),
      onDrained: (partition) => this.#fetcher.onDrained(partition),
      onWaiting: () => this.#fetcher.onReaderWaiting(),
      commit: (signal) => this.committer.commitProcessed(undefined, signal),
      suspendCommits: () => this.committer.suspend(),
      onPositionChanged: () => this.#wake(),
      stopLoggingStalls: () => this.#stopWatchingStalls(),
      watchNewTopics: () => this.topicWatcher.watchNewTopics(),
      shouldSkip: (error) => options.onDeserializationError?.(error) === 'skip',
    });
    this.#fetcher = new Fetcher(cluster, { ...config, group: group?.groupId }, partitions, budget, {
      onReceived: (partition) => this.source.offer(partition),
      onOutOfRange: (partition) => {
        partition.resetCause = { reason: 'out-of-range', previousOffset: partition.fetchOffset };
        partition.resetTo(undefined, partition.fetchOffset);
        this.#offsetFetcher.wake();
      },
      onValidationNeeded: () => this.#offsetFetcher.wake(),
      onFatalError: (error) => this.fail(error),
      hasWaitingReader: (partition) => this.source.hasWaitingReader(partition),
    });
    const offsetStore = this.offsetStore;
    this.#offsetFetcher = new OffsetFetcher(
      cluster,
      {
        from: (partition) => this.topicWatcher.chooseStart(partition, config.from),
        isolation: config.isolation,
        committed:
          offsetStore &&
          ((topicPartitions, signal) => offsetStore.tryFetchCommitted(topicPartitions, signal)),
        groupStart: this.#createGroupStart(),
        neverSkips: config.neverSkips,
      },
      partitions,
      {
        onLookupFinished: (lookedUp) => {
          this.committer.renewStartOffsets(lookedUp);
          this.#wake();
        },
        onReset: (partition, cause) => this.#onReset(partition, cause),
        onFatalError: (error) => this.fail(error),
      },
    );
    this.committer = new Committer({
      cluster,
      group: group && offsetStore && { id: group.groupId, offsets: offsetStore },
      isMember: this.membership !== undefined,
      interval: config.commitInterval,
      partitions,
      reportProgress: () => this.deliveries.forEach((delivery) => delivery.reportProgress()),
      onReleased: (partition) => this.source.offer(partition),
    });
    this.topicWatcher = new TopicWatcher({
      cluster,
      subscription,
      interval: config.topicRefresh,
      onResolved: (topics) => this.membership?.subscribe(topics),
    });
  }

  /** Joins the group and starts finding positions and fetching. */
  start(): void {
    if (this.started || this.closed) return;
    this.started = true;
    this.#stopListening = this.cluster.onImage(
      (image) => {
        this.assignments.onMetadataUpdate(image);
        this.#wake();
      },
      () => this.assignments.partitions.values().map(({ topic }) => topic),
    );
    this.cluster.closed.addEventListener('abort', this.#onClientClosed, { once: true });
    if (this.cluster.closed.aborted) return this.#onClientClosed();
    this.topicWatcher.start();
    this.membership?.start({
      assigned: (partitions) => this.#onAssigned(partitions),
      revoke: (partitions, deadline) => {
        return this.assignments.revoke(partitions, deadline);
      },
      lost: (partitions) => {
        this.assignments.lost(partitions);
      },
      changed: (state) => {
        this.membershipState = state;
        if (state.state === 'failed') this.fail(state.error);
      },
    });
    if (this.membership !== undefined) this.membershipState = this.membership.state;
    this.committer.start();
    this.#sampleLoops();
    this.#stopWatchingStalls = watchStalls(this.cluster, this.config.group?.groupId, () => this.status);
    this.#wake();
  }

  get status(): Status {
    const { started, closed, source, assignments } = this;
    return consumerStatus({
      started,
      closed,
      failure: source.failure,
      unreachable: this.cluster.unreachable,
      membership: this.membershipState,
      stuckHandler: source.stallReason?.() ?? this.#stuckLoop,
      stuckListener: assignments.listeners.stalled,
      commitError: this.committer.lastError,
      topicLookupError: this.topicWatcher.lastError,
      partitions: assignments.partitions.values(),
      now: this.cluster.clock.monotonic(),
    });
  }

  /** Describes a loop that has been processing one record or batch for too long, if there is one. */
  get #stuckLoop(): string | undefined {
    const now = this.cluster.clock.monotonic();
    const reasons = this.deliveries.values().map((delivery) => delivery.stuckReason(now, SLOW_PROCESSING_MS));
    return reasons.find((reason) => reason !== undefined);
  }

  /** Creates and registers the `Delivery` for a loop over all partitions, or over the partition `only`. */
  createDelivery(only: AssignedPartition | undefined): Delivery {
    const delivery = new Delivery(this.source, only);
    this.deliveries.add(delivery);
    return delivery;
  }

  /**
   * Ends the loops over partition streams that are still open after `partitionStreams()` has ended. The
   * records that those loops were processing are redelivered to the next reader.
   */
  endDeliveries(): void {
    for (const delivery of this.deliveries) delivery.end();
    this.deliveries.clear();
  }

  /** Makes each loop put this partition's undelivered records back into the partition's buffer. */
  interrupt(partition: AssignedPartition): void {
    for (const delivery of this.deliveries) delivery.interrupt(partition);
  }

  /** Wakes the offset fetcher and the fetcher after a position change. */
  wake(): void {
    this.#wake();
  }

  fail(error: unknown): void {
    this.source.fail(error);
    // A fatal error has no backoff, so the fetchers would repeat the failed step without a pause.
    this.#offsetFetcher.close();
    void this.#fetcher.close();
    for (const watcher of this.watchers) watcher();
  }

  /**
   * Commits processed offsets, leaves the group and drops the assignment after a fatal error. It does not
   * close the consumer. Never rejects.
   */
  async abandon(): Promise<void> {
    await this.finalCommit().catch(() => {});
    await this.membership?.leave().catch(() => {});
    if (!this.closed) this.assignments.clear('the consumer has failed');
  }

  /** @throws KafkaError CLOSED if the consumer or the client is closed */
  ensureOpen(): void {
    if (this.closed || this.cluster.closed.aborted) throw clientError('CLOSED', 'the consumer is closed');
  }

  close(
    options: CloseOptions & { readonly leave?: boolean },
    running: Promise<unknown> | undefined,
  ): Promise<void> {
    this.#closing ??= this.#close(
      options.leave ?? true,
      options.timeout ?? this.cluster.closeTimeout,
      running,
    );
    return this.cluster.trackClose(this.#closing);
  }

  async #close(leave: boolean, timeout: number, running: Promise<unknown> | undefined): Promise<void> {
    const { clock } = this.cluster;
    const startedAt = clock.monotonic();
    const remaining = (fraction: number): number =>
      Math.max(0, startedAt + timeout * fraction - clock.monotonic());
    this.closed = true;
    this.cluster.closed.removeEventListener('abort', this.#onClientClosed);
    this.source.close();
    // Stop delivering records. The offsets of further records could not be committed, and their partitions
    // might already belong to another member.
    for (const partition of this.assignments.partitions.values()) this.interrupt(partition);
    for (const watcher of this.watchers) watcher();
    this.committer.stop();
    this.#sampleTimer?.cancel();
    this.#stopWatchingStalls();
    this.topicWatcher.close();
    this.#offsetFetcher.close();
    const fetcherClosed = this.#fetcher.close();
    // A hung handler must not block the close.
    const processing = running ?? this.committer.resumed;
    if (processing !== undefined) await waitAtMost(clock, remaining(HANDLER_TIMEOUT_FRACTION), processing);
    let failure: unknown;
    await this.finalCommit(remaining(COMMIT_TIMEOUT_FRACTION)).catch((error: unknown) => (failure = error));
    const leaving = this.membership?.leave(leave).catch((error: unknown) => (failure ??= error));
    if (leaving !== undefined) await waitAtMost(clock, remaining(1), leaving);
    await waitAtMost(clock, remaining(1), fetcherClosed);
    this.#stopListening();
    this.committer.close();
    this.assignments.clear('the consumer was closed');
    // Report only retriable errors. A non-retriable error, such as fencing, usually means that the consumer
    // is no longer a group member, so it has nothing to commit and no group to leave.
    if (failure instanceof KafkaError && failure.retriable) throw failure;
  }

  /**
   * Runs the final auto-commit, and abandons it after `timeout` ms. Redelivering some records is better than
   * blocking shutdown while the coordinator is unavailable.
   * @throws KafkaError if the commit fails or times out
   */
  async finalCommit(timeout = this.cluster.closeTimeout): Promise<void> {
    if (!this.committer.autoCommitActive || this.cluster.closed.aborted) return;
    let failure: unknown;
    const timeoutController = new AbortController();
    const committed = this.committer
      .commitProcessed(undefined, timeoutController.signal)
      .catch((error: unknown) => (failure ??= error));
    const deadline = this.cluster.clock.monotonic() + timeout;
    await waitAtMost(this.cluster.clock, timeout, committed, () => {
      failure = clientError(
        'TIMED_OUT',
        `the final commit did not complete within ${Math.round(timeout)} ms`,
        {
          retriable: true,
          group: this.config.group?.groupId,
        },
      );
      timeoutController.abort(failure);
    });
    if (failure !== undefined) throw failure;
    // A consumer that runs for less than the commit interval must also keep its offsets from expiring.
    const remaining = Math.min(FINAL_RENEWAL_TIMEOUT_MS, deadline - this.cluster.clock.monotonic());
    await waitAtMost(this.cluster.clock, remaining, this.committer.renew());
  }

  #wake(): void {
    if (!this.started || this.closed) return;
    this.#offsetFetcher.wake();
    this.#fetcher.wake();
  }

  #sampleLoops(): void {
    const { clock } = this.cluster;
    for (const delivery of this.deliveries) delivery.sample(clock.monotonic());
    if (!this.closed) this.#sampleTimer = clock.setTimer(LOOP_SAMPLE_MS, () => this.#sampleLoops());
  }

  #onReset(partition: AssignedPartition, cause: ResetCause): void {
    const isRecreated = cause.reason === 'no-committed-offset' && this.topicWatcher.isRecreated(partition);
    try {
      reportOffsetReset(partition, isRecreated ? { ...cause, reason: 'topic-recreated' } : cause, {
        clientId: this.cluster.clientId,
        group: this.config.group?.groupId,
        listener: this.#options.onOffsetReset,
        logger: this.cluster.logger,
      });
    } catch (error) {
      this.fail(error);
    }
  }

  #onAssigned(partitions: readonly TopicPartition[]): void {
    this.assignments.add(partitions);
    this.#wake();
  }

  #createGroupStart(): GroupStart | undefined {
    const { cluster, config, membership } = this;
    if (config.group === undefined || config.from !== 'latest' || !config.neverSkips) return undefined;
    return new GroupStart({
      cluster,
      groupId: config.group.groupId,
      isolation: config.isolation,
      membership,
      commits: membership !== undefined || config.commitInterval !== undefined,
      topics: () => this.topicWatcher.topics,
      from: (partition) => this.topicWatcher.chooseStart(partition, 'latest'),
    });
  }

  #createSubscriptionState(budget: ByteBudget, subscription: Subscription): SubscriptionState {
    const { checkCrcs, maxDecompressedSize } = this.config;
    const assignments = new SubscriptionState({
      cluster: this.cluster,
      budget,
      checkCrcs,
      maxDecompressedSize,
      getSerdes: (topic) => subscription.getSerdes(topic),
      onReadable: (partition) => this.source.offer(partition),
      onChanged: () => {
        this.#fetcher.onAssignmentChanged();
        this.source.onAssignmentChanged();
        for (const watcher of this.watchers) watcher();
        this.#wake();
      },
      onTopicRecreated: (partition) => {
        const { fetchOffset, position } = partition;
        partition.resetCause = {
          reason: 'topic-recreated',
          previousOffset: position < 0 ? undefined : position,
        };
        // A new member can get the commit of the current topic before its metadata has that topic's id.
        const isAtCommit = partition.lastCommit?.offset === fetchOffset && partition.highWatermark < 0;
        const asksGroup =
          this.config.group !== undefined && (partition.state.phase === 'finding' || isAtCommit);
        partition.onTopicRecreated();
        // Every record in the recreated topic is new, so read from the start. With `from: 'error'`, treat the
        // old position as out of range instead, so that the application gets an error.
        if (this.config.from === 'error') partition.resetTo(undefined, fetchOffset);
        else partition.resetTo('earliest');
        if (asksGroup) partition.state = { phase: 'finding' };
      },
      interrupt: (partition) => this.interrupt(partition),
      waitForProcessing: (partitions, deadline) => this.source.waitForRevocation(partitions, deadline),
      commit: async (partitions, signal) => {
        if (this.committer.autoCommitActive) await this.committer.commitProcessed(partitions, signal);
      },
      onError: (error) => {
        // A failed commit is not fatal. The next owner of the partition reads the uncommitted records again.
        if (error instanceof KafkaError) this.committer.lastError = error;
        else this.fail(error);
      },
    });
    if (this.#options.onRebalance !== undefined) assignments.listeners.add(this.#options.onRebalance);
    return assignments;
  }
}
