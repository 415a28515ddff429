// The Clock interface. Code takes its timers and timestamps from a Clock, so that tests can control time and
// a simulated cluster can be replayed from one seed.
//
// Invariant: code that runs in a simulation never calls Date.now() or performance.now(), and never sets a
// timer directly.

/** A pending timer. */
export interface Timer {
  /** Cancels the timer. Does nothing if the timer has already fired. */
  cancel(): void;
}

export interface Clock {
  /**
   * Wall-clock time in milliseconds since the Unix epoch, as used for record timestamps. It can jump in
   * either direction.
   */
  now(): number;
  /**
   * Returns how many milliseconds the wall clock has gained through recent forward jumps. Such a jump might
   * be a clock error, so `expiryNow` subtracts this amount. Only a clock that detects jumps has this method.
   */
  expiryLagMs?(): number;
  /** Monotonic time in milliseconds from an arbitrary origin. Use it for timeouts and durations. */
  monotonic(): number;
  /**
   * Runs `callback` once after `delayMs` milliseconds. A delay of 0 or less runs it after the current task.
   * By default, a timer does not keep the process alive.
   */
  setTimer(delayMs: number, callback: () => void): Timer;
  /**
   * Runs `callback` after all I/O that is currently ready has been handled. The broker uses this to collect
   * the pending log appends and write them to disk together (group commit).
   */
  defer(callback: () => void): void;
}

/**
 * Returns the current time for age-based deletion, in milliseconds since the Unix epoch. It equals
 * `clock.now()`, except that it lags for a while after the wall clock jumps forward. This keeps a clock error
 * from expiring data early. Never store the result as a timestamp.
 */
export function expiryNow(clock: Pick<Clock, 'now' | 'expiryLagMs'>): number {
  // Read `now()` before the lag. If the clock jumps between the two calls, the result is then too early,
  // never too late.
  const nowMs = clock.now();
  return nowMs - (clock.expiryLagMs?.() ?? 0);
}
