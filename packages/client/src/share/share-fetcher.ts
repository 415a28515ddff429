// Schedules ShareFetch and ShareAcknowledge requests to the leaders of the assigned partitions.
//
// Invariants:
// - Each broker has at most one request in flight, which preserves the order of its share session.
// - A failing broker or partition backs off without delaying the others.
// - At most `maxRecords` records are held (acquired but not acknowledged), except that a broker can round the
//   requested count up to whole batches.
// - Records are acquired only as far as the ShareFetchWindow allows.

import { backoff } from '@moldau/primitives';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import { concatRecords } from '@moldau/protocol/records';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../cluster/cluster.ts';
import { acquireConnectionKey, type ConnectionKeyLease } from '../cluster/connection-keys.ts';
import { fetchChannel } from '../diagnostics/channels.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import type { AcknowledgeType } from './acknowledgements.ts';
import { type HeldRecord, type HeldRecords, type LockLimits, readAcquiredRecords } from './held-records.ts';
import {
  type ShareAcknowledgeOutcome,
  ShareBrokerSession,
  type ShareFetchLimit,
  type ShareFetchResult,
} from './share-broker-session.ts';
import { ShareFetchWindow } from './share-fetch-window.ts';
import type { AcknowledgeResult, ShareConsumerConfig } from './share-options.ts';
import { type SharePartition, sharePartitionKey } from './share-session.ts';

/** Consecutive failures after which the consumer is `stalled`. */
const STALL_THRESHOLD = 3;

export interface ShareFetcherEvents {
  /** Called when new records may be available. */
  received(): void;
  failed(error: KafkaError): void;
  acknowledged(results: readonly AcknowledgeResult[]): void;
}

export interface NamedPartition {
  readonly topic: string;
  readonly partition: SharePartition;
  /**
   * True if the partition is not assigned to this member. The coordinator may not have initialized it yet, so
   * its errors are transient.
   */
  readonly isExtra?: boolean;
}

/** How often to check the locks while the consumer holds records. */
const LOCK_CHECK_MS = 500;
/** Maximum time that closing waits for in-flight requests. */
const CLOSE_TIMEOUT_MS = 5_000;

/** Errors that fail the consumer. */
const FATAL_ERRORS: ReadonlySet<string> = new Set([
  'GROUP_AUTHORIZATION_FAILED',
  'TOPIC_AUTHORIZATION_FAILED',
  'UNSUPPORTED_BY_BROKER',
  'UNSUPPORTED_VERSION',
  'INVALID_REQUEST',
  'PROTOCOL_ERROR',
]);

const STALE_METADATA_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.UNKNOWN_TOPIC_ID,
  ErrorCode.LEADER_NOT_AVAILABLE,
]);

export class ShareFetcher {
  readonly window = new ShareFetchWindow();
  lockLimits: LockLimits;
  readonly #cluster: Cluster;
  readonly #config: ShareConsumerConfig;
  readonly #memberId: string;
  readonly #held: HeldRecords;
  readonly #events: ShareFetcherEvents;
  readonly #brokers = new Map<number, ShareBrokerSession>();
  readonly #topics = new Map<string, string>();
  #assigned: readonly NamedPartition[] = [];
  readonly #brokerBackoff: BackoffTracker<number>;
  /** The backoff of each failing partition, keyed by `sharePartitionKey`. */
  readonly #partitionBackoff: BackoffTracker<string>;
  #timers = new Set<Timer>();
  #lockCheckScheduled = false;
  /** The brokers that hold locks which are due for renewal. */
  readonly #renewalsDue = new Set<ShareBrokerSession>();
  /** Monotonic time at which pending acknowledgements are sent, even if no fetch is due to carry them. */
  #flushAt = Infinity;
  #idleWaiters: (() => void)[] = [];
  #collectors = new Set<AcknowledgeResult[]>();
  #closed = false;
  #paused = false;
  readonly #unsubscribe: () => void;
  readonly #connectionLease: ConnectionKeyLease;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    cluster: Cluster,
    config: ShareConsumerConfig,
    memberId: string,
    topics: readonly string[],
    held: HeldRecords,
    events: ShareFetcherEvents,
  ) {
    this.#cluster = cluster;
    this.#config = config;
    this.lockLimits = { maxProcessingTime: config.maxProcessingTime, maxBufferedTime: Infinity };
    this.#memberId = memberId;
    this.#held = held;
    this.#events = events;
    this.#brokerBackoff = new BackoffTracker(cluster);
    this.#partitionBackoff = new BackoffTracker(cluster);
    this.#connectionLease = acquireConnectionKey(cluster, 'fetch');
    // New metadata might name a leader for a leaderless partition.
    this.#unsubscribe = cluster.onImage(
      () => this.sendRequests(),
      () => topics,
    );
  }

  /** The error of a broker or partition that keeps failing, if any. */
  get stallError(): KafkaError | undefined {
    // A broker that no longer leads an assigned partition is never retried, so its last error is irrelevant.
    this.#brokerBackoff.retain((id) => this.#assigned.some((assigned) => this.#leader(assigned) === id));
    return this.#brokerBackoff.stallError ?? this.#partitionBackoff.stallError;
  }

  assign(partitions: readonly NamedPartition[]): void {
    this.#assigned = partitions;
    for (const { topic, partition } of partitions) this.#topics.set(sharePartitionKey(partition), topic);
    const keys = new Set(partitions.map(({ partition }) => sharePartitionKey(partition)));
    this.#partitionBackoff.retain((key) => keys.has(key));
    this.sendRequests();
  }

  /** Sends any fetches and acknowledgements that are due. */
  sendRequests(): void {
    if (this.#closed || this.#allBusy()) return;
    const now = this.#cluster.clock.monotonic();
    const byLeader = this.#byLeader(now);
    for (const id of byLeader.keys()) this.#getOrCreateSession(id);
    for (const broker of this.#brokers.values()) {
      if (broker.isIdle)
        broker.interruptUnless(this.#wantsOnlyRecords(broker, now) ? (byLeader.get(broker.id) ?? []) : []);
      if (broker.busy || this.#brokerBackoff.isBackingOff(broker.id, now)) continue;
      const requested = byLeader.get(broker.id) ?? [];
      const limit = requested.length === 0 ? undefined : this.#fetchLimit(now, byLeader.size);
      // A renewal cannot be combined with a fetch.
      if (this.#renewalsDue.delete(broker)) {
        const records = this.#expiring(now).renew.filter((held) => held.broker === broker);
        void this.#run(broker, () => broker.renew(records));
      } else if (broker.hasPending && (broker.hasRenewals || (limit === undefined && now >= this.#flushAt))) {
        void this.#run(broker, () => broker.acknowledge());
      } else if (limit !== undefined) {
        void this.#run(broker, async () => {
          this.#handleFetchResults(
            broker,
            requested,
            await broker.fetch(requested, limit, this.#held.size > 0),
          );
        });
      } else if (broker.hasPending) this.#flushSoon();
    }
    if (![...this.#brokers.values()].some(({ hasPending }) => hasPending)) this.#flushAt = Infinity;
  }

  /**
   * Called after the application polled records. Starts the next fetch when the number of undelivered records
   * is down to half of the window. This method runs for every record, so it must be cheap.
   */
  onPolled(now: number): void {
    if (this.#fetchLimit(now, 1) !== undefined) this.sendRequests();
  }

  acknowledge(held: HeldRecord, acknowledgement: AcknowledgeType): void {
    held.broker.add(held.partition, held.raw.offset, acknowledgement);
    if (acknowledgement === 'renew') this.sendRequests();
    else {
      this.#held.remove(held);
      this.#flushSoon();
    }
  }

  /** Stops or resumes acquiring records. Acknowledgements are still sent, and all locks are renewed. */
  setPaused(paused: boolean): void {
    this.#paused = paused;
    this.sendRequests();
  }

  /** Sends all pending acknowledgements and resolves with their results. */
  async commit(): Promise<readonly AcknowledgeResult[]> {
    const results: AcknowledgeResult[] = [];
    this.#collectors.add(results);
    try {
      while (
        !this.#closed &&
        [...this.#brokers.values()].some((broker) => broker.hasPending || broker.acknowledging)
      ) {
        this.#flushAt = 0;
        this.sendRequests();
        await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
      }
    } finally {
      this.#collectors.delete(results);
    }
    return results;
  }

  /** Sends pending acknowledgements and closes all sessions. Never throws. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#unsubscribe();
    for (const timer of this.#timers) timer.cancel();
    const deadline = this.#cluster.clock.monotonic() + CLOSE_TIMEOUT_MS;
    await Promise.all(
      Array.from(this.#brokers.values(), async (broker) => {
        broker.interruptUnless([]);
        while (broker.busy && this.#cluster.clock.monotonic() < deadline && !this.#cluster.closed.aborted) {
          await this.#untilIdle(deadline);
        }
        try {
          if (!broker.busy) await broker.acknowledge(true);
        } catch {
          // Ignore the failure. The broker releases the records anyway when their acquisition locks expire.
        }
        broker.abandon(clientError('CLOSED', 'the share consumer was closed'));
      }),
    );
    this.#connectionLease.release();
    this.#wakeIdle();
  }

  /** Whether every broker has a request in flight. The next response then triggers `sendRequests()`. */
  #allBusy(): boolean {
    return this.#brokers.size > 0 && this.#brokers.values().every(({ busy, isIdle }) => busy && !isIdle);
  }

  #wantsOnlyRecords(broker: ShareBrokerSession, now: number): boolean {
    return this.#held.size === 0 && !broker.hasPending && this.#fetchLimit(now, 1) !== undefined;
  }

  #byLeader(now: number): Map<number, SharePartition[]> {
    const byLeader = new Map<number, SharePartition[]>();
    for (const assigned of this.#assigned) {
      const { partition } = assigned;
      if (this.#partitionBackoff.isBackingOff(sharePartitionKey(partition), now)) continue;
      const leader = this.#leader(assigned);
      if (leader < 0) {
        this.#findLeader(assigned);
        continue;
      }
      const existing = byLeader.get(leader);
      if (existing === undefined) byLeader.set(leader, [partition]);
      else existing.push(partition);
    }
    return byLeader;
  }

  #leader({ topic, partition }: NamedPartition): number {
    return this.#cluster.image.topics.get(topic)?.partitions[partition.partition]?.leader ?? -1;
  }

  /** Counts a missing leader as a failure, and refreshes the metadata. */
  #findLeader({ topic, partition }: NamedPartition): void {
    const error = brokerError(ErrorCode.LEADER_NOT_AVAILABLE, { topic, partition: partition.partition });
    this.#wakeAfter(this.#partitionBackoff.recordFailure(sharePartitionKey(partition), error));
    void this.#refresh();
  }

  #getOrCreateSession(id: number): ShareBrokerSession {
    let broker = this.#brokers.get(id);
    if (broker === undefined) {
      const config = { ...this.#config, connectionKey: this.#connectionLease.key };
      broker = new ShareBrokerSession(id, this.#cluster, config, this.#memberId, (results) =>
        this.#reportResults(results),
      );
      this.#brokers.set(id, broker);
    }
    return broker;
  }

  /**
   * Returns how many records to request from each broker. Returns undefined while the undelivered records
   * fill more than half of the window.
   */
  #fetchLimit(now: number, brokers: number): ShareFetchLimit | undefined {
    const { maxRecords, strictLimit } = this.#config;
    const { undelivered, size } = this.#held;
    const window = Math.min(maxRecords, this.window.size(now));
    if (this.#paused || undelivered * 2 > window) return undefined;
    const count = Math.min(window - undelivered, maxRecords - size);
    if (count <= 0) return undefined;
    // A whole producer batch could be far more than a slow application can process.
    return {
      maxRecords: Math.max(1, Math.floor(count / brokers)),
      strict: strictLimit || window < maxRecords,
    };
  }

  async #run(broker: ShareBrokerSession, send: () => Promise<void>): Promise<void> {
    try {
      await send();
      this.#brokerBackoff.recordSuccess(broker.id);
    } catch (error) {
      this.#handleFailure(error, broker);
    }
    this.#wakeIdle();
    this.sendRequests();
  }

  #handleFailure(error: unknown, broker: ShareBrokerSession): void {
    if (this.#closed) return;
    if (!(error instanceof KafkaError) || FATAL_ERRORS.has(error.code) || error.code === 'CLOSED') {
      const failure =
        error instanceof KafkaError
          ? error
          : clientError('PROTOCOL_ERROR', String(error), { cause: error, broker: String(broker.id) });
      this.#events.failed(failure);
      return;
    }
    this.#held.sessionLost(broker);
    this.#wakeAfter(this.#brokerBackoff.recordFailure(broker.id, error));
    void this.#refresh();
  }

  #handleFetchResults(
    broker: ShareBrokerSession,
    requested: readonly SharePartition[],
    results: readonly ShareFetchResult[],
  ): void {
    const now = this.#cluster.clock.monotonic();
    let isMetadataStale = false;
    // The response omits partitions that have no new records, so every requested partition counts as healthy
    // unless the response has an error for it.
    const healthy = new Set(requested.map(sharePartitionKey));
    for (const { topicId, partition: partitionIndex, data, lockMs } of results) {
      const partition = { topicId, partition: partitionIndex };
      const topic = this.#topics.get(sharePartitionKey(partition));
      if (topic === undefined) continue;
      if (data.errorCode !== 0) {
        const error = brokerError(data.errorCode, {
          message: data.errorMessage,
          topic,
          partition: partitionIndex,
          broker: String(broker.id),
        });
        if (FATAL_ERRORS.has(error.code) && !this.#isTransient(partition, error))
          return this.#events.failed(error);
        isMetadataStale ||= STALE_METADATA_ERRORS.has(data.errorCode);
        healthy.delete(sharePartitionKey(partition));
        this.#wakeAfter(this.#partitionBackoff.recordFailure(sharePartitionKey(partition), error));
        continue;
      }
      const records = readAcquiredRecords(concatRecords(data.records), data.acquiredRecords, (offset) =>
        broker.add(partition, offset, 'gap'),
      );
      this.#held.add(
        records.map((raw) => ({
          topic,
          partition,
          broker,
          raw,
          lockedUntil: 0,
          state: 'buffered',
          deliveredAt: 0,
          onLost: undefined,
        })),
        now,
        lockMs,
      );
      if (fetchChannel.hasSubscribers && records.length > 0)
        fetchChannel.publish({
          clientId: this.#cluster.clientId,
          group: this.#config.group,
          topic,
          partition: partitionIndex,
          records: records.length,
          bytes: data.records?.length ?? 0,
          highWatermark: undefined,
        });
    }
    for (const key of healthy) this.#partitionBackoff.recordSuccess(key);
    if (isMetadataStale) void this.#refresh();
    this.#scheduleLockCheck();
    this.#events.received();
  }

  #isTransient(partition: SharePartition, { code }: KafkaError): boolean {
    const key = sharePartitionKey(partition);
    const isExtra = this.#assigned.some(
      (each) => each.isExtra === true && sharePartitionKey(each.partition) === key,
    );
    return isExtra && code === 'INVALID_REQUEST';
  }

  #reportResults(results: readonly ShareAcknowledgeOutcome[]): void {
    const now = this.#cluster.clock.monotonic();
    const named = results.flatMap(({ topicId, partition, offsets, error, lockMs, automatic }) => {
      if (error === undefined && lockMs > 0) this.#held.renewed({ topicId, partition }, offsets, now, lockMs);
      if (automatic) return [];
      const topic = this.#topics.get(sharePartitionKey({ topicId, partition })) ?? uuidToString(topicId);
      return { topic, partition, offsets, error };
    });
    if (named.length === 0) return;
    for (const collector of this.#collectors) collector.push(...named);
    this.#events.acknowledged(named);
  }

  async #refresh(): Promise<void> {
    try {
      await this.#cluster.refreshMetadata();
    } catch {
      // The next failed request triggers another refresh.
    }
    this.sendRequests();
  }

  #flushSoon(): void {
    if (this.#flushAt < Infinity || this.#closed) return;
    const { acknowledgeLinger } = this.#config;
    this.#flushAt = this.#cluster.clock.monotonic() + acknowledgeLinger;
    this.#wakeAfter(acknowledgeLinger);
  }

  /** Renews, releases and forgets expiring locks for as long as the consumer holds records. */
  #scheduleLockCheck(): void {
    if (this.#lockCheckScheduled || this.#closed || this.#held.size === 0) return;
    this.#lockCheckScheduled = true;
    this.#wakeAfter(Math.min(LOCK_CHECK_MS, this.#held.lockMs / 4), () => {
      this.#lockCheckScheduled = false;
      const now = this.#cluster.clock.monotonic();
      const { renew, release } = this.#expiring(now);
      if (release.length > 0) this.window.reset();
      for (const held of release) this.acknowledge(held, 'release');
      for (const { broker } of renew) this.#renewalsDue.add(broker);
      this.#held.expire(now);
      this.#scheduleLockCheck();
    });
  }

  #expiring(now: number): ReturnType<HeldRecords['expiring']> {
    return this.#held.expiring(now, this.lockLimits, this.#paused);
  }

  #wakeAfter(delay: number, callback: () => void = () => {}): void {
    // A response can arrive after `close()` has cancelled the timers.
    if (this.#closed) return;
    const { clock } = this.#cluster;
    const dueAt = clock.monotonic() + delay;
    const timer = clock.setTimer(delay + 1, () => {
      this.#timers.delete(timer);
      // A timer can fire up to 2 ms early. `sendRequests()` would then find nothing due, and no new timer
      // would be set.
      const remaining = dueAt - clock.monotonic();
      if (remaining > 0) return this.#wakeAfter(remaining, callback);
      callback();
      this.sendRequests();
    });
    this.#timers.add(timer);
  }

  async #untilIdle(deadline: number): Promise<void> {
    const { clock } = this.#cluster;
    let timer: Timer | undefined;
    await new Promise<void>((resolve) => {
      this.#idleWaiters.push(resolve);
      timer = clock.setTimer(Math.max(0, deadline - clock.monotonic()), resolve);
    });
    // Cancel the timer, which would otherwise keep the process alive.
    timer?.cancel();
  }

  #wakeIdle(): void {
    const idleWaiters = this.#idleWaiters;
    this.#idleWaiters = [];
    for (const wake of idleWaiters) wake();
  }
}

interface BackoffState {
  readonly count: number;
  readonly error: KafkaError;
  /** Monotonic time at which the backoff ends, in ms. */
  readonly until: number;
}

/** Tracks a separate retry backoff for each failing broker or partition. */
export class BackoffTracker<Key> {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>;
  readonly #states = new Map<Key, BackoffState>();

  constructor(cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>) {
    this.#cluster = cluster;
  }

  /** Records a failure. Returns the backoff in ms. */
  recordFailure(key: Key, error: KafkaError): number {
    const { clock, random, retryBackoff } = this.#cluster;
    const count = (this.#states.get(key)?.count ?? 0) + 1;
    const delayMs = backoff(retryBackoff, count, random);
    this.#states.set(key, { count, error, until: clock.monotonic() + delayMs });
    return delayMs;
  }

  recordSuccess(key: Key): void {
    this.#states.delete(key);
  }

  /** Forgets the failures of brokers or partitions that are no longer in use. */
  retain(isUsed: (key: Key) => boolean): void {
    for (const key of this.#states.keys()) if (!isUsed(key)) this.#states.delete(key);
  }

  isBackingOff(key: Key, now: number): boolean {
    const state = this.#states.get(key);
    return state !== undefined && now < state.until;
  }

  /** The error of a broker or partition that keeps failing, or undefined if there is none. */
  get stallError(): KafkaError | undefined {
    return this.#states.values().find(({ count }) => count >= STALL_THRESHOLD)?.error;
  }
}
