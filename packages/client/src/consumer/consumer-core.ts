// Wires together the components of a consumer and manages their lifecycle.
//
//   Membership ──> SubscriptionState ──> OffsetFetcher ──> Fetcher ──> BufferedSource ──> loops, run()
//       ^                                                                    │
//       └──────────────────── Committer <──────── processed offsets ─────────┘

import { waitAtMost, type CloseOptions } from '../cluster/close-options.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AssignedPartition } from './assigned-partition.ts';
import { Assignments } from './assignments.ts';
import { Committer } from './commit/committer.ts';
import type { CommonConsumerOptions, ConsumerSettings } from './consumer-options.ts';
import { createOffsetStore, type OffsetStore } from './group/offsets/offset-store.ts';
import { BufferedSource } from './delivery/buffered-source.ts';
import { Delivery } from './delivery/delivery.ts';
import { ByteBudget } from './fetch/byte-budget.ts';
import { Fetcher } from './fetch/fetcher.ts';
import type { GroupOptions, Membership, MembershipState } from './membership.ts';
import { PositionFinder } from './position/position-finder.ts';
import type { Subscription } from './subscription.ts';
import { TopicWatch } from './topic-watch.ts';

export type MembershipFactory = (cluster: Cluster, options: GroupOptions) => Membership;

export interface ConsumerParts {
  readonly cluster: Cluster;
  readonly settings: ConsumerSettings;
  readonly options: CommonConsumerOptions;
  readonly subscription: Subscription;
  /** Whether the application assigns partitions manually. */
  readonly manual: boolean;
  readonly createMembership: MembershipFactory;
  /**
   * Called if the client closes before the consumer. As a listener on the client, it also keeps a started
   * consumer from being garbage collected.
   */
  readonly clientClosed: () => void;
}

/**
 * Fractions of the close timeout by which handlers and the final commit must finish. The rest is for leaving
 * the group.
 */
const OF_HANDLERS = 2 / 3;
const OF_COMMIT = 5 / 6;

export class ConsumerCore {
  readonly cluster: Cluster;
  readonly settings: ConsumerSettings;
  readonly assignments: Assignments;
  readonly source: BufferedSource;
  readonly committer: Committer;
  readonly membership: Membership | undefined;
  readonly offsets: OffsetStore | undefined;
  /** The active loops. */
  readonly deliveries = new Set<Delivery>();
  /** Internal listeners for assignment changes, failure and close. */
  readonly watchers = new Set<() => void>();
  membershipState: MembershipState | undefined;
  started = false;
  closed = false;
  readonly #options: CommonConsumerOptions;
  readonly #clientClosed: () => void;
  readonly #fetcher: Fetcher;
  readonly #finder: PositionFinder;
  readonly topicWatch: TopicWatch;
  #stopListening: () => void = () => {};
  #closing: Promise<void> | undefined;

  constructor(parts: ConsumerParts) {
    const { cluster, settings, options, subscription, manual } = parts;
    this.cluster = cluster;
    this.settings = settings;
    this.#options = options;
    this.#clientClosed = parts.clientClosed;
    const { group } = settings;
    this.membership = group === undefined || manual ? undefined : parts.createMembership(cluster, group);
    this.offsets =
      this.membership ?? (group === undefined ? undefined : createOffsetStore(cluster, group.groupId));
    const budget = new ByteBudget(settings.bufferBytes);
    this.assignments = this.#newAssignments(budget, subscription);
    const { partitions } = this.assignments;
    this.source = new BufferedSource(partitions, {
      drained: (partition) => this.#fetcher.drained(partition),
      waiting: () => this.#fetcher.waitedFor(),
      commit: (signal) => this.committer.commitDone(undefined, signal),
      suspendCommits: () => this.committer.suspend(),
      moved: () => this.#moved(),
      skips: (error) => options.onDeserializationError?.(error) === 'skip',
    });
    this.#fetcher = new Fetcher(cluster, { ...settings, group: group?.groupId }, partitions, budget, {
      received: (partition) => this.source.offer(partition),
      outOfRange: (partition) => {
        partition.resetTo(undefined, partition.fetchOffset);
        this.#finder.wake();
      },
      refused: (error) => this.fail(error),
      isWaitedFor: (partition) => this.source.isWaitedFor(partition),
    });
    const offsets = this.offsets;
    this.#finder = new PositionFinder(
      cluster,
      {
        // Read a recreated topic from the start. `latest` would skip the records produced before it was
        // detected.
        from: (topic) =>
          settings.from !== 'error' && this.topicWatch.madeAnew(topic) ? 'earliest' : settings.from,
        isolation: settings.isolation,
        committed: offsets && ((of, signal) => offsets.committedOnce(of, signal)),
      },
      partitions,
      { found: () => this.#moved(), failed: (error) => this.fail(error) },
    );
    this.committer = new Committer({
      cluster,
      offsets,
      interval: settings.commitInterval,
      partitions,
      report: () => this.deliveries.forEach((delivery) => delivery.report()),
    });
    this.topicWatch = new TopicWatch({
      cluster,
      subscription,
      interval: settings.topicRefresh,
      resolved: (topics) => this.membership?.subscribe(topics),
    });
  }

  /** Joins the group and starts finding positions and fetching. */
  start(): void {
    if (this.started || this.closed) return;
    this.started = true;
    this.#stopListening = this.cluster.onImage((image) => {
      this.assignments.leadersChanged(image);
      this.#moved();
    });
    this.cluster.closed.addEventListener('abort', this.#clientClosed, { once: true });
    if (this.cluster.closed.aborted) return this.#clientClosed();
    this.topicWatch.start();
    this.membership?.start({
      assigned: (partitions) => this.#assigned(partitions),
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
    this.#moved();
  }

  /**
   * Creates the delivery for a loop over all partitions, or over `only`.
   *
   * @throws KafkaError INVALID_STATE if another reader is active
   */
  deliver(only: AssignedPartition | undefined): Delivery {
    const delivery = new Delivery(this.source, only);
    this.deliveries.add(delivery);
    return delivery;
  }

  /**
   * Ends stream loops that outlived `partitionStreams()`. Their current records are redelivered to the next
   * reader.
   */
  endDeliveries(): void {
    for (const delivery of this.deliveries) delivery.end();
    this.deliveries.clear();
  }

  /** Makes loops return their undelivered records of this partition to its buffer. */
  interrupt(partition: AssignedPartition): void {
    for (const delivery of this.deliveries) delivery.interrupt(partition);
  }

  /** Wakes the offset fetcher and the fetcher after a position change. */
  moved(): void {
    this.#moved();
  }

  fail(error: unknown): void {
    this.source.fail(error);
    for (const watcher of this.watchers) watcher();
  }

  /** Commits processed offsets and leaves the group after a fatal error, without closing. Never rejects. */
  async abandon(): Promise<void> {
    await this.commitFinished().catch(() => {});
    await this.membership?.leave().catch(() => {});
    if (!this.closed) this.assignments.clear('the consumer has failed');
  }

  /** @throws KafkaError CLOSED if the consumer or the client is closed */
  open(): void {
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
    return this.#closing;
  }

  async #close(leave: boolean, timeout: number, running: Promise<unknown> | undefined): Promise<void> {
    const { clock } = this.cluster;
    const begun = clock.monotonic();
    const until = (share: number): number => Math.max(0, begun + timeout * share - clock.monotonic());
    this.closed = true;
    this.cluster.closed.removeEventListener('abort', this.#clientClosed);
    this.source.close();
    // Stop delivering. Further records could not be committed and may already belong to another member.
    for (const partition of this.assignments.partitions.values()) this.interrupt(partition);
    for (const watcher of this.watchers) watcher();
    this.committer.stop();
    this.topicWatch.close();
    this.#finder.close();
    const fetcherClosed = this.#fetcher.close();
    // A hung handler must not block the close.
    const inWork = running ?? this.committer.givenBack;
    if (inWork !== undefined) await waitAtMost(clock, until(OF_HANDLERS), inWork);
    let failure: unknown;
    await this.commitFinished(until(OF_COMMIT)).catch((error: unknown) => (failure = error));
    const left = this.membership?.leave(leave).catch((error: unknown) => (failure ??= error));
    if (left !== undefined) await waitAtMost(clock, until(1), left);
    await waitAtMost(clock, until(1), fetcherClosed);
    this.#stopListening();
    this.assignments.clear('the consumer was closed');
    // Ignore non-retriable errors. A fenced member has nothing to commit and no group to leave.
    if (failure instanceof KafkaError && failure.retriable) throw failure;
  }

  /**
   * Runs the final auto-commit within `timeout` ms. If the coordinator is unavailable for longer,
   * redelivering records is better than blocking shutdown.
   *
   * @throws KafkaError if the commit fails or times out
   */
  async commitFinished(timeout = this.cluster.closeTimeout): Promise<void> {
    if (!this.committer.automatic || this.cluster.closed.aborted) return;
    let failure: unknown;
    const late = new AbortController();
    const committed = this.committer
      .commitDone(undefined, late.signal)
      .catch((error: unknown) => (failure ??= error));
    await waitAtMost(this.cluster.clock, timeout, committed, () => {
      failure = clientError(
        'TIMED_OUT',
        `the final commit did not complete within ${Math.round(timeout)} ms`,
        {
          retriable: true,
          group: this.settings.group?.groupId,
        },
      );
      late.abort(failure);
    });
    if (failure !== undefined) throw failure;
  }

  #moved(): void {
    if (!this.started || this.closed) return;
    this.#finder.wake();
    this.#fetcher.wake();
  }

  #assigned(partitions: readonly TopicPartition[]): void {
    this.assignments.add(partitions);
    this.#moved();
  }

  #newAssignments(budget: ByteBudget, subscription: Subscription): Assignments {
    const { checkCrcs, maxDecompressedSize } = this.settings;
    const assignments = new Assignments({
      cluster: this.cluster,
      budget,
      checkCrcs,
      maxDecompressedSize,
      serdesOf: (topic) => subscription.serdesOf(topic),
      ready: (partition) => this.source.offer(partition),
      changed: () => {
        this.source.changed();
        for (const watcher of this.watchers) watcher();
        this.#moved();
      },
      madeAnew: (partition) => {
        const { fetchOffset } = partition;
        partition.madeAnew();
        // Whatever is in the new log has come since: all of it is to be read, unless the application wants to decide.
        if (this.settings.from === 'error') partition.resetTo(undefined, fetchOffset);
        else partition.resetTo('earliest');
      },
      interrupt: (partition) => this.interrupt(partition),
      workEnded: (partitions, deadline) => this.source.revoking(partitions, deadline),
      commit: async (partitions, signal) => {
        if (this.committer.automatic) await this.committer.commitDone(partitions, signal);
      },
      failed: (error) => {
        // A failed commit is not fatal. The next owner of the partition reads the uncommitted records again.
        if (error instanceof KafkaError) this.committer.trouble = error;
        else this.fail(error);
      },
    });
    if (this.#options.onRebalance !== undefined) assignments.listeners.add(this.#options.onRebalance);
    return assignments;
  }
}
