// Share sessions (KIP-932): which partitions a member reads at this broker, so that its requests name only what changes. Kafka's clients have one a broker.
//
//   epoch 0 --> new --> 1, 2, ... each request the next one --> epoch -1, or the end of the connection: closed, what the member has goes to others
//
// Must stay true: a member has one session here; a session never outlives its connection; there are never more than `maxSessions`, nor more partitions in all of
// them than `maxPartitions`.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';

export const FINAL_EPOCH = -1;
export const INITIAL_EPOCH = 0;
const LAST_EPOCH = 2_147_483_647;

export interface SessionPartition {
  readonly topicId: string;
  readonly partition: number;
}

export interface SessionConnection {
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
  forgetConnection: () => void = () => {};

  constructor(groupId: string, memberId: string) {
    this.groupId = groupId;
    this.memberId = memberId;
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
  #count = 0;
  #partitions = 0;

  /** @param onEnd the member is gone, or has closed its session */
  constructor(limits: ShareSessionLimits, onEnd: (session: ShareSession) => void) {
    this.#limits = limits;
    this.#onEnd = onEnd;
  }

  get size(): number {
    return this.#count;
  }

  hasGroup(groupId: string): boolean {
    return this.#sessions.has(groupId);
  }

  /** A new one, in place of what the member had: what it has acquired stays with it. */
  create(groupId: string, memberId: string, connection: SessionConnection): ShareSession | ErrorCode {
    const before = this.#sessions.get(groupId)?.get(memberId);
    if (before !== undefined) this.#remove(before);
    if (this.#count >= this.#limits.maxSessions) return ErrorCode.SHARE_SESSION_LIMIT_REACHED;
    const session = new ShareSession(groupId, memberId);
    const members = this.#sessions.get(groupId) ?? new Map<string, ShareSession>();
    this.#sessions.set(groupId, members.set(memberId, session));
    this.#count++;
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
    if (this.#partitions >= this.#limits.maxPartitions && !this.#makeRoomFor(session)) return false;
    session.partitions.set(key, partition);
    this.#partitions++;
    return true;
  }

  forget(session: ShareSession, partition: SessionPartition): void {
    if (session.partitions.delete(keyOf(partition)) && !session.ended) this.#partitions--;
  }

  /** The member gives up what it has. */
  end(session: ShareSession): void {
    if (this.#sessions.get(session.groupId)?.get(session.memberId) !== session) return;
    this.#remove(session);
    this.#onEnd(session);
  }

  /** The largest one ends, unless it is of about the same size: those would send each other away in turn. */
  #makeRoomFor(session: ShareSession): boolean {
    const all = this.#sessions.values().flatMap((members) => members.values());
    const largest = all.reduce((one, other) => (other.partitions.size > one.partitions.size ? other : one));
    if (largest.partitions.size <= 2 * (session.partitions.size + 1)) return false;
    this.end(largest);
    return true;
  }

  #remove(session: ShareSession): void {
    const { groupId, memberId, partitions } = session;
    session.ended = true;
    session.forgetConnection();
    const members = this.#sessions.get(groupId);
    members?.delete(memberId);
    if (members?.size === 0) this.#sessions.delete(groupId);
    this.#count--;
    this.#partitions -= partitions.size;
  }
}
