// Prefetches records while the application processes earlier ones. Each broker has at most one fetch in
// flight. A fetch is sent when a partition has buffer space and the byte budget allows it.
//
//             wake()                 ┌────────── response ───────────┐
//               v                    v                               │
//   partitions ──> plan ──> per broker: in flight? budget? ──> Fetch (session)
//
// A fetch waits a few ms for a partition whose buffer is being drained. Otherwise that partition would have
// to wait for the whole long poll.
//
// When the budget is exhausted, empty partitions with a waiting reader are still fetched, exceeding it by at
// most one batch each. The other buffers may never be read before that reader makes progress.
//
// Invariants:
// - A response is ignored for partitions whose position changed after the request.
// - No fetch waits for a slow, paused or held partition, or for its memory.
// - After `close()`, only the requests that close the sessions are sent.

import { ErrorCode, errorName } from '@moldau/protocol';
import {
  fetchRequest,
  fetchResponse,
  newFetchRequest,
  type FetchRequest,
} from '@moldau/protocol/generated/fetch.ts';
import type { Timer } from '@moldau/runtime';

import type { BrokerAnswer, Cluster } from '../../cluster/cluster.ts';
import { takeLane, type TakenLane } from '../../cluster/numbered-lanes.ts';
import { brokerError, KafkaError } from '../../errors/kafka-error.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import { answerSize } from './answer-size.ts';
import { FetchAnswers, type FetchEvents, type FetchResponseMessage } from './fetch-answers.ts';
import type { ByteBudget } from './byte-budget.ts';
import { planFetches, shareOf, type BrokerPlan } from './fetch-plan.ts';
import { FetchSession, isSessionError, type SessionRequest } from './fetch-session.ts';
import { frameOf, FrameSize } from './frame-size.ts';
import { YoungCollections } from './young-collections.ts';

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
  isWaitedFor(partition: AssignedPartition): boolean;
}

/** The fetch state of one broker. */
interface Line {
  readonly session: FetchSession;
  readonly frames: FrameSize;
  inFlight: boolean;
  retryAt: number;
  failures: number;
  /** Monotonic time since which a fetch has been waiting for draining partitions. */
  waitingSince: number | undefined;
}

const API = { request: fetchRequest, response: fetchResponse };
/** Maximum time that a fetch waits for draining partitions. */
const WAIT_FOR_DRAINING = 10;
/** Cap on the broker's wait time while a partition is draining. */
const SHORT_WAIT = 50;
/** The last Fetch version that identifies topics by name. */
const LAST_WITH_NAMES = 12;
/** A fetch is not worth sending with less free budget than this. */
const LEAST_FREE = 16 * 1024;
const CLOSE_TIMEOUT = 1000;

export class Fetcher {
  readonly #cluster: Cluster;
  readonly #options: FetcherOptions;
  readonly #partitions: ReadonlyMap<string, AssignedPartition>;
  readonly #budget: ByteBudget;
  readonly #events: FetcherEvents;
  readonly #answers: FetchAnswers;
  readonly #collections = new YoungCollections();
  readonly #lines = new Map<number, Line>();
  /** Dedicated connections, so that a long poll does not delay other consumers. */
  readonly #lane: TakenLane;
  readonly #closing = new AbortController();
  #woken = false;
  /** Whether a partition was skipped because the budget is exhausted. */
  #short = false;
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
    this.#lane = takeLane(cluster, 'fetch');
    this.#answers = new FetchAnswers(cluster, options, partitions, budget, events);
  }

  /** Schedules a check for new fetches. Calls in the same tick are coalesced. */
  wake(): void {
    if (this.#woken || this.#closing.signal.aborted) return;
    this.#woken = true;
    queueMicrotask(() => {
      this.#woken = false;
      this.#look();
    });
  }

  /** Called when records of the partition were read or processed. */
  drained({ buffer, paused }: AssignedPartition): void {
    if (buffer.unread < this.#share || (this.#short && (paused || this.#hasRoom))) this.wake();
  }

  /** Called when a reader starts waiting for records. */
  waitedFor(): void {
    if (this.#short) this.wake();
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    this.#timer?.cancel();
    this.#lane.release();
    if (this.#cluster.closed.aborted) return;
    await Promise.all([...this.#lines].map(([broker, line]) => this.#endSession(broker, line)));
  }

  async #endSession(broker: number, line: Line): Promise<void> {
    const end = line.session.close();
    if (end === undefined) return;
    const request = this.#request(end, 0, 1);
    try {
      // Use the main connection, so as not to queue after a long poll. Sessions are not tied to a connection.
      await this.#cluster.request(broker, API, request, { timeout: CLOSE_TIMEOUT, minVersion: 7 });
    } catch {
      // The broker evicts the session eventually.
    }
  }

  get #share(): number {
    return shareOf(this.#budget.limit, this.#partitions.size, this.#options.maxBytesPerPartition);
  }

  #look(): void {
    if (this.#closing.signal.aborted) return;
    this.#short = false;
    const now = this.#cluster.clock.monotonic();
    const plan = planFetches(this.#partitions.values(), this.#cluster.image, now, this.#share);
    let next = plan.nextRetry;
    if (plan.leaderless.length > 0) next = Math.min(next, this.#askForLeaders(plan.leaderless, now));
    for (const [broker, brokerPlan] of plan.brokers) {
      next = Math.min(next, this.#consider(broker, brokerPlan, now));
    }
    this.#arm(next, now);
  }

  /** Sends a fetch to the broker if possible. Returns the time of the next check. */
  #consider(broker: number, plan: BrokerPlan, now: number): number {
    let line = this.#lines.get(broker);
    if (line === undefined) {
      line = {
        session: new FetchSession(),
        frames: new FrameSize(this.#options.maxBytes),
        inFlight: false,
        retryAt: 0,
        failures: 0,
        waitingSince: undefined,
      };
      this.#lines.set(broker, line);
    }
    if (line.inFlight || plan.wanted.size === 0) return Infinity;
    if (line.retryAt > now) return line.retryAt;
    if (!this.#hasRoom && !this.#emptyPaused()) {
      this.#short = true;
      for (const [key, partition] of plan.partitions) {
        if (partition.buffer.alive === 0 && this.#events.isWaitedFor(partition)) continue;
        plan.partitions.delete(key);
        plan.wanted.delete(key);
      }
      if (plan.wanted.size === 0) return Infinity;
    }
    if (plan.draining.length > 0) {
      line.waitingSince ??= now;
      if (now < line.waitingSince + WAIT_FOR_DRAINING) return line.waitingSince + WAIT_FOR_DRAINING;
      for (const partition of plan.draining) partition.slow = true;
    }
    line.waitingSince = undefined;
    void this.#fetch(broker, line, plan);
    return Infinity;
  }

  get #hasRoom(): boolean {
    return this.#budget.idle || this.#budget.free >= LEAST_FREE;
  }

  /**
   * Evicts the buffers of paused partitions, which could otherwise starve the rest. They are fetched again on
   * resume. Returns whether the budget now has capacity.
   */
  #emptyPaused(): boolean {
    for (const partition of this.#partitions.values()) {
      if (!partition.paused || partition.inWork || partition.buffer.alive === 0) continue;
      if (partition.state.phase !== 'ready') continue;
      partition.startAt(partition.position, partition.doneEpoch, false);
    }
    return this.#hasRoom;
  }

  async #fetch(broker: number, line: Line, plan: BrokerPlan): Promise<void> {
    line.inFlight = true;
    const { maxWait } = this.#options;
    const frame = Math.min(line.frames.bytes, frameOf(this.#share));
    const most = this.#budget.idle ? frame : Math.min(frame, Math.max(LEAST_FREE, this.#budget.free));
    let asked = 0;
    for (const { maxBytes: bytes } of plan.wanted.values()) asked += bytes;
    const reserved = Math.min(most, asked);
    this.#budget.reserve(reserved);
    const lives = new Map([...plan.partitions].map(([key, { life }]) => [key, life]));
    const wait = plan.draining.length > 0 || this.#someSlow(plan) ? Math.min(SHORT_WAIT, maxWait) : maxWait;
    let session: SessionRequest | undefined;
    let answer: BrokerAnswer<FetchResponseMessage> | undefined;
    let failure: unknown;
    try {
      answer = await this.#cluster.request(
        broker,
        API,
        (version) => {
          session ??= line.session.next(plan.wanted, version > LAST_WITH_NAMES);
          return this.#request(session, wait, most, version);
        },
        {
          lane: this.#lane.name,
          brokerWaits: wait,
          endsConnection: true,
          signal: this.#closing.signal,
          ...(plan.withIds ? {} : { maxVersion: LAST_WITH_NAMES }),
        },
      );
    } catch (error) {
      failure = error;
    }
    line.inFlight = false;
    this.#budget.unreserve(reserved);
    if (this.#closing.signal.aborted) return;
    if (answer === undefined) this.#failed(broker, line, plan, failure);
    else this.#answered(broker, line, plan, answer.message, lives);
    this.wake();
  }

  /** Whether a slow partition was left out with a full buffer. The long poll must then be short. */
  #someSlow(plan: BrokerPlan): boolean {
    for (const partition of this.#partitions.values()) {
      if (partition.slow && !partition.held && !partition.paused && !plan.partitions.has(partition.key))
        return true;
    }
    return false;
  }

  #answered(
    broker: number,
    line: Line,
    plan: BrokerPlan,
    message: FetchResponseMessage,
    lives: ReadonlyMap<string, number>,
  ): void {
    if (message.errorCode !== ErrorCode.NONE) {
      line.session.failed(errorName(message.errorCode));
      const retrySoon = isSessionError(message.errorCode) && line.failures === 0;
      line.failures++;
      if (!retrySoon) line.retryAt = this.#cluster.clock.monotonic() + this.#backoff(line.failures);
      if (!isSessionError(message.errorCode) || message.errorCode === ErrorCode.INCONSISTENT_TOPIC_ID) {
        const error = brokerError(message.errorCode, { broker: String(broker) });
        this.#answers.trouble(plan.partitions.values(), error);
      }
      return;
    }
    line.failures = 0;
    line.session.answered(message.sessionId);
    const size = answerSize(message);
    line.frames.answered(size);
    this.#collections.arrived(size);
    this.#answers.take(broker, plan, message, lives);
  }

  #failed(broker: number, line: Line, plan: BrokerPlan, failure: unknown): void {
    line.session.failed();
    line.failures++;
    line.retryAt = this.#cluster.clock.monotonic() + this.#backoff(line.failures);
    const error =
      failure instanceof KafkaError
        ? failure
        : new KafkaError('PROTOCOL_ERROR', {
            message: String(failure),
            broker: String(broker),
            cause: failure,
          });
    if (error.code === 'CLOSED') return;
    for (const partition of plan.partitions.values()) partition.preferredUntil = 0;
    this.#answers.trouble(plan.partitions.values(), error);
  }

  #backoff(failures: number): number {
    const { initial, max } = this.#cluster.retryBackoff;
    return Math.min(max, initial * 2 ** Math.min(failures - 1, 20));
  }

  #askForLeaders(partitions: readonly AssignedPartition[], now: number): number {
    const until = now + this.#backoff(1 + Math.max(...partitions.map(({ failures }) => failures)));
    for (const partition of partitions) {
      const { topic, partition: number } = partition;
      const known = this.#cluster.image.topics.get(topic)?.partitions[number] !== undefined;
      const code = known ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      partition.backOff(until, brokerError(code, { topic, partition: number }));
    }
    const topics = [...new Set(partitions.map(({ topic }) => topic))];
    // A refresh covers only tracked topics, so request these first.
    this.#cluster
      .topics(topics, { allowMissing: true })
      .then(() => this.#cluster.refreshMetadata('a partition has no leader to fetch from'))
      .catch(() => {});
    return until;
  }

  #request(session: SessionRequest, maxWaitMs: number, maxBytes: number, version = Infinity): FetchRequest {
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
