// Tracks the retry backoff of each failing broker or partition, so that one does not delay the others.

import type { Cluster } from '../cluster/cluster.ts';
import { backoff } from '../connection/backoff.ts';
import type { KafkaError } from '../errors/kafka-error.ts';

/** Consecutive failures after which the consumer is `stalled`. */
const STALLED_FROM = 3;

interface Refusal {
  readonly count: number;
  readonly error: KafkaError;
  /** Monotonic time at which the backoff ends, in ms. */
  readonly until: number;
}

export class Refusals<Key> {
  readonly #cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>;
  readonly #refusals = new Map<Key, Refusal>();

  constructor(cluster: Pick<Cluster, 'clock' | 'random' | 'retryBackoff'>) {
    this.#cluster = cluster;
  }

  /** Records a failure. Returns the backoff in ms. */
  refused(by: Key, error: KafkaError): number {
    const { clock, random, retryBackoff } = this.#cluster;
    const count = (this.#refusals.get(by)?.count ?? 0) + 1;
    const wait = backoff(retryBackoff, count, random);
    this.#refusals.set(by, { count, error, until: clock.monotonic() + wait });
    return wait;
  }

  answered(by: Key): void {
    this.#refusals.delete(by);
  }

  rests(by: Key, now: number): boolean {
    const refusal = this.#refusals.get(by);
    return refusal !== undefined && now < refusal.until;
  }

  /** The error of a key that keeps failing, or undefined if there is none. */
  get trouble(): KafkaError | undefined {
    return this.#refusals.values().find(({ count }) => count >= STALLED_FROM)?.error;
  }
}
