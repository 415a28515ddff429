// Provides default record timestamps. Reading the system clock costs as much as appending a small record, so
// several records share one reading.
//
// Invariants: a reading is used only within its event-loop tick, and for a limited number of records.

import type { Clock } from '@moldau/runtime';

const RECORDS_PER_READING = 16;

export class CachedClock {
  readonly #clock: Clock;
  #now = 0;
  /** Number of further records that can use the current reading. */
  #remaining = 0;
  #resetScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns milliseconds since the Unix epoch. */
  now(): number {
    if (this.#remaining > 0) {
      this.#remaining--;
      return this.#now;
    }
    this.#remaining = RECORDS_PER_READING - 1;
    this.#now = this.#clock.now();
    if (!this.#resetScheduled) {
      this.#resetScheduled = true;
      this.#clock.defer(this.#reset);
    }
    return this.#now;
  }

  readonly #reset = (): void => {
    this.#resetScheduled = false;
    this.#remaining = 0;
  };
}
