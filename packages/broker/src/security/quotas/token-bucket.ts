// A token bucket that may go negative. Kafka uses one for controller mutations (KIP-599), because a sampled
// rate handles bursts badly: a large burst stays in its windows and throttles the client for too long.

export class TokenBucket {
  #tokens: number;
  #updatedMs: number;

  /** The bucket starts full. */
  constructor(burst: number, nowMs: number) {
    this.#tokens = burst;
    this.#updatedMs = nowMs;
  }

  /**
   * Returns the current tokens. A negative number is a debt.
   *
   * @param rate tokens per second
   * @param burst the capacity of the bucket
   */
  tokens(rate: number, burst: number, nowMs: number): number {
    this.#tokens = Math.min(burst, this.#tokens + (rate * (nowMs - this.#updatedMs)) / 1000);
    this.#updatedMs = nowMs;
    return this.#tokens;
  }

  /** Takes tokens. A negative number returns them. */
  take(permits: number, rate: number, burst: number, nowMs: number): void {
    this.#tokens = Math.min(burst, this.tokens(rate, burst, nowMs) - permits);
  }
}
