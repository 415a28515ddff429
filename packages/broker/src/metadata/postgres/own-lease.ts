// The lease of this process, by its own clock: for how long nobody else can lead what it leads.
//
//   held --not renewed in time--> silent --renewed, and has heard what happened meanwhile--> held
//
// Must stay true: here it ends no later than in PostgreSQL. No record depends on that, as commits are fenced; only whether what is told of them is the latest.
import type { Clock, Timer } from '@moldau/runtime';

export class OwnLease {
  readonly #clock: Clock;
  readonly #leaseMs: number;
  /** In monotonic time. */
  #endsAt = -Infinity;
  #timer: Timer | undefined;
  #silent = false;
  onSilence: (silent: boolean) => void = () => {};

  constructor(clock: Clock, leaseMs: number) {
    this.#clock = clock;
    this.#leaseMs = leaseMs;
  }

  get isSilent(): boolean {
    return this.#silent;
  }

  /** Looks at the clock: a process that wakes from a pause reads requests before its timers run. */
  get isHeld(): boolean {
    return !this.#silent && this.#clock.monotonic() < this.#endsAt;
  }

  /** It was granted. @param askedAt when it was asked for: PostgreSQL counts from later on */
  runsFrom(askedAt: number): void {
    this.stop();
    this.#endsAt = askedAt + this.#leaseMs;
    const leftMs = Math.max(0, this.#endsAt - this.#clock.monotonic());
    this.#timer = this.#clock.setTimer(leftMs, () => this.#setSilent(true));
  }

  /** The metadata says again what this process leads. That is old news where the lease has run out once more. */
  heardAgain(): void {
    if (this.#clock.monotonic() < this.#endsAt) this.#setSilent(false);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #setSilent(silent: boolean): void {
    if (silent === this.#silent) return;
    this.#silent = silent;
    this.onSilence(silent);
  }
}
