// Implements Clock with the system time and Node.js timers.
//
// Invariants:
// - Timers are unref'd unless `keepAlive` is set, so pending timers do not prevent the process from exiting.
// - A timer does not fire before `monotonic()` has reached its time. A caller that found the time not yet
//   reached would otherwise wait for a timer that has already fired.
// - `defer` runs its callback after the event loop's current poll phase. The broker relies on this to write
//   the log appends from all readable sockets to disk together (group commit).

import type { Clock, Timer } from '../clock.ts';

/** setTimeout fires immediately for delays above the signed 32-bit range, so longer delays are split. */
const MAX_TIMEOUT_MS = 0x7fffffff;
/**
 * Node.js truncates both the delay and its own clock to milliseconds, so it can fire a timer this much too
 * early. A timer that is earlier than that was advanced by a test.
 */
const MAX_EARLY_MS = 2;

export interface NodeClockOptions {
  /**
   * Whether pending timers keep the process alive. Clients need this, because only a timer is pending during
   * a reconnect backoff. Defaults to false.
   */
  readonly keepAlive?: boolean;
}

export class NodeClock implements Clock {
  readonly #keepAlive: boolean;

  constructor({ keepAlive = false }: NodeClockOptions = {}) {
    this.#keepAlive = keepAlive;
  }

  now(): number {
    return Date.now();
  }

  monotonic(): number {
    return performance.now();
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return new NodeTimer(delayMs, callback, this.#keepAlive);
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }
}

class NodeTimer implements Timer {
  readonly #callback: () => void;
  readonly #keepAlive: boolean;
  readonly #dueMs: number;
  #timeout: NodeJS.Timeout | undefined;

  constructor(delayMs: number, callback: () => void, keepAlive: boolean) {
    this.#callback = callback;
    this.#keepAlive = keepAlive;
    this.#dueMs = performance.now() + delayMs;
    // A deadline that has passed gives a negative delay, for which Node.js would print a warning.
    this.#arm(delayMs > 0 ? delayMs : 0);
  }

  #arm(delayMs: number): void {
    const stepMs = Math.min(delayMs, MAX_TIMEOUT_MS);
    this.#timeout = setTimeout(() => {
      const earlyMs = this.#dueMs - performance.now();
      if (delayMs > stepMs) this.#arm(delayMs - stepMs);
      else if (earlyMs > 0 && earlyMs < MAX_EARLY_MS) this.#arm(earlyMs);
      else this.#callback();
    }, stepMs);
    if (!this.#keepAlive) {
      this.#timeout.unref();
    }
  }

  cancel(): void {
    clearTimeout(this.#timeout);
  }
}
