// Invokes the application's rebalance listeners.
//
// The group waits for `revoked` listeners. The wait ends shortly before the rebalance timeout, so that a hung
// listener cannot get the member removed from the group.
//
// Invariants:
// - Every listener is called even if others fail, and every error is reported.
// - Nothing is committed if a `revoked` listener fails or times out, because it may have been storing
//   processed results.

import type { Clock } from '@moldau/runtime';

import type { TopicPartition } from '../record.ts';
import type { RebalanceListener } from './consumer-options.ts';

/** The fraction of the remaining time that is reserved for committing and rejoining, and its cap in ms. */
const RESERVED_FRACTION = 0.1;
const MAX_RESERVED_MS = 5_000;

export class RebalanceListeners {
  readonly #clock: Clock;
  readonly #onError: (error: unknown) => void;
  readonly #listeners = new Set<RebalanceListener>();
  /** Timed-out `revoked` calls that are still pending, with their status messages. */
  readonly #overdue = new Map<object, string>();

  constructor(clock: Clock, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#onError = onError;
  }

  /** Adds a listener. Returns a function that removes it. */
  add(listener: RebalanceListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  assigned(partitions: readonly TopicPartition[]): void {
    this.#notify((listener) => listener.assigned?.(partitions));
  }

  lost(partitions: readonly TopicPartition[]): void {
    this.#notify((listener) => listener.lost?.(partitions));
  }

  /**
   * Calls the listeners in order, waiting until shortly before `deadline` (monotonic ms). Returns whether all
   * succeeded in time.
   */
  async revoked(partitions: readonly TopicPartition[], deadline: number): Promise<boolean> {
    const remaining = Math.max(0, deadline - this.#clock.monotonic());
    const timeoutMs = remaining - Math.min(remaining * RESERVED_FRACTION, MAX_RESERVED_MS);
    const timeout = new AbortController();
    const timedOut = new Promise<void>((resolve) => timeout.signal.addEventListener('abort', () => resolve()));
    const timer = this.#clock.setTimer(timeoutMs, () => timeout.abort());
    let allSucceeded = true;
    for (const listener of this.#listeners) {
      const call = (async (): Promise<void> => listener.revoked?.(partitions, timeout.signal))();
      let pending = true;
      const settled = call
        .catch((error: unknown) => {
          allSucceeded = false;
          this.#onError(error);
        })
        .finally(() => {
          pending = false;
          this.#overdue.delete(call);
        });
      await Promise.race([settled, timedOut]);
      if (!pending) continue;
      allSucceeded = false;
      this.#overdue.set(call, describeTimeout(partitions, timeoutMs));
    }
    timer.cancel();
    return allSucceeded;
  }

  /** Describes a timed-out listener for the consumer's status, or is undefined if there is none. */
  get stalled(): string | undefined {
    for (const reason of this.#overdue.values()) return reason;
    return undefined;
  }

  #notify(call: (listener: RebalanceListener) => void): void {
    for (const listener of this.#listeners) {
      try {
        call(listener);
      } catch (error) {
        this.#onError(error);
      }
    }
  }
}

function describeTimeout(partitions: readonly TopicPartition[], timeoutMs: number): string {
  const names = partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(', ');
  return `a \`revoked\` listener of onRebalance did not settle within ${Math.round(timeoutMs)} ms; ${names} ` + 'was released without a commit';
}
