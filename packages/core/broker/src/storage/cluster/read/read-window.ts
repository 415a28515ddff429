// Decides how far to read ahead for one reader.
//
// The window is a multiple of the bytes that the reader consumes during one request to object storage, which
// is the bandwidth-delay product. While the window limits the reader, it more than triples with each round
// trip. Once the reader is the limit, the window covers about four round trips. That is enough to keep the
// reader busy while a slow request is hedged.
//
// Consumers read in bursts, so the window follows the recent peak and shrinks slowly.

const GAIN = 3;
/** Consumption is summed over this many request latencies, with exponential decay. */
const HORIZON_LATENCIES = 1.5;
/** The time in which the window of a reader that has slowed down shrinks to 37%. */
const PEAK_DECAY_MS = 5000;

export class ReadWindow {
  #recentBytes = 0;
  #peakBytes = 0;
  #updatedMs = 0;

  /** @param latencyMs the typical duration of a request to object storage */
  consumed(bytes: number, nowMs: number, latencyMs: number): void {
    const elapsedMs = nowMs - this.#updatedMs;
    this.#recentBytes = this.#recentBytes * Math.exp(-elapsedMs / (HORIZON_LATENCIES * latencyMs)) + bytes;
    this.#peakBytes = Math.max(this.#peakAt(nowMs), this.#recentBytes);
    this.#updatedMs = nowMs;
  }

  bytes(nowMs: number): number {
    return GAIN * this.#peakAt(nowMs);
  }

  #peakAt(nowMs: number): number {
    return this.#peakBytes * Math.exp((this.#updatedMs - nowMs) / PEAK_DECAY_MS);
  }
}

/**
 * Returns the largest limit per reader at which the readers use at most `totalBytes` together (max-min
 * fairness). Returns Infinity if all windows fit.
 */
export function fairLimit(windows: readonly number[], totalBytes: number): number {
  let remaining = totalBytes;
  for (const [i, window] of Float64Array.from(windows).toSorted().entries()) {
    const limit = remaining / (windows.length - i);
    if (window > limit) return limit;
    remaining -= window;
  }
  return Infinity;
}
