// A clock for tests of long timeouts. It follows real time until `fastForward` is called, and then jumps from
// one timer to the next. Durations measured with it do not depend on the speed of the machine.

import type { Clock, Timer } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';

/** The real time between two jumps, which lets responses and connection errors arrive. */
const BETWEEN = 2;

interface Waiting {
  readonly due: number;
  readonly callback: () => void;
  readonly real: Timer;
}

export class LeapingClock implements Clock {
  readonly #real = new NodeClock({ holdsProcess: true });
  readonly #waiting = new Set<Waiting>();
  /** The number of milliseconds by which this clock is ahead of real time. */
  #ahead = 0;
  #leaping: NodeJS.Timeout | undefined;

  now(): number {
    return this.#real.now() + Math.round(this.#ahead);
  }

  monotonic(): number {
    return this.#real.monotonic() + this.#ahead;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const waiting: Waiting = {
      due: this.monotonic() + delayMs,
      callback,
      real: this.#real.setTimer(delayMs, () => this.#run(waiting)),
    };
    this.#waiting.add(waiting);
    return { cancel: () => this.#forget(waiting) };
  }

  defer(callback: () => void): void {
    this.#real.defer(callback);
  }

  /** Fast-forwards until the returned object is disposed. */
  leap(): Disposable {
    this.#leaping = setInterval(() => {
      const [next] = [...this.#waiting].sort((a, b) => a.due - b.due);
      if (next === undefined) return;
      this.#ahead += Math.max(0, next.due - this.monotonic());
      this.#run(next);
    }, BETWEEN);
    return { [Symbol.dispose]: () => clearInterval(this.#leaping) };
  }

  #run(waiting: Waiting): void {
    this.#forget(waiting);
    waiting.callback();
  }

  #forget(waiting: Waiting): void {
    waiting.real.cancel();
    this.#waiting.delete(waiting);
  }
}
