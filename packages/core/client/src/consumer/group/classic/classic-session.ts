// Schedules a classic member's heartbeats and tracks when its session expires.
//
// A JoinGroup response begins an unconfirmed session. Each acknowledged heartbeat confirms the session and
// extends it to the heartbeat's send time plus the session timeout.
//
// Invariants:
// - The member never considers its session alive for longer than the coordinator does. Only an acknowledged
//   heartbeat extends the session.
// - At most one heartbeat is in flight.

export class ClassicSession {
  readonly #interval: number;
  readonly #timeout: number;
  #heartbeatAt = Infinity;
  #inFlight = false;
  #open = false;
  #confirmed = false;
  #confirmedAt = 0;
  #lastStableAt = 0;

  /**
   * @param heartbeatInterval the time between heartbeats, in ms
   * @param sessionTimeout the session timeout, in ms
   */
  constructor(heartbeatInterval: number, sessionTimeout: number) {
    this.#interval = heartbeatInterval;
    this.#timeout = sessionTimeout;
  }

  /** Whether a heartbeat of this generation has been acknowledged. */
  get confirmed(): boolean {
    return this.#confirmed;
  }

  /**
   * Send time of the last JoinGroup or heartbeat whose response reported no rebalance. Any rebalance that the
   * member has yet to join started after this time.
   */
  get lastStableAt(): number {
    return this.#lastStableAt;
  }

  get expiresAt(): number {
    return this.#open ? this.#confirmedAt + this.#timeout : Infinity;
  }

  get due(): number {
    return Math.min(this.#heartbeatAt, this.expiresAt);
  }

  /** Starts a generation whose JoinGroup was sent at `joinedAt`. The first heartbeat is due immediately. */
  begin(joinedAt: number, now: number): void {
    // A member without an open session owns no partitions, so its session timeout can safely start now. A
    // member with an open session keeps its current expiry time.
    if (!this.#open) this.#confirmedAt = now;
    this.#open = true;
    this.#confirmed = false;
    this.#lastStableAt = joinedAt;
    this.#heartbeatAt = now;
  }

  close(): void {
    this.#open = false;
    this.#heartbeatAt = Infinity;
  }

  /** Returns whether to send a heartbeat now, and if so marks it as in flight. */
  tryStartHeartbeat(now: number): boolean {
    if (now < this.#heartbeatAt) return false;
    this.#heartbeatAt = now + this.#interval;
    if (this.#inFlight) return false;
    this.#inFlight = true;
    return true;
  }

  /** Called when the in-flight heartbeat completes or fails. */
  heartbeatCompleted(): void {
    this.#inFlight = false;
  }

  /**
   * Called when a heartbeat of an earlier generation completes. Only one heartbeat can be in flight, so it
   * might have blocked the first heartbeat of the current generation. If the session is still unconfirmed,
   * the next heartbeat becomes due immediately.
   */
  staleHeartbeatCompleted(now: number): void {
    this.#inFlight = false;
    if (this.#open && !this.#confirmed) this.#heartbeatAt = now;
  }

  /**
   * Extends the session, because the heartbeat sent at `sentAt` was acknowledged. `stable` is false if the
   * response reported a rebalance.
   */
  confirm(sentAt: number, stable: boolean): void {
    this.#confirmedAt = Math.max(this.#confirmedAt, sentAt);
    this.#confirmed = true;
    if (stable) this.#lastStableAt = Math.max(this.#lastStableAt, sentAt);
  }

  /** Schedules the next heartbeat no later than `at`. */
  retryBy(at: number): void {
    if (this.#open) this.#heartbeatAt = Math.min(this.#heartbeatAt, at);
  }
}
