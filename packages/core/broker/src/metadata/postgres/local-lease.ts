// Tracks a lease of this process on the local clock.
//
//   held --not renewed in time--> lapsed --renewed and caught up with the metadata--> held
//
// Invariant: the lease expires locally no later than other processes consider it expired. This keeps the
// process from serving stale responses. Durability does not depend on it, because commits are fenced.
import type { Clock, Timer } from '@moldau/runtime';

export class LocalLease {
  readonly #clock: Clock;
  readonly #leaseMs: number;
  /** When the lease expires, in monotonic time. */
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
   * Whether the lease is valid now. This reads the clock and does not rely on the timer alone, because a
   * process that resumes from a pause handles requests before its timers fire.
   */
  get isHeld(): boolean {
    return !this.#lapsed && this.#clock.monotonic() < this.#expiresAt;
  }

  /**
   * Records that PostgreSQL has granted or renewed the lease.
   * @param requestedAt the monotonic time at which the request was sent. The local lease starts at this time,
   *   so it expires no later than the lease in PostgreSQL.
   */
  extendFrom(requestedAt: number): void {
    this.stop();
    this.#expiresAt = requestedAt + this.#leaseMs;
    const remainingMs = Math.max(0, this.#expiresAt - this.#clock.monotonic());
    this.#timer = this.#clock.setTimer(remainingMs, () => this.#setLapsed(true));
  }

  /**
   * Records that this process has caught up with the metadata, which ends the lapsed state. Has no effect if
   * the lease has expired again in the meantime.
   */
  markCaughtUp(): void {
    if (this.#clock.monotonic() < this.#expiresAt) this.#setLapsed(false);
  }

  /** Ends the lease now. */
  revoke(): void {
    this.stop();
    this.#expiresAt = -Infinity;
    this.#setLapsed(true);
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
