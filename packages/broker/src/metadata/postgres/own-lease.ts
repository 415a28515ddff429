// Tracks this process's lease on the local clock. While the lease is held, no other process can take over its
// partitions.
//
//   held --not renewed in time--> lapsed --renewed and caught up with the metadata--> held
//
// Invariant: the lease expires locally no later than in PostgreSQL. Durability does not depend on this,
// because commits are fenced. Only the freshness of responses does.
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

  /**
   * Checks the clock directly, because a process that resumes from a pause handles requests before its timers
   * fire.
   */
  get isHeld(): boolean {
    return !this.#silent && this.#clock.monotonic() < this.#endsAt;
  }

  /**
   * Records a granted lease. @param requestedAt when the request was sent, which is earlier than PostgreSQL's
   * start time
   */
  runsFrom(askedAt: number): void {
    this.stop();
    this.#endsAt = askedAt + this.#leaseMs;
    const leftMs = Math.max(0, this.#endsAt - this.#clock.monotonic());
    this.#timer = this.#clock.setTimer(leftMs, () => this.#setSilent(true));
  }

  /**
   * Records that the metadata is current again. It has no effect if the lease has expired again in the
   * meantime.
   */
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
