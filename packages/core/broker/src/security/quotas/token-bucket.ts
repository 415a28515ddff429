// A token bucket whose token count may go negative. Kafka uses a token bucket for controller mutations
// (KIP-599), because a sampled rate handles bursts badly. With a sampled rate, a large burst stays in the
// sample windows and throttles the client for too long.

export class TokenBucket {
  #tokens: number;
  #updatedMs: number;

  /** The bucket starts full. */
  constructor(burst: number, nowMs: number) {
    this.#tokens = burst;
    this.#updatedMs = nowMs;
  }

  /**
   * Refills the bucket and returns the token count. A negative count means that more tokens were taken than
   * were available.
   *
   * @param rate tokens per second
   * @param burst the capacity of the bucket
   */
  tokens(rate: number, burst: number, nowMs: number): number {
    this.#tokens = Math.min(burst, this.#tokens + (rate * (nowMs - this.#updatedMs)) / 1000);
    this.#updatedMs = nowMs;
    return this.#tokens;
  }

  /** Takes `permits` tokens. A negative number puts tokens back. */
  take(permits: number, rate: number, burst: number, nowMs: number): void {
    this.#tokens = Math.min(burst, this.tokens(rate, burst, nowMs) - permits);
  }
}
