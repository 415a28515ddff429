// Tracks this process's lease on the local clock. While the lease is held, no other process can take over its
// partitions.
//
//   held --not renewed in time--> lapsed --renewed and caught up with the metadata--> held
//
// Invariant: the lease expires locally no later than in PostgreSQL. Durability does not depend on this,
// because commits are fenced. Only the freshness of responses does.
import type { Clock, Timer } from '@moldau/runtime';

export class LocalLease {
  readonly #clock: Clock;
  readonly #leaseMs: number;
  /** In monotonic time. */
  #expiresAt = -Infinity;
  #timer: Timer | undefined;
  #lapsed = false;
  onLapseChange: (lapsed: boolean) => void = () => {};

  constructor(clock: Clock, leaseMs: number) {
    this.#clock = clock;
    this.#leaseMs = leaseMs;
  }

  get isLapsed(): boolean {
    return this.#lapsed;
  }

  /**
   * Checks the clock directly, because a process that resumes from a pause handles requests before its timers
   * fire.
   */
  get isHeld(): boolean {
    return !this.#lapsed && this.#clock.monotonic() < this.#expiresAt;
  }

  /**
   * Records a granted lease. @param requestedAt when the request was sent, which is earlier than PostgreSQL's
   * start time
   */
  extendFrom(requestedAt: number): void {
    this.stop();
    this.#expiresAt = requestedAt + this.#leaseMs;
    const remainingMs = Math.max(0, this.#expiresAt - this.#clock.monotonic());
    this.#timer = this.#clock.setTimer(remainingMs, () => this.#setLapsed(true));
  }

  /**
   * Records that the metadata is current again. It has no effect if the lease has expired again in the
   * meantime.
   */
  markCaughtUp(): void {
    if (this.#clock.monotonic() < this.#expiresAt) this.#setLapsed(false);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #setLapsed(lapsed: boolean): void {
    if (lapsed === this.#lapsed) return;
    this.#lapsed = lapsed;
    this.onLapseChange(lapsed);
  }
}
