// Drives a member's state machine: feeds it inputs and the time, performs its effects and runs its timer.
//   dispatch(input) ──> machine.handle(input, now) ──> effects, in order ──> perform
//        ^                      │ due
//        └──────── timer <──────┘
//
// Invariants: all effects of one input are performed before the next input is handled, even if they dispatch
// new inputs.

import type { Clock, Timer } from '@moldau/runtime';

export interface MemberMachine<Input, Effect> {
  /** Monotonic time of the next tick in ms, or Infinity if none is scheduled. */
  readonly due: number;
  handle(input: Input | { readonly type: 'tick' }, now: number): readonly Effect[];
}

export class MemberRunner<Input, Effect> {
  readonly #clock: Clock;
  readonly #machine: MemberMachine<Input, Effect>;
  readonly #perform: (effect: Effect) => void;
  readonly #queue: (Input | { readonly type: 'tick' })[] = [];
  #busy = false;
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(clock: Clock, machine: MemberMachine<Input, Effect>, perform: (effect: Effect) => void) {
    this.#clock = clock;
    this.#machine = machine;
    this.#perform = perform;
  }

  dispatch(input: Input | { readonly type: 'tick' }): void {
    this.#queue.push(input);
    if (this.#busy) return;
    this.#busy = true;
    try {
      for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
        for (const effect of this.#machine.handle(next, this.#clock.monotonic())) this.#perform(effect);
      }
    } finally {
      this.#busy = false;
      this.#setTimer();
    }
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timerAt = -Infinity;
  }

  #setTimer(): void {
    const { due } = this.#machine;
    if (due === this.#timerAt || this.#timerAt === -Infinity) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = due;
    if (due === Infinity) return;
    this.#timer = this.#clock.setTimer(Math.max(0, due - this.#clock.monotonic()), () => {
      this.#timerAt = Infinity;
      this.dispatch({ type: 'tick' });
    });
  }
}
