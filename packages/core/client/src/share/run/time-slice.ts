// Limits how long handlers run in one turn of the event loop. Jobs that never wait for I/O would otherwise
// keep timers, acknowledgements and lock renewals from running.

import type { Clock } from '@moldau/runtime';

const SLICE_MS = 10;

export class TimeSlice {
  readonly #clock: Clock;
  #current: { readonly startedAt: number; readonly ended: Promise<void> } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns undefined if a handler may start now. Otherwise, await the result and ask again. */
  yieldIfNeeded(): Promise<void> | undefined {
    const now = this.#clock.monotonic();
    this.#current ??= {
      startedAt: now,
      ended: new Promise((resolve) =>
        this.#clock.defer(() => {
          this.#current = undefined;
          resolve();
        }),
      ),
    };
    return now - this.#current.startedAt < SLICE_MS ? undefined : this.#current.ended;
  }
}
