// Share sessions (KIP-932) cache the partitions that a member fetches from this broker, so that requests
// carry only changes.
//
// Epoch 0 creates a session, and each later request increments the epoch. Epoch -1 or a disconnect closes the
// session and releases the member's records. A worker that disconnects keeps them until their locks expire.
//
// Invariants:
// - A member has at most one session on this broker, and a session never outlives its connection.
// - There are at most `maxSessions` sessions with `maxPartitions` partitions in total. At either limit, a
//   session is evicted from the client with the highest usage (resources/fair-pool.ts).
import { ErrorCode } from '@moldau/protocol';
import { ChangeTracker, TrackedPartition } from '../partition/change-tracker.ts';
import { nextInt32 } from '../resources/int32-counter.ts';
import { FairPool, toHolderPath, type HolderPath, type PoolClient } from '../resources/fair-pool.ts';
import { partitionIdKey } from '../storage/partition-log.ts';
import type { SharePartition } from './share-partition.ts';
import { WorkerRecalls } from './worker-recalls.ts';

export const FINAL_EPOCH = -1;
export const INITIAL_EPOCH = 0;

export interface SessionPartition {
  readonly topicId: string;
  readonly partition: number;
}

export interface SessionConnection extends PoolClient {
  onClosed(callback: () => void): () => void;
}

export interface ShareSessionLimits {
  /** The maximum number of sessions (`group.share.max.share.sessions`). */
  readonly maxSessions: number;
  /** The maximum number of partitions, summed over all sessions. */
  readonly maxPartitions: number;
}

export class ShareSessionCache {
  readonly #limits: ShareSessionLimits;
  /** The sessions by group ID, then by member ID. */
  readonly #sessions = new Map<string, Map<string, ShareSession>>();
  readonly #onEnd: (session: ShareSession) => void;
  readonly #sessionPool = new FairPool<ShareSession>();
  /** Tracks each client's use of `maxPartitions`. A session's weight is its number of partitions. */
  readonly #partitionPool = new FairPool<ShareSession>();

  /** @param onEnd called when a member closes its session or disconnects, or when a session is evicted */
  constructor(limits: ShareSessionLimits, onEnd: (session: ShareSession) => void) {
    this.#limits = limits;
    this.#onEnd = onEnd;
  }

  get size(): number {
    return this.#sessionPool.weight;
  }

  /** The total number of partitions in all sessions. */
  get partitions(): number {
    return this.#partitionPool.weight;
  }

  workersOf(groupId: string): ShareSession[] {
    return [...(this.#sessions.get(groupId)?.values() ?? [])].filter(({ isWorker }) => isWorker);
  }

  groupIds(): Iterable<string> {
    return this.#sessions.keys();
  }

  hasGroup(groupId: string): boolean {
    return this.#sessions.has(groupId);
  }

  /**
   * Creates a session, replacing the member's previous session if there is one. The member keeps its acquired
   * records.
   */
  create(groupId: string, memberId: string, connection: SessionConnection): ShareSession | ErrorCode {
    const before = this.#sessions.get(groupId)?.get(memberId);
    if (before !== undefined) this.#remove(before);
    const holder = toHolderPath(connection);
    if (this.size >= this.#limits.maxSessions && !this.#evict(this.#sessionPool.victimFor(holder)))
      return ErrorCode.SHARE_SESSION_LIMIT_REACHED;
    const session = new ShareSession(groupId, memberId);
    const members = this.#sessions.get(groupId) ?? new Map<string, ShareSession>();
    this.#sessions.set(groupId, members.set(memberId, session));
    session.holder = holder;
    this.#sessionPool.set(session, holder);
    session.unsubscribeFromClose = connection.onClosed(() => this.end(session));
    return session;
  }

  /** Returns the session for a follow-up request and advances its epoch. FINAL_EPOCH is always accepted. */
  advance(groupId: string, memberId: string, epoch: number): ShareSession | ErrorCode {
    const session = this.#sessions.get(groupId)?.get(memberId);
    if (session === undefined) return ErrorCode.SHARE_SESSION_NOT_FOUND;
    session.isClosing = epoch === FINAL_EPOCH;
    if (session.isClosing) return session;
    if (epoch !== session.epoch) return ErrorCode.INVALID_SHARE_SESSION_EPOCH;
    session.epoch = nextInt32(session.epoch);
    return session;
  }

  /**
   * Adds a partition to the session. Returns false if the total partition limit has been reached and no other
   * session can be evicted.
   */
  add(session: ShareSession, partition: SessionPartition): boolean {
    const key = partitionIdKey(partition);
    // An ended session no longer counts towards the limit.
    if (session.ended || session.partitions.has(key)) return true;
    if (this.#partitionPool.weight >= this.#limits.maxPartitions && !this.#evictFor(session)) return false;
    const entry = new SessionEntry(session.changes, partition);
    session.partitions.set(key, entry);
    session.changes.add(entry);
    this.#updatePartitionCount(session);
    return true;
  }

  removePartition(session: ShareSession, partition: SessionPartition): void {
    const key = partitionIdKey(partition);
    const entry = session.partitions.get(key);
    if (entry === undefined) return;
    session.partitions.delete(key);
    session.changes.remove(entry);
    // The partition can have woken this session instead of another one.
    entry.source?.wake();
    if (!session.ended) this.#updatePartitionCount(session);
  }

  /** Ends the session, which releases the member's records. */
  end(session: ShareSession): void {
    if (this.#sessions.get(session.groupId)?.get(session.memberId) !== session) return;
    this.#remove(session);
    this.#onEnd(session);
  }

  /**
   * Evicts another session so that `session` can add a partition. Returns false if no session qualifies.
   * Evicting a whole session to gain one partition is costly, so the evicted session's holder must have more
   * than twice as many partitions as the holder of `session`.
   */
  #evictFor(session: ShareSession): boolean {
    const exceeds = (other: number, current: number): boolean => other > 2 * (current + 1);
    return this.#evict(this.#partitionPool.victimFor([...session.holder, session], exceeds));
  }

  #evict(victim: ShareSession | undefined): boolean {
    if (victim !== undefined) this.end(victim);
    return victim !== undefined;
  }

  #updatePartitionCount(session: ShareSession): void {
    this.#partitionPool.set(session, [...session.holder, session], session.partitions.size);
  }

  #remove(session: ShareSession): void {
    const { groupId, memberId } = session;
    session.ended = true;
    session.changes.close();
    session.unsubscribeFromClose();
    const members = this.#sessions.get(groupId);
    members?.delete(memberId);
    if (members?.size === 0) this.#sessions.delete(groupId);
    this.#sessionPool.delete(session);
    this.#partitionPool.delete(session);
  }
}

export class ShareSession {
  readonly groupId: string;
  readonly memberId: string;
  /** The session's partitions, keyed by topic ID and partition index. */
  readonly partitions = new Map<string, SessionEntry>();
  readonly changes = new ChangeTracker<SessionEntry>(() => this.partitions.values());
  /** The epoch expected in the next request. */
  epoch = 1;
  /** Whether the member has opted into the extensions for workers (docs/decisions/worker-sessions.md). */
  isWorker = false;
  readonly recalls = new WorkerRecalls();
  /** The rate limit's permits for the records of the last response. The next request can return them. */
  lastGrant: { readonly grantId: number; readonly permits: number } | undefined;
  /** Whether the member has sent the final epoch. */
  isClosing = false;
  /** True once the session has been closed, replaced or evicted, or its connection has closed. */
  ended = false;
  /**
   * Set when the session ends, unless a new session replaced it. Resolves once the member's records have been
   * released.
   */
  released: Promise<void> | undefined;
  /** The client (principal, host and connection) that the session counts against when limits are enforced. */
  holder: HolderPath = [];
  unsubscribeFromClose: () => void = () => {};

  constructor(groupId: string, memberId: string) {
    this.groupId = groupId;
    this.memberId = memberId;
  }

  has(partition: SessionPartition): boolean {
    return this.partitions.has(partitionIdKey(partition));
  }

  /** Moves the partition to the end of the fetch order. */
  rotate(partition: SessionPartition): void {
    const entry = this.partitions.get(partitionIdKey(partition));
    if (entry !== undefined) this.changes.rotate(entry);
  }
}

/** One partition of a session. */
export class SessionEntry extends TrackedPartition<SharePartition> {
  readonly id: SessionPartition;

  constructor(changes: ChangeTracker<SessionEntry>, id: SessionPartition) {
    super(changes);
    this.id = id;
  }
}
