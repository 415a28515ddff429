// Schedules a classic member's heartbeats and tracks when its session expires.
//
//   begin (JoinGroup response) ──> unconfirmed ──heartbeat response──> confirmed until sentAt + session
//   timeout
//
// Invariants:
// - The local session never outlasts the coordinator's. Only an acknowledged heartbeat extends it, measured
//   from its send time.
// - At most one heartbeat is in flight.

export class ClassicSession {
  readonly #interval: number;
  readonly #timeout: number;
  #heartbeatAt = Infinity;
  #underWay = false;
  #open = false;
  #proven = false;
  #provenAt = 0;
  #calmAt = 0;

  /** Both durations are in ms. */
  constructor(heartbeatInterval: number, sessionTimeout: number) {
    this.#interval = heartbeatInterval;
    this.#timeout = sessionTimeout;
  }

  /** Whether a heartbeat of this generation has been acknowledged. */
  get proven(): boolean {
    return this.#proven;
  }

  /** Send time of the last request that saw no rebalance. Any current rebalance started later. */
  get calmAt(): number {
    return this.#calmAt;
  }

  get end(): number {
    return this.#open ? this.#provenAt + this.#timeout : Infinity;
  }

  get due(): number {
    return Math.min(this.#heartbeatAt, this.end);
  }

  /** Starts a generation whose JoinGroup was sent at `joinedAt`. The first heartbeat is due immediately. */
  begin(joinedAt: number, now: number): void {
    // A new member owns nothing yet, so its timeout can start now. An existing member keeps its deadline.
    if (!this.#open) this.#provenAt = now;
    this.#open = true;
    this.#proven = false;
    this.#calmAt = joinedAt;
    this.#heartbeatAt = now;
  }

  close(): void {
    this.#open = false;
    this.#heartbeatAt = Infinity;
  }

  /** Returns whether to send a heartbeat now, and if so marks it as in flight. */
  beat(now: number): boolean {
    if (now < this.#heartbeatAt) return false;
    this.#heartbeatAt = now + this.#interval;
    if (this.#underWay) return false;
    this.#underWay = true;
    return true;
  }

  /** Called when the in-flight heartbeat completes or fails. */
  ended(): void {
    this.#underWay = false;
  }

  /**
   * Called when a heartbeat of an earlier generation completes. It may have delayed this generation's first
   * heartbeat.
   */
  endedOfAnother(now: number): void {
    this.#underWay = false;
    if (this.#open && !this.#proven) this.#heartbeatAt = now;
  }

  prove(sentAt: number, calm: boolean): void {
    this.#provenAt = Math.max(this.#provenAt, sentAt);
    this.#proven = true;
    if (calm) this.#calmAt = Math.max(this.#calmAt, sentAt);
  }

  /** Schedules the next heartbeat no later than `at`. */
  again(at: number): void {
    if (this.#open) this.#heartbeatAt = Math.min(this.#heartbeatAt, at);
  }
}
