// Schedules heartbeats for the coordinator-driven protocols (KIP-848, KIP-932).
//
//   change ──> 100 ms ──> 200 ──> 400 ──> … ──> the coordinator's interval (5 s by default)
//
// With these protocols, a member learns its assignment only from heartbeat responses. The coordinator
// computes a new assignment some time after a change, such as a join or a new subscription. At the normal
// interval, the first record would take seconds to arrive. After each change, the member therefore sends
// about six heartbeats at growing intervals.
//
// Invariants: without changes, at most one heartbeat is sent per interval.

/** Delay of the first heartbeat after a change. */
const INITIAL_DELAY_MS = 100;

export class HeartbeatSchedule {
  #interval: number;
  #delayMs = INITIAL_DELAY_MS;

  /** @param interval the heartbeat interval in ms, used until the coordinator specifies its own */
  constructor(interval: number) {
    this.#interval = interval;
  }

  /** Restarts the fast heartbeats after a change of epoch, assignment, subscription or owned partitions. */
  reset(): void {
    this.#delayMs = INITIAL_DELAY_MS;
  }

  /** Returns the delay in ms until the next heartbeat, given the interval from the last response. */
  next(interval: number): number {
    if (interval > 0) this.#interval = interval;
    const delayMs = Math.min(this.#delayMs, this.#interval);
    this.#delayMs = 2 * delayMs;
    return delayMs;
  }
}
