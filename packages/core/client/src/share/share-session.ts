// The client side of one broker's share session (KIP-932). The broker remembers the partitions, so requests
// carry only changes.
//
//         ┌── reset: a request failed, or the session was closed
//         v
//   new (epoch 0) ──succeeded──> open (epoch 1, 2, …, wrapping to 1) ──close──> final (epoch -1)
//
// Invariants:
// - At most one request is in flight.
// - The first request lists all partitions. It carries no acknowledgements, because the broker would reject
//   them.
// - After a ShareFetch, the broker's session has exactly the requested partitions.

import { uuidToString } from '@moldau/protocol';
import { nextSessionEpoch } from '../consumer/fetch/fetch-session.ts';

export interface SharePartition {
  readonly topicId: Uint8Array;
  readonly partition: number;
}

export interface SessionRequest {
  readonly epoch: number;
  readonly added: readonly SharePartition[];
  readonly forgotten: readonly SharePartition[];
}

const INITIAL_EPOCH = 0;
const FINAL_EPOCH = -1;
/** Each record needs the key of its partition several times. */
const topicIdNames = new WeakMap<Uint8Array, string>();
const indexes = new WeakMap<readonly SharePartition[], ReadonlyMap<string, SharePartition>>();

export class ShareSession {
  #epoch = INITIAL_EPOCH;
  #partitions: ReadonlyMap<string, SharePartition> = new Map();
  #requested: ReadonlyMap<string, SharePartition> | undefined;

  /** Whether the next request opens a new session. */
  get isNew(): boolean {
    return this.#epoch === INITIAL_EPOCH;
  }

  has(partition: SharePartition): boolean {
    return this.#partitions.has(sharePartitionKey(partition));
  }

  /**
   * Returns the session epoch and the added and forgotten partitions for a ShareFetch of the `requested`
   * partitions. The session's partition set changes only when `succeeded()` is called.
   *
   * @param acknowledged the partitions for which the request has acknowledgements. The broker adds them to
   *   the session, so the request must also forget those that are not requested.
   */
  fetch(requested: readonly SharePartition[], acknowledged: readonly SharePartition[] = []): SessionRequest {
    const next = indexByKey(requested);
    this.#requested = next;
    const [before, after] = next === this.#partitions ? [[], []] : [this.#partitions, next];
    const added = [...after].flatMap(([key, partition]) => (this.#partitions.has(key) ? [] : [partition]));
    const known = new Map([...before, ...byKey(acknowledged)]);
    const forgotten = [...known].flatMap(([key, partition]) => (next.has(key) ? [] : [partition]));
    return { epoch: this.#epoch, added, forgotten };
  }

  /** Returns the epoch for a ShareAcknowledge request. The session must be open. */
  acknowledge(): number {
    this.#requested = undefined;
    return this.#epoch;
  }

  /** Returns the epoch that closes the session. The broker then releases unacknowledged records. */
  close(): number {
    this.#requested = undefined;
    return FINAL_EPOCH;
  }

  succeeded(): void {
    if (this.#requested !== undefined) this.#partitions = this.#requested;
    this.#requested = undefined;
    this.#epoch = nextSessionEpoch(this.#epoch);
  }

  reset(): void {
    this.#epoch = INITIAL_EPOCH;
    this.#partitions = new Map();
    this.#requested = undefined;
  }
}

export function sharePartitionKey({ topicId, partition }: SharePartition): string {
  let name = topicIdNames.get(topicId);
  if (name === undefined) topicIdNames.set(topicId, (name = uuidToString(topicId)));
  return `${name}-${partition}`;
}

/** Returns the partitions by `sharePartitionKey`. It visits each array only once. */
export function indexByKey(partitions: readonly SharePartition[]): ReadonlyMap<string, SharePartition> {
  let index = indexes.get(partitions);
  if (index === undefined) indexes.set(partitions, (index = byKey(partitions)));
  return index;
}

function byKey(partitions: readonly SharePartition[]): Map<string, SharePartition> {
  return new Map(partitions.map((partition) => [sharePartitionKey(partition), partition]));
}
