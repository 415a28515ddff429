// Measures how far a copy lags in time, without trusting the timestamps of records.
//
// A sample says that the source ended at an offset at some time. Once the copy has reached that offset, it is
// complete as of that time.
//
// Invariant: `completeAsOfMs` never decreases, and is never later than the true value.
import { InternalLimit, invariant } from '@moldau/primitives';

const MAX_SAMPLES = new InternalLimit('mirror.lag-samples', 32, [2, 4]);

export class LagTracker {
  #completeAsOfMs: number;
  /** The samples that the copy has not reached, oldest first. */
  #samples: { readonly endOffset: number; readonly atMs: number }[] = [];
  #minIntervalMs = 0;

  constructor(completeAsOfMs: number) {
    this.#completeAsOfMs = completeAsOfMs;
  }

  /** The copy has every record that the source had at this time, in ms since the Unix epoch. */
  get completeAsOfMs(): number {
    return this.#completeAsOfMs;
  }

  /** Records that the source ended at `sourceEnd` at `atMs` or later, and that the copy ends at `copyEnd`. */
  record(copyEnd: number, sourceEnd: number, atMs: number): void {
    invariant(Number.isFinite(atMs), 'a sample without a time would make the copy complete forever');
    if (copyEnd >= sourceEnd) {
      this.#completeAsOfMs = Math.max(this.#completeAsOfMs, atMs);
      this.#samples.length = 0;
      this.#minIntervalMs = 0;
      return;
    }
    while (this.#samples.length > 0 && this.#samples[0]!.endOffset <= copyEnd)
      this.#completeAsOfMs = Math.max(this.#completeAsOfMs, this.#samples.shift()!.atMs);
    const last = this.#samples.at(-1);
    if (last !== undefined && atMs - last.atMs < this.#minIntervalMs) return;
    this.#samples.push({ endOffset: sourceEnd, atMs });
    if (this.#samples.length <= MAX_SAMPLES.value) return;
    // Half as many samples cover the same time.
    this.#samples = this.#samples.filter((_, index) => index % 2 === 0);
    this.#minIntervalMs = (atMs - this.#samples[0]!.atMs) / MAX_SAMPLES.value;
  }
}
