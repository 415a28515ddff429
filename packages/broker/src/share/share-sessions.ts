// Share sessions (KIP-932): which partitions a member reads at this broker, so that its requests name only what changes. Kafka's clients have one a broker.
//
//   epoch 0 --> new --> 1, 2, ... each request the next one --> epoch -1, or the end of the connection: closed, what the member has goes to others
//
// Must stay true: a member has one session here; a session never outlives its connection; there are never more than `maxSessions`, nor more partitions in all of
// them than `maxPartitions`. When either limit is reached, the client that holds the most loses a session
// (fairness/fair-pool.ts).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { FairPool, holderOf, type HolderPath, type PoolClient } from '../fairness/fair-pool.ts';

export const FINAL_EPOCH = -1;
export const INITIAL_EPOCH = 0;
const LAST_EPOCH = 2_147_483_647;

export interface SessionPartition {
  readonly topicId: string;
  readonly partition: number;
}

export interface SessionConnection extends PoolClient {
  onClosed(callback: () => void): () => void;
}

export interface ShareSessionLimits {
  /** `group.share.max.share.sessions` */
  readonly maxSessions: number;
  /** In all sessions together. */
  readonly maxPartitions: number;
}

export class ShareSession {
  readonly groupId: string;
  readonly memberId: string;
  /** By topic id and index, in the order in which they are read next. */
  readonly partitions = new Map<string, SessionPartition>();
  /** Of the next request. */
  epoch = 1;
  /** The member has closed it, or is gone. */
  ended = false;
  /** From then on: resolves when others can get what it had. */
  released: Promise<void> | undefined;
  /** The client that the session is charged to. */
  holder: HolderPath = [];
  forgetConnection: () => void = () => {};

  constructor(groupId: string, memberId: string) {
    this.groupId = groupId;
    this.memberId = memberId;
  }

  has(partition: SessionPartition): boolean {
    return this.partitions.has(keyOf(partition));
  }

  /** It had its turn: others are first the next time. */
  rotate(partition: SessionPartition): void {
    const key = keyOf(partition);
    if (this.partitions.delete(key)) this.partitions.set(key, partition);
  }
}

const keyOf = ({ topicId, partition }: SessionPartition): string => `${topicId}:${partition}`;

export class ShareSessions {
  readonly #limits: ShareSessionLimits;
  /** By group, then by member. */
  readonly #sessions = new Map<string, Map<string, ShareSession>>();
  readonly #onEnd: (session: ShareSession) => void;
  readonly #slots = new FairPool<ShareSession>();
  /** Weighted by the number of partitions. */
  readonly #partitions = new FairPool<ShareSession>();

  /** @param onEnd the member is gone, or has closed its session */
  constructor(limits: ShareSessionLimits, onEnd: (session: ShareSession) => void) {
    this.#limits = limits;
    this.#onEnd = onEnd;
  }

  get size(): number {
    return this.#slots.weight;
  }

  hasGroup(groupId: string): boolean {
    return this.#sessions.has(groupId);
  }

  /** A new one, in place of what the member had: what it has acquired stays with it. */
  create(groupId: string, memberId: string, connection: SessionConnection): ShareSession | ErrorCode {
    const before = this.#sessions.get(groupId)?.get(memberId);
    if (before !== undefined) this.#remove(before);
    const holder = holderOf(connection);
    if (this.size >= this.#limits.maxSessions && !this.#evict(this.#slots.victimFor(holder)))
      return ErrorCode.SHARE_SESSION_LIMIT_REACHED;
    const session = new ShareSession(groupId, memberId);
    const members = this.#sessions.get(groupId) ?? new Map<string, ShareSession>();
    this.#sessions.set(groupId, members.set(memberId, session));
    session.holder = holder;
    this.#slots.set(session, holder);
    session.forgetConnection = connection.onClosed(() => this.end(session));
    return session;
  }

  /** The session of a request behind the first; the last one may have any epoch. */
  take(groupId: string, memberId: string, epoch: number): ShareSession | ErrorCode {
    const session = this.#sessions.get(groupId)?.get(memberId);
    if (session === undefined) return ErrorCode.SHARE_SESSION_NOT_FOUND;
    if (epoch === FINAL_EPOCH) return session;
    if (epoch !== session.epoch) return ErrorCode.INVALID_SHARE_SESSION_EPOCH;
    session.epoch = session.epoch === LAST_EPOCH ? 1 : session.epoch + 1;
    return session;
  }

  /** False: there are too many in all sessions. */
  add(session: ShareSession, partition: SessionPartition): boolean {
    const key = keyOf(partition);
    // One that has ended counts no more.
    if (session.ended || session.partitions.has(key)) return true;
    if (this.#partitions.weight >= this.#limits.maxPartitions && !this.#makeRoomFor(session)) return false;
    session.partitions.set(key, partition);
    this.#countPartitions(session);
    return true;
  }

  forget(session: ShareSession, partition: SessionPartition): void {
    if (session.partitions.delete(keyOf(partition)) && !session.ended) this.#countPartitions(session);
  }

  /** The member gives up what it has. */
  end(session: ShareSession): void {
    if (this.#sessions.get(session.groupId)?.get(session.memberId) !== session) return;
    this.#remove(session);
    this.#onEnd(session);
  }

  /** A whole session is evicted for one partition, so holders of similar size need a wide margin. */
  #makeRoomFor(session: ShareSession): boolean {
    const exceeds = (other: number, own: number): boolean => other > 2 * (own + 1);
    return this.#evict(this.#partitions.victimFor([...session.holder, session], exceeds));
  }

  #evict(victim: ShareSession | undefined): boolean {
    if (victim !== undefined) this.end(victim);
    return victim !== undefined;
  }

  #countPartitions(session: ShareSession): void {
    this.#partitions.set(session, [...session.holder, session], session.partitions.size);
  }

  #remove(session: ShareSession): void {
    const { groupId, memberId } = session;
    session.ended = true;
    session.forgetConnection();
    const members = this.#sessions.get(groupId);
    members?.delete(memberId);
    if (members?.size === 0) this.#sessions.delete(groupId);
    this.#slots.delete(session);
    this.#partitions.delete(session);
  }
}
