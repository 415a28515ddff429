// Implements Clock with the system time and Node.js timers.
//
// Invariants:
// - Timers are unref'd unless `keepAlive` is set, so pending timers do not prevent the process from exiting.
// - `defer` runs its callback after the event loop's current poll phase. The broker relies on this to write
//   the log appends from all readable sockets to disk together (group commit).

import type { Clock, Timer } from '../clock.ts';

/** setTimeout fires immediately for delays above the signed 32-bit range, so longer delays are split. */
const MAX_TIMEOUT_MS = 0x7fffffff;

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
  #timeout: NodeJS.Timeout | undefined;

  constructor(delayMs: number, callback: () => void, keepAlive: boolean) {
    this.#callback = callback;
    this.#keepAlive = keepAlive;
    this.#arm(Number.isNaN(delayMs) ? 0 : delayMs);
  }

  #arm(delayMs: number): void {
    const stepMs = Math.min(delayMs, MAX_TIMEOUT_MS);
    this.#timeout = setTimeout(() => {
      if (delayMs > stepMs) {
        this.#arm(delayMs - stepMs);
      } else {
        this.#callback();
      }
    }, stepMs);
    if (!this.#keepAlive) {
      this.#timeout.unref();
    }
  }

  cancel(): void {
    clearTimeout(this.#timeout);
  }
}
