// Prefetches records while the application processes earlier ones. Each broker has at most one fetch in
// flight. A fetch is sent when a partition has buffer space and the byte budget (the consumer's memory limit)
// allows it.
//
//             wake()                 ┌────────── response ───────────┐
//               v                    v                               │
//   partitions ──> plan ──> per broker: in flight? budget? ──> Fetch (session)
//
// A partition is draining if its buffer is full but the application is reading it. A fetch is delayed by a
// few ms so that it can include such a partition. Otherwise the partition could not be fetched until that
// fetch's long poll ended. If the buffer does not drain in time, the partition is marked as slow.
//
// When the budget is exhausted, a partition is still fetched if its buffer is empty and a reader is waiting
// for it. Each such partition exceeds the budget by at most one batch. Without this exception the consumer
// could deadlock, because the application might not read the other buffers until that reader gets records.
//
// Invariants:
// - A response is ignored for partitions whose position changed after the request was sent.
// - A slow, paused or backpressured partition never holds up the fetches of other partitions, even if its
//   buffer uses up the budget.
// - After `close()`, only the requests that close the fetch sessions are sent.

import { backoff } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  fetchRequest,
  type FetchRequest,
  fetchResponse,
  newFetchRequest,
} from '@moldau/protocol/messages/fetch';
import type { Timer } from '@moldau/runtime';
import type { BrokerResponse, Cluster } from '../../cluster/cluster.ts';
import { acquireConnectionKey, type ConnectionKeyLease } from '../../cluster/connection-keys.ts';
import { brokerError, KafkaError } from '../../errors/kafka-error.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import type { ByteBudget } from './byte-budget.ts';
import { type BrokerPlan, chooseBroker, partitionAllowance, type RequestedPartition } from './fetch-plan.ts';
import { FetchPlanner } from './fetch-planner.ts';
import {
  type FetchEvents,
  FetchResponseHandler,
  type FetchResponseMessage,
} from './fetch-response-handler.ts';
import { type FetchSessionHandler, isSessionError, type SessionRequest } from './fetch-session.ts';
import { FetchSizer, measureFetchResponse, responseLimitFor } from './fetch-sizer.ts';
import { MinorGcTrigger } from './minor-gc-trigger.ts';

export interface FetcherOptions {
  readonly group: string | undefined;
  readonly isolation: 'read_committed' | 'read_uncommitted';
  readonly minBytes: number;
  /** Maximum time in ms that the broker waits for `minBytes`. */
  readonly maxWait: number;
  readonly maxBytes: number;
  readonly maxBytesPerPartition: number;
  readonly rack: string;
}

export interface FetcherEvents extends FetchEvents {
  /** Returns whether a reader is waiting for this partition. */
  hasWaitingReader(partition: AssignedPartition): boolean;
}

/** The fetch state of one broker. */
interface BrokerFetchState {
  readonly session: FetchSessionHandler<RequestedPartition>;
  readonly sizer: FetchSizer;
  inFlight: boolean;
  retryAt: number;
  failures: number;
  /**
   * Monotonic time since which the next fetch has been delayed for draining partitions. Undefined if it is
   * not delayed.
   */
  waitingSince: number | undefined;
}

const fetchApi = { request: fetchRequest, response: fetchResponse };
/** Maximum time that a fetch waits for draining partitions. */
const DRAIN_WAIT_MS = 10;
/** Cap on `fetch.max.wait.ms` while a draining or slow partition is left out of the fetch. */
const SHORT_MAX_WAIT_MS = 50;
/** The last Fetch version that identifies topics by name. */
const LAST_VERSION_WITH_NAMES = 12;
/**
 * With fewer free bytes than this, the budget counts as exhausted, because a fetch would be too small to be
 * worthwhile.
 */
const MIN_FREE_BYTES = 16 * 1024;
const CLOSE_TIMEOUT_MS = 1000;

export class Fetcher {
  readonly #cluster: Cluster;
  readonly #options: FetcherOptions;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #budget: ByteBudget;
  readonly #events: FetcherEvents;
  readonly #planner: FetchPlanner;
  readonly #responseHandler: FetchResponseHandler;
  readonly #gcTrigger = new MinorGcTrigger();
  readonly #brokerStates = new Map<number, BrokerFetchState>();
  /**
   * Selects this consumer's dedicated connection to each broker, so that its long polls do not delay other
   * consumers.
   */
  readonly #connectionLease: ConnectionKeyLease;
  readonly #closing = new AbortController();
  #wakeScheduled = false;
  /** Whether a partition was skipped because the budget is exhausted. */
  #budgetExhausted = false;
  #timer: Timer | undefined;
  #timerAt = Infinity;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    cluster: Cluster,
    options: FetcherOptions,
    partitions: ReadonlyMap<string, AssignedPartition>,
    budget: ByteBudget,
    events: FetcherEvents,
  ) {
    this.#cluster = cluster;
    this.#options = options;
    this.#partitions = partitions;
    this.#budget = budget;
    this.#events = events;
    this.#connectionLease = acquireConnectionKey(cluster, 'fetch');
    this.#responseHandler = new FetchResponseHandler(cluster, options, budget, events);
    this.#planner = new FetchPlanner(cluster, partitions, options.isolation);
  }

  /** Schedules a check for new fetches. Calls in the same tick are coalesced. */
  wake(): void {
    if (this.#wakeScheduled || this.#closing.signal.aborted) return;
    this.#wakeScheduled = true;
    queueMicrotask(() => {
      this.#wakeScheduled = false;
      this.#sendFetches();
    });
  }

  onAssignmentChanged(): void {
    this.#planner.requireFullScan();
  }

  /** Called when records of the partition were read or processed. */
  onDrained(partition: AssignedPartition): void {
    const { buffer, paused } = partition;
    if (this.#budgetExhausted && (paused || this.#hasCapacity)) return this.wake();
    if (this.#wakeScheduled || buffer.unreadBytes >= this.#allowance) return;
    // A plan visits every active partition, and the response of the fetch in flight causes one anyway.
    const broker = chooseBroker(partition, this.#cluster.image, this.#cluster.clock.monotonic());
    if (this.#brokerStates.get(broker)?.inFlight !== true) this.wake();
  }

  /** Called when a reader starts waiting for records. */
  onReaderWaiting(): void {
    if (this.#budgetExhausted) this.wake();
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    this.#timer?.cancel();
    this.#connectionLease.release();
    if (this.#cluster.closed.aborted) return;
    await Promise.all([...this.#brokerStates].map(([broker, state]) => this.#endSession(broker, state)));
  }

  async #endSession(broker: number, state: BrokerFetchState): Promise<void> {
    const closingRequest = state.session.close();
    if (closingRequest === undefined) return;
    const request = this.#buildRequest(closingRequest, 0, 1);
    try {
      // Use the main connection, so that the request does not wait for a long poll on the fetch connection.
      // Fetch sessions are not tied to a connection.
      await this.#cluster.request(broker, fetchApi, request, { timeout: CLOSE_TIMEOUT_MS, minVersion: 7 });
    } catch {
      // Ignore the error. The broker evicts an unused session eventually.
    }
  }

  get #allowance(): number {
    return partitionAllowance(this.#budget.limit, this.#partitions.size, this.#options.maxBytesPerPartition);
  }

  #sendFetches(): void {
    if (this.#closing.signal.aborted) return;
    this.#budgetExhausted = false;
    const now = this.#cluster.clock.monotonic();
    const plan = this.#planner.plan(now, this.#allowance);
    let next = plan.nextRetry;
    if (plan.leaderless.length > 0) next = Math.min(next, this.#refreshLeaders(plan.leaderless, now));
    for (const [broker, brokerPlan] of plan.brokers) {
      next = Math.min(next, this.#maybeFetch(broker, brokerPlan, now));
    }
    this.#arm(next, now);
  }

  /**
   * Sends a fetch to the broker if possible. Returns the monotonic time at which to retry, or Infinity if
   * no timer is needed.
   */
  #maybeFetch(broker: number, plan: BrokerPlan, now: number): number {
    let state = this.#brokerStates.get(broker);
    if (state === undefined) {
      state = {
        session: this.#planner.sessionOf(broker).session,
        sizer: new FetchSizer(this.#options.maxBytes),
        inFlight: false,
        retryAt: 0,
        failures: 0,
        waitingSince: undefined,
      };
      this.#brokerStates.set(broker, state);
    }
    if (state.inFlight || plan.requested.size + state.session.idle.size === 0) return Infinity;
    if (state.retryAt > now) return state.retryAt;
    if (!this.#hasCapacity && !this.#evictPaused()) {
      this.#budgetExhausted = true;
      this.#keepAwaited(state, plan);
      if (plan.requested.size + state.session.idle.size === 0) return Infinity;
    }
    if (plan.draining.length > 0) {
      state.waitingSince ??= now;
      if (now < state.waitingSince + DRAIN_WAIT_MS) return state.waitingSince + DRAIN_WAIT_MS;
      for (const partition of plan.draining) partition.slow = true;
    }
    state.waitingSince = undefined;
    this.#planner.prepare(broker, plan.requested, now);
    void this.#fetch(broker, state, plan);
    return Infinity;
  }

  /** Restricts the next fetch to the partitions that have an empty buffer and a waiting reader. */
  #keepAwaited({ session }: BrokerFetchState, { requested }: BrokerPlan): void {
    for (const { assigned } of [...requested.values(), ...session.idle.values()]) {
      if (assigned.buffer.retainedBytes === 0 && this.#events.hasWaitingReader(assigned)) continue;
      assigned.markChanged();
      requested.delete(assigned.key);
    }
  }

  get #hasCapacity(): boolean {
    return this.#budget.idle || this.#budget.free >= MIN_FREE_BYTES;
  }

  /**
   * Evicts the buffers of paused partitions, which could otherwise use up the budget and starve the other
   * partitions. The evicted records are fetched again on resume. Returns whether the budget now has capacity.
   */
  #evictPaused(): boolean {
    for (const partition of this.#partitions.values()) {
      if (!partition.paused || partition.hasUnprocessed || partition.buffer.retainedBytes === 0) continue;
      if (partition.state.phase !== 'ready') continue;
      partition.startAt(partition.position, partition.processedEpoch, false);
    }
    return this.#hasCapacity;
  }

  async #fetch(broker: number, state: BrokerFetchState, plan: BrokerPlan): Promise<void> {
    state.inFlight = true;
    const { maxWait } = this.#options;
    const responseLimit = Math.min(state.sizer.bytes, responseLimitFor(this.#allowance));
    const requestMaxBytes = this.#budget.idle
      ? responseLimit
      : Math.min(responseLimit, Math.max(MIN_FREE_BYTES, this.#budget.free));
    let requestedBytes = state.session.idle.size * this.#allowance;
    for (const { maxBytes: bytes } of state.session.active.values()) requestedBytes += bytes;
    const reserved = Math.min(requestMaxBytes, requestedBytes);
    this.#budget.reserve(reserved);
    const wait =
      plan.draining.length > 0 || this.#hasSlowPartition(plan)
        ? Math.min(SHORT_MAX_WAIT_MS, maxWait)
        : maxWait;
    const dueAt = this.#cluster.clock.monotonic() + wait;
    let sessionRequest: SessionRequest | undefined;
    let response: BrokerResponse<FetchResponseMessage> | undefined;
    let failure: unknown;
    try {
      response = await this.#cluster.request(
        broker,
        fetchApi,
        (version) => {
          sessionRequest ??= state.session.build(version > LAST_VERSION_WITH_NAMES);
          return this.#buildRequest(sessionRequest, wait, requestMaxBytes, version);
        },
        {
          connectionKey: this.#connectionLease.key,
          brokerWaitMs: wait,
          disconnectOnTimeout: true,
          signal: this.#closing.signal,
          ...(state.session.hasTopicIds ? {} : { maxVersion: LAST_VERSION_WITH_NAMES }),
        },
      );
    } catch (error) {
      failure = error;
    }
    state.inFlight = false;
    this.#budget.unreserve(reserved);
    if (this.#closing.signal.aborted) return;
    if (response === undefined) this.#handleFailure(broker, state, failure);
    else this.#handleResponse(broker, state, response, dueAt);
    this.wake();
  }

  /**
   * Whether a slow partition is left out of this fetch, typically because its buffer is full. The long poll
   * must then be short, so that the partition can join the next fetch soon.
   */
  #hasSlowPartition(plan: BrokerPlan): boolean {
    for (const partition of this.#planner.active) {
      if (
        partition.slow &&
        !partition.backpressured &&
        !partition.paused &&
        !plan.requested.has(partition.key)
      )
        return true;
    }
    return false;
  }

  #handleResponse(
    broker: number,
    state: BrokerFetchState,
    response: BrokerResponse<FetchResponseMessage>,
    dueAt: number,
  ): void {
    const { message } = response;
    if (message.errorCode !== ErrorCode.NONE) {
      state.session.handleError(errorName(message.errorCode));
      const retrySoon = isSessionError(message.errorCode) && state.failures === 0;
      state.failures++;
      if (!retrySoon) state.retryAt = this.#cluster.clock.monotonic() + this.#backoff(state.failures);
      // One session error is routine, but a broker that also rejects the new session blocks the consumer.
      if (!retrySoon || message.errorCode === ErrorCode.INCONSISTENT_TOPIC_ID) {
        const error = brokerError(message.errorCode, { broker: String(broker) });
        const partitions = state.session.all().map(({ assigned }) => assigned);
        this.#responseHandler.recordFailure(partitions, error);
      }
      return;
    }
    state.failures = 0;
    state.session.handleResponse(message.sessionId);
    const size = measureFetchResponse(message);
    state.sizer.update(size);
    this.#gcTrigger.onResponse(size);
    this.#responseHandler.handle(broker, this.#planner.sessionOf(broker), response, dueAt);
  }

  #handleFailure(broker: number, state: BrokerFetchState, failure: unknown): void {
    state.session.handleError();
    state.failures++;
    state.retryAt = this.#cluster.clock.monotonic() + this.#backoff(state.failures);
    const error =
      failure instanceof KafkaError
        ? failure
        : new KafkaError('PROTOCOL_ERROR', {
            message: String(failure),
            broker: String(broker),
            cause: failure,
          });
    if (error.code === 'CLOSED') return;
    const partitions = state.session.all().map(({ assigned }) => assigned);
    for (const partition of partitions) partition.preferredUntil = 0;
    this.#responseHandler.recordFailure(partitions, error);
  }

  #backoff(failures: number): number {
    return backoff(this.#cluster.retryBackoff, failures, this.#cluster.random);
  }

  #refreshLeaders(partitions: readonly AssignedPartition[], now: number): number {
    const until = now + this.#backoff(1 + Math.max(...partitions.map(({ failures }) => failures)));
    for (const partition of partitions) {
      const { topic, partition: number } = partition;
      const known = this.#cluster.image.topics.get(topic)?.partitions[number] !== undefined;
      const code = known ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      partition.backOff(until, brokerError(code, { topic, partition: number }));
    }
    const topics = [...new Set(partitions.map(({ topic }) => topic))];
    // refreshMetadata() covers only the topics that the metadata cache tracks, so look these topics up first.
    this.#cluster
      .topics(topics, { allowMissing: true })
      .then(() => this.#cluster.refreshMetadata())
      .catch(() => {});
    return until;
  }

  #buildRequest(
    session: SessionRequest,
    maxWaitMs: number,
    maxBytes: number,
    version = Infinity,
  ): FetchRequest {
    const { minBytes, isolation, rack } = this.#options;
    return newFetchRequest({
      maxWaitMs,
      minBytes,
      maxBytes,
      isolationLevel: isolation === 'read_committed' ? 1 : 0,
      sessionId: session.sessionId,
      sessionEpoch: session.sessionEpoch,
      topics: session.topics,
      // Before version 7 there are no sessions and no forgotten topics.
      forgottenTopicsData: version >= 7 ? session.forgotten : [],
      rackId: rack,
    });
  }

  #arm(at: number, now: number): void {
    if (at === this.#timerAt) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = at;
    if (at === Infinity) return;
    this.#timer = this.#cluster.clock.setTimer(Math.max(1, at - now), () => {
      this.#timerAt = Infinity;
      this.wake();
    });
  }
}
