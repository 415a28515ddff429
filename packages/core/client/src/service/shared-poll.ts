// Watches many quiet partitions of one broker with a single long poll in a fetch session.
//
// Invariants:
// - A poll in flight covers every watched partition.
// - A poll costs nothing for a partition that has not changed, if the broker keeps the session.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode, errorName } from '@moldau/protocol';
import { type FetchResponse, newFetchRequest } from '@moldau/protocol/messages/fetch';
import type { Cluster } from '../cluster/cluster.ts';
import { acquireConnectionKey } from '../cluster/connection-keys.ts';
import { FETCH, FETCH_BY_NAME_VERSION } from '../cluster/fetch-partition.ts';
import { FetchSessionHandler, type PartitionToFetch } from '../consumer/fetch/fetch-session.ts';

const READ_COMMITTED = 1;
const TIMEOUT_MS = 2000;

interface WatchedPartition extends PartitionToFetch {
  /** The high watermark that the caller knows. An open transaction moves only this offset. */
  readonly highWatermark: number;
  /** Called when the partition is no longer watched, because its end has moved or because of an error. */
  readonly onEnd: (reason: 'changed' | 'failed') => void;
}

export class SharedPoll {
  readonly #cluster: Cluster;
  readonly #leader: number;
  readonly #session = new FetchSessionHandler<WatchedPartition>();
  readonly #watched = new Map<string, WatchedPartition>();
  /** The watched partitions that are not yet idle in the session. */
  readonly #active = new Map<string, WatchedPartition>();
  #isPolling = false;

  constructor(cluster: Cluster, leader: number) {
    this.#cluster = cluster;
    this.#leader = leader;
  }

  /**
   * Returns a function that removes the partition again. Returns undefined, and does nothing, during a poll
   * or if the partition is already watched.
   */
  tryAdd(partition: WatchedPartition): (() => void) | undefined {
    const key = partitionKey(partition);
    if (this.#isPolling || this.#watched.has(key)) return undefined;
    this.#watched.set(key, partition);
    this.#active.set(key, partition);
    return () => void this.#remove(partition);
  }

  /** Polls once, unless a poll is in flight or no partition is watched. Never rejects. */
  async poll(maxWaitMs: number): Promise<void> {
    if (this.#isPolling || this.#watched.size === 0) return;
    const session = this.#session;
    session.prepare(new Map(this.#active));
    for (const key of this.#active.keys()) if (session.markIdle(key)) this.#active.delete(key);
    this.#isPolling = true;
    const response = await this.#send(maxWaitMs).catch(() => undefined);
    this.#isPolling = false;
    if (response?.errorCode !== ErrorCode.NONE) {
      session.handleError(response && errorName(response.errorCode));
      for (const partition of this.#watched.values()) this.#end(partition, 'failed');
      return;
    }
    session.handleResponse(response.sessionId);
    for (const [partition, { errorCode, lastStableOffset, highWatermark }] of session.match(response)) {
      const hasMoved = lastStableOffset !== partition.offset || highWatermark !== partition.highWatermark;
      // The caller's own fetch reports the error of a partition.
      if (hasMoved || errorCode !== ErrorCode.NONE) this.#end(partition, 'changed');
    }
  }

  #end(partition: WatchedPartition, reason: 'changed' | 'failed'): void {
    if (this.#remove(partition)) partition.onEnd(reason);
  }

  #remove(partition: WatchedPartition): boolean {
    const key = partitionKey(partition);
    if (this.#watched.get(key) !== partition) return false;
    this.#watched.delete(key);
    if (!this.#active.delete(key)) this.#session.markActive(key);
    return true;
  }

  async #send(maxWaitMs: number): Promise<FetchResponse> {
    const buildRequest = (version: number) => {
      const { forgotten, ...session } = this.#session.build(version > FETCH_BY_NAME_VERSION);
      return newFetchRequest({
        ...session,
        forgottenTopicsData: forgotten,
        minBytes: 1,
        maxWaitMs,
        isolationLevel: READ_COMMITTED,
      });
    };
    const lease = acquireConnectionKey(this.#cluster, 'state');
    try {
      const { message } = await this.#cluster.request(this.#leader, FETCH, buildRequest, {
        timeout: TIMEOUT_MS,
        brokerWaitMs: maxWaitMs,
        connectionKey: lease.key,
        disconnectOnTimeout: true,
        ...(!this.#session.hasTopicIds && { maxVersion: FETCH_BY_NAME_VERSION }),
      });
      return message;
    } finally {
      lease.release();
    }
  }
}
