// Tracks a separate retry backoff for each failing broker or partition.

import { backoff } from '@moldau/primitives';
import type { Cluster } from '../cluster/cluster.ts';
import type { KafkaError } from '../errors/kafka-error.ts';

/** Consecutive failures after which the consumer is `stalled`. */
const STALL_THRESHOLD = 3;

interface BackoffState {
  readonly count: number;
  readonly error: KafkaError | undefined;
  /** Monotonic time at which the backoff ends, in ms. */
  readonly until: number;
}

export class BackoffTracker<Key> {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>;
  readonly #states = new Map<Key, BackoffState>();

  constructor(cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>) {
    this.#cluster = cluster;
  }

  /** Records a failure, which cannot cause a stall if it has no `error`. Returns the backoff in ms. */
  recordFailure(key: Key, error: KafkaError | undefined): number {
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

  listBackingOff(now: number): Key[] {
    return [...this.#states.keys()].filter((key) => this.isBackingOff(key, now));
  }

  isBackingOff(key: Key, now: number): boolean {
    const state = this.#states.get(key);
    return state !== undefined && now < state.until;
  }

  /** The error of a broker or partition that keeps failing, or undefined if there is none. */
  get stallError(): KafkaError | undefined {
    return this.#states.values().find(({ count, error }) => count >= STALL_THRESHOLD && error !== undefined)
      ?.error;
  }
}
