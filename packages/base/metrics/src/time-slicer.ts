// Splits the work of a scrape into short slices, so that requests are served in between.
//
// A request passes through several iterations of the event loop, and waits for one slice in each. Slices are
// therefore very short while the process has spare time. If the other work of an iteration takes longer, the
// next slice grows in proportion, so that a scrape of a saturated process gets a quarter of the time.
//
// Invariant: the event loop handles all ready I/O between two slices.
import type { Clock } from '@moldau/runtime';

export const MIN_SLICE_MS = 0.1;
export const MAX_SLICE_MS = 2;
const SLICE_PER_OTHER_WORK = 1 / 3;

export class TimeSlicer {
  readonly #clock: Clock;
  #sliceEndMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sliceEndMs = clock.monotonic() + MIN_SLICE_MS;
  }

  /** Returns undefined if the slice has time left, else a promise that resolves when the next one starts. */
  yieldIfNeeded(): Promise<void> | undefined {
    const yieldedMs = this.#clock.monotonic();
    if (yieldedMs < this.#sliceEndMs) return undefined;
    return new Promise((resolve) => {
      this.#clock.defer(() => {
        const nowMs = this.#clock.monotonic();
        const sliceMs = (nowMs - yieldedMs) * SLICE_PER_OTHER_WORK;
        this.#sliceEndMs = nowMs + Math.min(MAX_SLICE_MS, Math.max(MIN_SLICE_MS, sliceMs));
        resolve();
      });
    });
  }

  /** Calls `work` for each item, and yields to the event loop whenever the slice is used up. */
  async forEach<Item>(items: Iterable<Item>, work: (item: Item) => unknown): Promise<void> {
    for (const item of items) {
      work(item);
      const resumption = this.yieldIfNeeded();
      if (resumption !== undefined) await resumption;
    }
  }
}
