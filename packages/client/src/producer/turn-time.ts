// Provides default record timestamps. Reading the system clock costs as much as appending a small record, so
// several records share one reading.
//
// Invariants: a reading is used only within its event-loop tick, and for a limited number of records.

import type { Clock } from '@moldau/runtime';

const RECORDS_A_READING = 16;

export class TurnTime {
  readonly #clock: Clock;
  #now = 0;
  /** Number of records that may still use the current reading. */
  #left = 0;
  #turnEndPlanned = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns milliseconds since the Unix epoch. */
  now(): number {
    if (this.#left > 0) {
      this.#left--;
      return this.#now;
    }
    this.#left = RECORDS_A_READING - 1;
    this.#now = this.#clock.now();
    if (!this.#turnEndPlanned) {
      this.#turnEndPlanned = true;
      this.#clock.defer(this.#turnEnded);
    }
    return this.#now;
  }

  readonly #turnEnded = (): void => {
    this.#turnEndPlanned = false;
    this.#left = 0;
  };
}
