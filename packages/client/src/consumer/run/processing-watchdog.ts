// Reports slow handler calls, using one timer for the oldest call.

import type { Clock, Timer } from '@moldau/runtime';

export class ProcessingWatchdog<W> {
  readonly #clock: Clock;
  readonly #after: number;
  readonly #onOverdue: (task: W, elapsed: number) => void;
  /** Monotonic start time of each call, oldest first. */
  readonly #startedAt = new Map<W, number>();
  readonly #reported = new Set<W>();
  #timer: Timer | undefined;

  /** @param onOverdue called once for each call that runs longer than `after` ms */
  constructor(clock: Clock, after: number, onOverdue: (task: W, elapsed: number) => void) {
    this.#clock = clock;
    this.#after = after;
    this.#onOverdue = onOverdue;
  }

  begin(task: W): void {
    if (!Number.isFinite(this.#after)) return;
    this.#startedAt.set(task, this.#clock.monotonic());
    this.#timer ??= this.#clock.setTimer(this.#after, () => this.#check());
  }

  end(task: W): void {
    this.#startedAt.delete(task);
    this.#reported.delete(task);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#startedAt.clear();
    this.#reported.clear();
  }

  #check(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic();
    let next: number | undefined;
    const overdue: [W, number][] = [];
    for (const [task, startedAt] of this.#startedAt) {
      if (this.#reported.has(task)) continue;
      if (now - startedAt < this.#after) {
        next = startedAt + this.#after - now;
        break;
      }
      this.#reported.add(task);
      overdue.push([task, now - startedAt]);
    }
    if (next !== undefined) this.#timer = this.#clock.setTimer(next, () => this.#check());
    for (const [task, elapsed] of overdue) this.#onOverdue(task, elapsed);
  }
}
