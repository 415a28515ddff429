// Splits the work of a scrape into short slices, so that requests are served in between.
//
// Invariant: the event loop handles all ready I/O between two slices.
import type { Clock } from '@moldau/runtime';

/** The length of a slice. A request that arrives during a scrape waits about this long per loop iteration. */
const SLICE_MS = 1;

export class TimeSlicer {
  readonly #clock: Clock;
  #sliceEndMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sliceEndMs = clock.monotonic() + SLICE_MS;
  }

  /** Returns undefined if the slice has time left, else a promise that resolves when the next one starts. */
  yieldIfNeeded(): Promise<void> | undefined {
    if (this.#clock.monotonic() < this.#sliceEndMs) return undefined;
    return new Promise((resolve) => {
      this.#clock.defer(() => {
        this.#sliceEndMs = this.#clock.monotonic() + SLICE_MS;
        resolve();
      });
    });
  }
}
