// Reports slow handler calls, using one timer for the oldest call.

import type { Clock, Timer } from '@moldau/runtime';

export class ProcessingWatchdog<W> {
  readonly #clock: Clock;
  readonly #after: number;
  readonly #late: (work: W, elapsed: number) => void;
  /** Monotonic start time of each call, oldest first. */
  readonly #since = new Map<W, number>();
  readonly #reported = new Set<W>();
  #timer: Timer | undefined;

  /** @param onOverdue called once for each call that runs longer than `after` ms */
  constructor(clock: Clock, after: number, late: (work: W, elapsed: number) => void) {
    this.#clock = clock;
    this.#after = after;
    this.#late = late;
  }

  begin(work: W): void {
    if (!Number.isFinite(this.#after)) return;
    this.#since.set(work, this.#clock.monotonic());
    this.#timer ??= this.#clock.setTimer(this.#after, () => this.#look());
  }

  end(work: W): void {
    this.#since.delete(work);
    this.#reported.delete(work);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#since.clear();
    this.#reported.clear();
  }

  #look(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic();
    let next: number | undefined;
    const late: [W, number][] = [];
    for (const [work, since] of this.#since) {
      if (this.#reported.has(work)) continue;
      if (now - since < this.#after) {
        next = since + this.#after - now;
        break;
      }
      this.#reported.add(work);
      late.push([work, now - since]);
    }
    if (next !== undefined) this.#timer = this.#clock.setTimer(next, () => this.#look());
    for (const [work, elapsed] of late) this.#late(work, elapsed);
  }
}
