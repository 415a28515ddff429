// The clock of a cluster process: PostgreSQL's wall clock, extrapolated with the local monotonic clock.
//
// The whole broker uses this clock, not only the code that deletes expired data. Otherwise a broker whose own
// clock is behind would write commit and append timestamps that are too old. After a failover, a broker with
// a correct clock would then expire that data early.
// Invariants: now() differs from PostgreSQL's clock by at most the last round trip plus AGREEMENT_MS,
// whatever the local wall clock does.
import type { Clock, Timer } from '@moldau/runtime';
import type { Logger } from '../../instrumentation/logger.ts';

/**
 * The largest difference from PostgreSQL's clock at which the local wall clock is still used. The local clock
 * is preferred because it has no network jitter.
 */
const AGREEMENT_MS = 100;
/**
 * A warning is logged once the skew reaches this value. The skew counts as resolved when it falls below half
 * of this value.
 */
const SKEW_WARNING_MS = 5000;
const SKEW_REMINDER_MS = 600_000;

export class ClusterClock implements Clock {
  readonly #local: Clock;
  readonly #logger: Logger;
  /** PostgreSQL's wall clock minus the local monotonic clock. */
  #offsetMs: number;
  /** The monotonic time of the last skew warning, or undefined if there is no unresolved skew. */
  #warnedAtMs: number | undefined;

  constructor(local: Clock, logger: Logger) {
    this.#local = local;
    this.#logger = logger;
    this.#offsetMs = local.now() - local.monotonic();
  }

  /**
   * Applies a reading of PostgreSQL's clock. Call it as soon as the response arrives.
   *
   * @param serverMs the reading, in milliseconds since the Unix epoch
   * @param sentAtMs monotonic time at which the query was sent
   */
  synchronize(serverMs: number, sentAtMs: number): void {
    const monotonicMs = this.#local.monotonic();
    const localMs = this.#local.now();
    // The server read its clock during the round trip, so its current time is between `serverMs` and
    // `serverMs` plus the round-trip time.
    const clampToRoundTrip = (ms: number): number =>
      Math.min(Math.max(ms, serverMs), serverMs + monotonicMs - sentAtMs);
    // Correct the estimate as little as possible, so that a slow response does not disturb it.
    this.#offsetMs = clampToRoundTrip(monotonicMs + this.#offsetMs) - monotonicMs;
    this.#reportSkew(Math.round(localMs - (monotonicMs + this.#offsetMs)), monotonicMs);
  }

  now(): number {
    const localMs = this.#local.now();
    const serverMs = this.#local.monotonic() + this.#offsetMs;
    return Math.abs(localMs - serverMs) <= AGREEMENT_MS ? localMs : Math.floor(serverMs);
  }

  monotonic(): number {
    return this.#local.monotonic();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#local.setTimer(delayMs, callback);
  }

  defer(callback: () => void): void {
    this.#local.defer(callback);
  }

  /** @param skewMs positive if the local clock is ahead */
  #reportSkew(skewMs: number, monotonicMs: number): void {
    if (Math.abs(skewMs) >= SKEW_WARNING_MS) {
      if (monotonicMs - (this.#warnedAtMs ?? -Infinity) < SKEW_REMINDER_MS) return;
      this.#warnedAtMs = monotonicMs;
      this.#logger.warn(
        { event: 'clock.skew', skewMs },
        'clock skew between this machine and PostgreSQL, using the PostgreSQL clock',
      );
    } else if (this.#warnedAtMs !== undefined && Math.abs(skewMs) < SKEW_WARNING_MS / 2) {
      this.#warnedAtMs = undefined;
      this.#logger.info({ event: 'clock.skew_resolved', skewMs }, 'clock agrees with PostgreSQL again');
    }
  }
}
