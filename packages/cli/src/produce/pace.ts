// Flow control for producing: a rate limiter and a bound on in-flight sends.

/** Limits the average record rate. The caller passes in the current time. */
export class RateLimiter {
  readonly #perSecond: number;
  readonly #started: number;
  #count = 0;

  constructor(perSecond: number, now: number) {
    this.#perSecond = perSecond;
    this.#started = now;
  }

  /** Returns the time in ms until the next record is due, or 0 if it is due now. */
  next(now: number): number {
    const due = this.#started + (this.#count++ * 1000) / this.#perSecond;
    return Math.max(0, due - now);
  }
}
