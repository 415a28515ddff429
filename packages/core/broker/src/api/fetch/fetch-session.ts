// A fetch session (KIP-227) remembers a consumer's partitions, so that requests and responses contain only
// changes.
//
//   client                                     broker
//   full fetch, id 0, epoch 0      -------->   creates session 7     --> all partitions, session id 7
//   id 7, epoch 1, changes only    -------->   updates the session   --> changed partitions only
//   id 7, epoch 2 ...
//   id 7, epoch -1                 -------->   closes the session    --> all partitions
//
// Invariants:
// - A partition that returned data moves to the back of its session's read order, so no partition starves.
// - A session accepts each epoch once, and serves one fetch at a time.
// - A removed session watches no partition.
// - There are never more sessions than slots.
// - When all slots are taken, a new session evicts a larger session that was used within the last two minutes
//   only if the larger session's client holds more than a fair share of the slots (resources/fair-pool.ts).
// - When there are too many partitions, the largest session is evicted first.
import { ErrorCode } from '@moldau/protocol';
import type { FetchRequest } from '@moldau/protocol/messages/fetch';
import type { Random } from '@moldau/runtime';
import { nextInt32 } from '../../resources/int32-counter.ts';
import { FairPool, type PoolClient, toHolderPath } from '../../resources/fair-pool.ts';
import { type FetchTargets, TOPIC_IDS_VERSION } from './fetch-targets.ts';

export const INITIAL_EPOCH = 0;
export const FINAL_EPOCH = -1;

export class FetchSession {
  readonly id: number;
  readonly usesTopicIds: boolean;
  readonly targets: FetchTargets;
  #epoch = 1;
  createdMs: number;
  lastUsedMs: number;
  /** True while a fetch uses the session. */
  isInUse = false;

  constructor(id: number, usesTopicIds: boolean, targets: FetchTargets, nowMs: number) {
    this.id = id;
    this.usesTopicIds = usesTopicIds;
    this.targets = targets;
    this.createdMs = nowMs;
    this.lastUsedMs = nowMs;
  }

  /**
   * Validates an incremental request and advances the epoch. On NONE, the caller applies the request to
   * `targets`. On an error, the client must start a new session.
   */
  accept(request: FetchRequest, version: number, nowMs: number): ErrorCode {
    if (this.isInUse || request.sessionEpoch !== this.#epoch) return ErrorCode.INVALID_FETCH_SESSION_EPOCH;
    if (this.usesTopicIds !== version >= TOPIC_IDS_VERSION) return ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR;
    this.#epoch = nextInt32(this.#epoch);
    this.lastUsedMs = nowMs;
    return ErrorCode.NONE;
  }
}

/**
 * Kafka's `min.incremental.fetch.session.eviction.ms`. When all slots are taken, any new session may evict a
 * session that has been idle for longer than this.
 */
export const SESSION_EVICTION_MS = 120_000;
/**
 * The maximum number of sessions per connection. A connection normally has one. Exceeding the limit evicts
 * the connection's oldest session.
 */
export const MAX_SESSIONS_PER_CONNECTION = 8;

/** The client connection that owns a fetch session. A session belongs to the connection that used it last. */
export interface SessionOwner extends PoolClient {
  onClosed(callback: () => void): () => void;
}

interface ConnectionSessions {
  readonly sessions: Set<FetchSession>;
  readonly unsubscribe: () => void;
}

export interface SessionLimits {
  readonly slots: number;
  /** The maximum number of partitions, summed over all sessions. */
  readonly maxPartitions: number;
}

/**
 * The fetch sessions of one broker. Sessions are only an optimization: a client without a session sends full
 * fetches, and a client whose session is evicted creates a new one. The broker can therefore drop a session
 * when the session's connection closes, and can limit the cache:
 * - The number of sessions is limited to `max.incremental.fetch.session.cache.slots` in total, and to
 *   MAX_SESSIONS_PER_CONNECTION for each connection.
 * - The number of partitions in all sessions is limited to a total derived from `moldau.memory.max.bytes`.
 *   One session may hold at most a quarter of that total.
 */
export class FetchSessionCache {
  readonly #limits: SessionLimits;
  readonly #random: Random;
  /** The sessions by ID, least recently used first. */
  readonly #sessions = new Map<number, FetchSession>();
  readonly #sessionsByConnection = new Map<object, ConnectionSessions>();
  readonly #connectionBySession = new Map<FetchSession, object>();
  /**
   * The weight that each session contributes to `#partitions`. A session's weight is its memory use divided
   * by the memory use of one partition. After a session changes, its entry is out of date until `touch` is
   * called.
   */
  readonly #sizes = new Map<FetchSession, number>();
  readonly #slots = new FairPool<FetchSession>();
  #partitions = 0;

  constructor(limits: SessionLimits, random: Random) {
    this.#limits = limits;
    this.#random = random;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /**
   * The total memory use of all sessions, expressed as a number of partitions. It can exceed the actual
   * partition count, because topics also use memory.
   */
  get partitions(): number {
    return this.#partitions;
  }

  get(id: number): FetchSession | undefined {
    return this.#sessions.get(id);
  }

  /**
   * Marks the session as used by `owner` and recounts its partitions. Evicts sessions, possibly this one, if
   * a partition limit is exceeded.
   */
  touch(session: FetchSession, owner: SessionOwner): void {
    if (!this.#sessions.delete(session.id)) return;
    this.#sessions.set(session.id, session);
    if (this.#connectionBySession.get(session) !== owner.connection) {
      this.#detach(session);
      this.#attach(session, owner);
    }
    this.#updateSize(session);
    if (session.targets.weight > this.#maxPartitionsPerSession) this.remove(session.id);
    while (this.#partitions > this.#limits.maxPartitions) this.remove(this.#largest().id);
  }

  remove(id: number): void {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    this.#sessions.delete(id);
    this.#partitions -= this.#sizes.get(session) ?? 0;
    this.#sizes.delete(session);
    this.#slots.delete(session);
    session.targets.changes.close();
    this.#detach(session);
  }

  /**
   * Creates a session. Returns undefined if the session would be too large, or if the cache is full and no
   * session may be evicted.
   */
  create(
    usesTopicIds: boolean,
    targets: FetchTargets,
    nowMs: number,
    owner: SessionOwner,
  ): FetchSession | undefined {
    if (!this.#ensureCapacity(targets.weight, nowMs, owner)) return undefined;
    let id = 0;
    while (id === 0 || this.#sessions.has(id)) id = this.#random.integer(0x7fff_ffff);
    const session = new FetchSession(id, usesTopicIds, targets, nowMs);
    this.#sessions.set(id, session);
    this.#attach(session, owner);
    this.#updateSize(session);
    return session;
  }

  get #maxPartitionsPerSession(): number {
    return this.#limits.maxPartitions / 4;
  }

  #ensureCapacity(size: number, nowMs: number, owner: SessionOwner): boolean {
    if (this.#limits.slots <= 0 || size > this.#maxPartitionsPerSession) return false;
    const existing = this.#sessionsByConnection.get(owner.connection)?.sessions;
    if (existing !== undefined && existing.size >= MAX_SESSIONS_PER_CONNECTION) {
      const [oldest] = existing as Iterable<FetchSession> as [FetchSession];
      this.remove(oldest.id);
    }
    if (
      this.#sessions.size >= this.#limits.slots &&
      !this.#tryEvictOldest(size, nowMs) &&
      !this.#tryEvictForFairness(owner)
    )
      return false;
    while (this.#partitions + size > this.#limits.maxPartitions) {
      const largest = this.#largest();
      if ((this.#sizes.get(largest) as number) > size) this.remove(largest.id);
      else if (!this.#tryEvictForFairness(owner)) return false;
    }
    return true;
  }

  #tryEvictOldest(size: number, nowMs: number): boolean {
    const [oldest] = this.#sessions.values() as Iterable<FetchSession> as [FetchSession];
    const isIdle = nowMs - oldest.lastUsedMs > SESSION_EVICTION_MS;
    const isOldAndSmaller = nowMs - oldest.createdMs > SESSION_EVICTION_MS && oldest.targets.weight < size;
    if (!isIdle && !isOldAndSmaller) return false;
    this.remove(oldest.id);
    return true;
  }

  #tryEvictForFairness(owner: SessionOwner): boolean {
    const victim = this.#slots.victimFor(toHolderPath(owner));
    if (victim !== undefined) this.remove(victim.id);
    return victim !== undefined;
  }

  #largest(): FetchSession {
    let largest: FetchSession | undefined;
    let largestSize = -1;
    for (const [session, size] of this.#sizes) {
      if (size <= largestSize) continue;
      largest = session;
      largestSize = size;
    }
    return largest as FetchSession;
  }

  #updateSize(session: FetchSession): void {
    const size = session.targets.weight;
    this.#partitions += size - (this.#sizes.get(session) ?? 0);
    this.#sizes.set(session, size);
  }

  #attach(session: FetchSession, owner: SessionOwner): void {
    const { connection } = owner;
    let owned = this.#sessionsByConnection.get(connection);
    if (owned === undefined) {
      const sessions = new Set<FetchSession>();
      const unsubscribe = owner.onClosed(() => {
        for (const { id } of sessions) this.remove(id);
      });
      owned = { sessions, unsubscribe };
      this.#sessionsByConnection.set(connection, owned);
    }
    owned.sessions.add(session);
    this.#slots.set(session, toHolderPath(owner));
    this.#connectionBySession.set(session, connection);
  }

  #detach(session: FetchSession): void {
    const connection = this.#connectionBySession.get(session);
    const owned = connection === undefined ? undefined : this.#sessionsByConnection.get(connection);
    this.#connectionBySession.delete(session);
    if (connection === undefined || owned === undefined) return;
    owned.sessions.delete(session);
    if (owned.sessions.size > 0) return;
    owned.unsubscribe();
    this.#sessionsByConnection.delete(connection);
  }
}
