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
const KEPT_PART = 0.1;
const LONGEST_KEPT = 5_000;

export class RebalanceListeners {
  readonly #clock: Clock;
  readonly #failed: (error: unknown) => void;
  readonly #all = new Set<RebalanceListener>();
  /** Timed-out `revoked` calls that are still pending, with their status messages. */
  readonly #late = new Map<object, string>();

  constructor(clock: Clock, failed: (error: unknown) => void) {
    this.#clock = clock;
    this.#failed = failed;
  }

  /** Adds a listener. Returns a function that removes it. */
  add(listener: RebalanceListener): () => void {
    this.#all.add(listener);
    return () => void this.#all.delete(listener);
  }

  assigned(partitions: readonly TopicPartition[]): void {
    this.#tell((listener) => listener.assigned?.(partitions));
  }

  lost(partitions: readonly TopicPartition[]): void {
    this.#tell((listener) => listener.lost?.(partitions));
  }

  /**
   * Calls the listeners in order, waiting until shortly before `deadline` (monotonic ms). Returns whether all
   * succeeded in time.
   */
  async revoked(partitions: readonly TopicPartition[], deadline: number): Promise<boolean> {
    const left = Math.max(0, deadline - this.#clock.monotonic());
    const time = left - Math.min(left * KEPT_PART, LONGEST_KEPT);
    const over = new AbortController();
    const isOver = new Promise<void>((resolve) => over.signal.addEventListener('abort', () => resolve()));
    const timer = this.#clock.setTimer(time, () => over.abort());
    let allDone = true;
    for (const listener of this.#all) {
      const call = (async (): Promise<void> => listener.revoked?.(partitions, over.signal))();
      let open = true;
      const settled = call
        .catch((error: unknown) => {
          allDone = false;
          this.#failed(error);
        })
        .finally(() => {
          open = false;
          this.#late.delete(call);
        });
      await Promise.race([settled, isOver]);
      if (!open) continue;
      allDone = false;
      this.#late.set(call, lateness(partitions, time));
    }
    timer.cancel();
    return allDone;
  }

  /** Describes a timed-out listener for the consumer's status, or is undefined if there is none. */
  get stalled(): string | undefined {
    for (const why of this.#late.values()) return why;
    return undefined;
  }

  #tell(call: (listener: RebalanceListener) => void): void {
    for (const listener of this.#all) {
      try {
        call(listener);
      } catch (error) {
        this.#failed(error);
      }
    }
  }
}

function lateness(partitions: readonly TopicPartition[], time: number): string {
  const which = partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(', ');
  return `a \`revoked\` listener of onRebalance did not settle within ${Math.round(time)} ms; ${which} ` + 'was released without a commit';
}
