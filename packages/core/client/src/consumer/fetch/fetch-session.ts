// The client side of one broker's incremental fetch session (KIP-227), like `FetchSessionHandler` in the Java
// client. It performs no I/O.
//
//   none ──full (epoch 0)──> session id, epoch 1 ──incremental (epoch n)──> epoch n + 1 ...
//    ^                                                   │
//    └── session error, lost connection ─────────────────┘
//
// The caller passes only the active partitions for each request. A partition that it has marked as idle stays
// in the session, and costs nothing in an incremental fetch.
//
// Invariants:
// - Either the broker's session contains exactly the partitions in `#sent` and `#idle`, or the next request
//   is a full fetch.
// - A request covers the same partitions from `prepare` until its response, whichever of them are idle.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode, isZeroUuid, MAX_INT32, uuidEquals, uuidToString } from '@moldau/protocol';
import {
  newFetchPartition,
  newFetchTopic,
  type FetchResponse,
  type FetchTopic,
  type ForgottenTopic,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';

export interface PartitionToFetch {
  readonly topic: string;
  readonly topicId: Uint8Array;
  readonly partition: number;
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly maxBytes: number;
  /** The leader epoch of the batch before `offset`, with which the broker detects truncation (KIP-595). */
  readonly lastFetchedEpoch?: number;
  /** True until the consumer has received the partition's end offset, for example after a rebalance. */
  readonly isEndUnknown?: boolean;
}

/** The session-related fields of a Fetch request. */
export interface SessionRequest {
  readonly sessionId: number;
  readonly sessionEpoch: number;
  readonly topics: FetchTopic[];
  readonly forgotten: ForgottenTopic[];
}

const INITIAL_EPOCH = 0;
const FINAL_EPOCH = -1;
const NO_SESSION = 0;

export class FetchSessionHandler<T extends PartitionToFetch> {
  #id = NO_SESSION;
  #epoch = INITIAL_EPOCH;
  #withIds = false;
  /** The active partitions in the broker's session. */
  #sent = new Map<string, T>();
  #active = new Map<string, T>();
  readonly #idle = new Map<string, T>();
  #idleWithoutId = 0;
  /** The names of the topics by id. It is rebuilt when a response has an unknown id. */
  #names = new Map<string, string>();

  /** The active partitions of the current request, by `partitionKey`. */
  get active(): ReadonlyMap<string, T> {
    return this.#active;
  }

  /** The idle partitions, by `partitionKey`. */
  get idle(): ReadonlyMap<string, T> {
    return this.#idle;
  }

  /** Whether every topic of the current request has an id. */
  get hasTopicIds(): boolean {
    return this.#idleWithoutId === 0 && this.#active.values().every(({ topicId }) => !isZeroUuid(topicId));
  }

  /** Returns all partitions of the current request. */
  all(): T[] {
    return [...this.#idle.values(), ...this.#active.values()];
  }

  /** Starts a request for the idle partitions and for `active`. The session modifies that map afterwards. */
  prepare(active: Map<string, T>): void {
    this.#active = active;
  }

  /**
   * Keeps an active partition in all requests, until `markActive` is called. Returns false, and does nothing,
   * if the partition has changed since the previous request, or if the broker keeps no session.
   */
  markIdle(key: string): boolean {
    if (this.#id === NO_SESSION) return false;
    const partition = this.#active.get(key)!;
    const sent = this.#sent.get(key);
    if (sent === undefined || partition.isEndUnknown || !isSameFetch(sent, partition)) return false;
    this.#active.delete(key);
    this.#sent.delete(key);
    this.#idle.set(key, partition);
    if (isZeroUuid(partition.topicId)) this.#idleWithoutId++;
    return true;
  }

  /** Undoes `markIdle`. The partition leaves the session unless the next `prepare` includes it. */
  markActive(key: string): void {
    const partition = this.#idle.get(key)!;
    this.#idle.delete(key);
    this.#active.set(key, partition);
    this.#sent.set(key, partition);
    if (isZeroUuid(partition.topicId)) this.#idleWithoutId--;
  }

  /**
   * Builds the session fields of the current request.
   * @param withIds whether the request identifies topics by id (Fetch version 13 or later)
   */
  build(withIds: boolean): SessionRequest {
    const requested = this.#active;
    if (this.#epoch !== INITIAL_EPOCH && withIds !== this.#withIds) this.#epoch = INITIAL_EPOCH;
    this.#withIds = withIds;
    // An incremental response omits the end offset that the broker has already sent in this session.
    for (const [key, { isEndUnknown }] of requested)
      if (isEndUnknown && this.#sent.has(key)) this.#epoch = INITIAL_EPOCH;
    const full = this.#epoch === INITIAL_EPOCH;
    // The idle partitions come first, so that partitions with a backlog cannot starve them.
    const changed: PartitionToFetch[] = full ? [...this.#idle.values()] : [];
    const forgotten: PartitionToFetch[] = [];
    for (const [key, partition] of requested) {
      const known = full ? undefined : this.#sent.get(key);
      if (known === undefined) changed.push(partition);
      else if (!uuidEquals(known.topicId, partition.topicId)) {
        forgotten.push(known);
        changed.push(partition);
      } else if (!isSameFetch(known, partition)) changed.push(partition);
    }
    if (!full) for (const [key, known] of this.#sent) if (!requested.has(key)) forgotten.push(known);
    this.#sent = new Map(requested);
    return {
      sessionId: this.#id,
      sessionEpoch: this.#epoch,
      topics: groupByTopic(changed),
      forgotten: forgottenTopics(forgotten),
    };
  }

  /**
   * Handles a successful response. Session id 0 means that the broker created no session, so the next request
   * is a full fetch again.
   */
  handleResponse(sessionId: number): void {
    this.#id = sessionId;
    this.#epoch = sessionId === NO_SESSION ? INITIAL_EPOCH : nextSessionEpoch(this.#epoch);
  }

  /** Returns the data that a response has for the partitions of the current request. */
  match({ responses }: FetchResponse): Map<T, PartitionData> {
    if (responses.some(({ topic, topicId }) => topic === '' && !this.#names.has(uuidToString(topicId)))) {
      const ids = new Map(this.all().map(({ topicId, topic }) => [topicId, topic]));
      this.#names = new Map(ids.entries().map(([topicId, topic]) => [uuidToString(topicId), topic]));
    }
    const results = new Map<T, PartitionData>();
    for (const { topic, topicId, partitions } of responses) {
      const name = topic === '' ? (this.#names.get(uuidToString(topicId)) ?? '') : topic;
      for (const data of partitions) {
        const key = partitionKey({ topic: name, partition: data.partitionIndex });
        const requested = this.#active.get(key) ?? this.#idle.get(key);
        if (requested !== undefined && (topic !== '' || uuidEquals(topicId, requested.topicId)))
          results.set(requested, data);
      }
    }
    return results;
  }

  /** Handles a session error or a missing response. The next request is a full fetch. */
  handleError(errorCodeName?: string): void {
    if (errorCodeName === 'FETCH_SESSION_ID_NOT_FOUND') this.#id = NO_SESSION;
    // Epoch 0 with an existing id makes the broker close that session and create a new one.
    this.#epoch = INITIAL_EPOCH;
  }

  /** Returns the request that closes the session, or undefined if there is no session. */
  close(): SessionRequest | undefined {
    if (this.#id === NO_SESSION) return undefined;
    const request = { sessionId: this.#id, sessionEpoch: FINAL_EPOCH, topics: [], forgotten: [] };
    this.#id = NO_SESSION;
    this.#epoch = INITIAL_EPOCH;
    return request;
  }
}

/** Returns whether a top-level error allows an immediate retry as a full fetch. */
export function isSessionError(errorCode: number): boolean {
  return (
    errorCode === ErrorCode.FETCH_SESSION_ID_NOT_FOUND ||
    errorCode === ErrorCode.INVALID_FETCH_SESSION_EPOCH ||
    errorCode === ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR ||
    errorCode === ErrorCode.INCONSISTENT_TOPIC_ID
  );
}

/** Returns whether two fetches of a partition are the same to the broker. */
export function isSameFetch(a: PartitionToFetch, b: PartitionToFetch): boolean {
  return (
    a.offset === b.offset &&
    a.maxBytes === b.maxBytes &&
    a.leaderEpoch === b.leaderEpoch &&
    a.lastFetchedEpoch === b.lastFetchedEpoch &&
    uuidEquals(a.topicId, b.topicId)
  );
}

function groupByTopic(partitions: readonly PartitionToFetch[]): FetchTopic[] {
  const topics = new Map<string, FetchTopic>();
  for (const {
    topic,
    topicId,
    partition,
    offset,
    leaderEpoch,
    maxBytes,
    lastFetchedEpoch = -1,
  } of partitions) {
    let entry = topics.get(topic);
    if (entry === undefined) topics.set(topic, (entry = newFetchTopic({ topic, topicId })));
    entry.partitions.push(
      newFetchPartition({
        partition,
        fetchOffset: offset,
        currentLeaderEpoch: leaderEpoch,
        lastFetchedEpoch,
        partitionMaxBytes: maxBytes,
      }),
    );
  }
  return [...topics.values()];
}

function forgottenTopics(partitions: readonly PartitionToFetch[]): ForgottenTopic[] {
  const byTopic = Map.groupBy(partitions, ({ topic, topicId }) => `${topic}:${uuidToString(topicId)}`);
  return Array.from(byTopic.values(), (ofTopic) => {
    const { topic, topicId } = ofTopic[0]!;
    return { topic, topicId, partitions: ofTopic.map(({ partition }) => partition) };
  });
}

/** Returns the next epoch of a fetch or share session. It wraps to 1, because epoch 0 opens a new session. */
export function nextSessionEpoch(epoch: number): number {
  return epoch === MAX_INT32 ? 1 : epoch + 1;
}
