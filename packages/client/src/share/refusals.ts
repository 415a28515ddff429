// Tracks the retry backoff of each failing broker or partition, so that one does not delay the others.

import type { Cluster } from '../cluster/cluster.ts';
import { backoff } from '../connection/backoff.ts';
import type { KafkaError } from '../errors/kafka-error.ts';

/** Consecutive failures after which the consumer is `stalled`. */
const STALL_THRESHOLD = 3;

interface BackoffState {
  readonly count: number;
  readonly error: KafkaError;
  /** Monotonic time at which the backoff ends, in ms. */
  readonly until: number;
}

export class BackoffTracker<Key> {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>;
  readonly #states = new Map<Key, BackoffState>();

  constructor(cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>) {
    this.#cluster = cluster;
  }

  /** Records a failure. Returns the backoff in ms. */
  recordFailure(key: Key, error: KafkaError): number {
    const { clock, random, retryBackoff } = this.#cluster;
    const count = (this.#states.get(key)?.count ?? 0) + 1;
    const wait = backoff(retryBackoff, count, random);
    this.#states.set(key, { count, error, until: clock.monotonic() + wait });
    return wait;
  }

  recordSuccess(key: Key): void {
    this.#states.delete(key);
  }

  isBackingOff(key: Key, now: number): boolean {
    const state = this.#states.get(key);
    return state !== undefined && now < state.until;
  }

  /** The error of a key that keeps failing, or undefined if there is none. */
  get stallError(): KafkaError | undefined {
    return this.#states.values().find(({ count }) => count >= STALL_THRESHOLD)?.error;
  }
}
