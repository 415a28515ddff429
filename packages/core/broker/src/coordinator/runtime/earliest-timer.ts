// A single timer for the earliest of many deadlines.
//
// The timer is never moved later. If it fires early, its owner finds nothing due and sets it again.
// Postponing a deadline therefore costs nothing.
import type { Clock, Timer } from '@moldau/runtime';

export class EarliestTimer {
  readonly #clock: Clock;
  readonly #onFire: () => void;
  #timer: Timer | undefined;
  #atMs = Infinity;

  constructor(clock: Clock, onFire: () => void) {
    this.#clock = clock;
    this.#onFire = onFire;
  }

  /**
   * Sets the timer to fire at monotonic time `atMs`, unless it is already set to an earlier time. Pass
   * Infinity if there is no deadline.
   */
  setTo(atMs: number): void {
    if (this.#timer !== undefined && this.#atMs <= atMs) return;
    this.cancel();
    if (atMs === Infinity) return;
    this.#atMs = atMs;
    this.#timer = this.#clock.setTimer(Math.max(0, atMs - this.#clock.monotonic()), () => {
      this.#timer = undefined;
      this.#onFire();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
