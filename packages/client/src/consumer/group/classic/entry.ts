// Tracks the current JoinGroup or SyncGroup attempt and decides when to resend it.
//
//            ┌─────────────────── no response: 4 s, 8 s, … 30 s ───────────────────┐
//            v                                                                     │
//   none ──send──> in flight ──response──> none                                    │
//            ^         │  └── a heartbeat shows that the group has moved on: 1 s ──┘
//            │         v retriable error
//            └──── backing off
//
// The coordinator delays both responses until all members have sent their requests, so a slow response is
// normal. But a dead connection would block the whole group. Resending on a new connection is harmless,
// because the coordinator responds to a duplicate with the group's current state.
//
// Invariants:
// - Only the response to the latest attempt is used.
// - The resend interval grows, so a long rebalance costs only a few connections.

/** Longer than group.initial.rebalance.delay.ms (3 s by default), which delays every new group. */
const FIRST_PATIENCE = 4_000;
const LONGEST_PATIENCE = 30_000;

/** Grace period for a response that the coordinator must already have sent. */
const ON_ITS_WAY = 1_000;

export class Entry {
  readonly #backoff: (failures: number) => number;
  #attempt = 0;
  #sendAt = Infinity;
  #patience = FIRST_PATIENCE;
  #patientUntil = Infinity;
  #doubted = false;
  #failures = 0;
  /** Failures since the coordinator's last response of any kind. This determines the backoff. */
  #unanswered = 0;
  #why = '';

  /** @param backoff returns the delay in ms for a number of consecutive failures */
  constructor(backoff: (failures: number) => number) {
    this.#backoff = backoff;
  }

  get attempt(): number {
    return this.#attempt;
  }

  /** The number of consecutive failures and the last reason. */
  get failures(): { readonly count: number; readonly why: string } {
    return { count: this.#failures, why: this.#why };
  }

  /** Monotonic time of the next send or resend, in ms. */
  get due(): number {
    return Math.min(this.#sendAt, this.#patientUntil);
  }

  /** Whether the group has moved on although the response has not arrived. */
  get doubted(): boolean {
    return this.#doubted;
  }

  /** Cancels the current attempt and any scheduled retry. */
  drop(): void {
    this.#attempt++;
    this.#doubted = false;
    this.#sendAt = Infinity;
    this.#patientUntil = Infinity;
    this.#patience = FIRST_PATIENCE;
  }

  /**
   * Starts an attempt and returns its number. `mayBlock` says whether the coordinator may delay the response.
   */
  send(now: number, mayBeHeld: boolean): number {
    // The previous attempt timed out, so wait longer.
    if (now >= this.#patientUntil) this.#patience = Math.min(2 * this.#patience, LONGEST_PATIENCE);
    this.#sendAt = Infinity;
    this.#doubted = false;
    this.#patientUntil = mayBeHeld ? now + this.#patience : Infinity;
    return ++this.#attempt;
  }

  /** Completes the current attempt. Returns false if `attempt` is stale. */
  answered(attempt: number): boolean {
    if (attempt !== this.#attempt) return false;
    this.#patience = FIRST_PATIENCE;
    this.#patientUntil = Infinity;
    this.#doubted = false;
    return true;
  }

  /** Schedules a retry after a backoff. */
  later(now: number, why: string): void {
    this.drop();
    this.#failures++;
    this.#why = why;
    this.#sendAt = now + this.#backoff(++this.#unanswered);
  }

  /** Shortens the wait because the group has moved on. The response is either in transit or lost. */
  doubt(now: number): void {
    if (this.#patientUntil === Infinity || this.#doubted) return;
    this.#doubted = true;
    this.#patientUntil = Math.min(this.#patientUntil, now + ON_ITS_WAY);
  }

  coordinatorAnswered(): void {
    this.#unanswered = 0;
  }

  /** Resets the failure count after a successful join. */
  succeeded(): void {
    this.#failures = 0;
  }
}
