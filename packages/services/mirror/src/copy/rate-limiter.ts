// Limits the bytes per second that a process fetches for one mirror. A response is charged after it has
// arrived, and the next fetch waits until that debt is paid.
//
// Invariant: idle time earns no credit, so the rate is exceeded by at most one response for each broker.
import { invariant } from '@moldau/primitives';

export class RateLimiter {
  /** Infinity for no limit. */
  bytesPerSecond = Infinity;
  #debtBytes = 0;
  #updatedMs = 0;

  /** Charges a response whose request was sent when there was no debt. */
  record(bytes: number, sentMs: number): void {
    this.#repay(Math.max(sentMs, this.#updatedMs));
    this.#debtBytes += bytes;
  }

  /** Returns how long the next fetch must wait, in ms. */
  delayMs(nowMs: number): number {
    this.#repay(nowMs);
    const delayMs = (this.#debtBytes / this.bytesPerSecond) * 1000;
    invariant(delayMs >= 0, 'the rate limiter has credit, or its debt is not a number');
    return delayMs;
  }

  #repay(nowMs: number): void {
    const repaid =
      this.bytesPerSecond === Infinity ? Infinity : ((nowMs - this.#updatedMs) / 1000) * this.bytesPerSecond;
    this.#debtBytes = Math.max(0, this.#debtBytes - repaid);
    this.#updatedMs = nowMs;
  }
}
