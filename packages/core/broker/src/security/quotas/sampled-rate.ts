// A per-second rate over a sliding set of sample windows. It follows Kafka's algorithm, so clients see the
// same rates and throttle times.
//
// The rate is always computed over at least `windows - 1` full windows, so a client that has been idle can
// send a burst without being throttled.
//
// Samples are stored in a flat number array, which needs a third as much memory as one object per sample.
// This matters because a broker can track thousands of rates.
//
// Invariants:
// - At most `windows + 1` samples are stored. The extra sample covers the window that has only partly
//   expired.

/**
 * The positions of a sample's fields, relative to the sample's first array element: start time, time of the
 * last update, and sum of the recorded values.
 */
const START = 0;
const LAST = 1;
const VALUE = 2;
const FIELDS = 3;

export class SampledRate {
  readonly #windows: number;
  readonly #windowMs: number;
  readonly #samples: number[] = [];
  /** The array index of the current sample's first field. */
  #current = 0;

  /**
   * @param windows the number of windows (`quota.window.num`)
   * @param windowMs the length of each window (`quota.window.size.seconds`)
   */
  constructor(windows: number, windowMs: number) {
    this.#windows = windows;
    this.#windowMs = windowMs;
  }

  /**
   * Adds `value` to the current sample. A negative value undoes an earlier call. `nowMs` must never decrease
   * between calls.
   */
  record(value: number, nowMs: number): void {
    const samples = this.#samples;
    if (samples.length === 0) this.#reset(0, nowMs);
    if (nowMs - at(samples, this.#current + START) >= this.#windowMs) {
      this.#current = (this.#current + FIELDS) % ((this.#windows + 1) * FIELDS);
      this.#reset(this.#current, nowMs);
    }
    samples[this.#current + VALUE] = at(samples, this.#current + VALUE) + value;
    samples[this.#current + LAST] = nowMs;
  }

  /** Returns the rate per second. */
  rate(nowMs: number): number {
    const spanMs = this.spanMs(nowMs);
    let sum = 0;
    for (let i = 0; i < this.#samples.length; i += FIELDS) sum += at(this.#samples, i + VALUE);
    return sum / (spanMs / 1000);
  }

  /** Discards expired samples, and returns the duration over which the rate is computed. */
  spanMs(nowMs: number): number {
    const retentionMs = this.#windows * this.#windowMs;
    let oldestMs = nowMs;
    for (let i = 0; i < this.#samples.length; i += FIELDS) {
      if (nowMs - at(this.#samples, i + LAST) >= retentionMs) this.#reset(i, nowMs);
      oldestMs = Math.min(oldestMs, at(this.#samples, i + START));
    }
    const elapsedMs = nowMs - oldestMs;
    const missingWindows = this.#windows - 1 - Math.floor(elapsedMs / this.#windowMs);
    return Math.max(1, elapsedMs + Math.max(0, missingWindows) * this.#windowMs);
  }

  /**
   * Returns how long the client must pause for the rate to fall to `limit`, or 0 if the rate is within the
   * limit.
   */
  throttleMs(limit: number, nowMs: number): number {
    const rate = this.rate(nowMs);
    return rate <= limit ? 0 : Math.round(((rate - limit) / limit) * this.spanMs(nowMs));
  }

  #reset(sample: number, nowMs: number): void {
    this.#samples[sample + START] = nowMs;
    this.#samples[sample + LAST] = nowMs;
    this.#samples[sample + VALUE] = 0;
  }
}

function at(samples: readonly number[], index: number): number {
  return samples[index] as number;
}
