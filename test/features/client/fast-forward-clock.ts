// A clock for tests of long timeouts. It follows real time until `fastForward` is called, and then jumps from
// one timer to the next. Durations measured with it do not depend on the speed of the machine.

import type { Clock, Timer } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';

/** The real time between two jumps, which lets responses and connection errors arrive. */
const JUMP_INTERVAL_MS = 2;

interface PendingTimer {
  readonly due: number;
  readonly callback: () => void;
  readonly real: Timer;
}

export class FastForwardClock implements Clock {
  readonly #real = new NodeClock({ keepAlive: true });
  readonly #pending = new Set<PendingTimer>();
  /** The number of milliseconds by which this clock is ahead of real time. */
  #offsetMs = 0;
  #jumpTimer: NodeJS.Timeout | undefined;

  now(): number {
    return this.#real.now() + Math.round(this.#offsetMs);
  }

  monotonic(): number {
    return this.#real.monotonic() + this.#offsetMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const pending: PendingTimer = {
      due: this.monotonic() + delayMs,
      callback,
      real: this.#real.setTimer(delayMs, () => this.#run(pending)),
    };
    this.#pending.add(pending);
    return { cancel: () => this.#remove(pending) };
  }

  defer(callback: () => void): void {
    this.#real.defer(callback);
  }

  /** Fast-forwards until the returned object is disposed. */
  fastForward(): Disposable {
    this.#jumpTimer = setInterval(() => {
      const [next] = [...this.#pending].sort((a, b) => a.due - b.due);
      if (next === undefined) return;
      this.#offsetMs += Math.max(0, next.due - this.monotonic());
      this.#run(next);
    }, JUMP_INTERVAL_MS);
    return { [Symbol.dispose]: () => clearInterval(this.#jumpTimer) };
  }

  #run(pending: PendingTimer): void {
    this.#remove(pending);
    pending.callback();
  }

  #remove(pending: PendingTimer): void {
    pending.real.cancel();
    this.#pending.delete(pending);
  }
}
