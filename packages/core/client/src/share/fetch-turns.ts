// Orders the fetches of a rate-limited worker. It offers a free slot to every leader, starts the job that
// arrives first, and returns the others. Without turns, the nearest leader would fill every slot.
//
// Invariant: a leader that does not respond delays the others once, by at most TURN_MS.

const TURN_MS = 100;

export class FetchTurns {
  /** The brokers whose jobs were returned, in order, each with the monotonic time at which its turn ends. */
  readonly #turns = new Map<number, number | undefined>();
  readonly #wakeAfter: (delayMs: number) => void;

  constructor(wakeAfter: (delayMs: number) => void) {
    this.#wakeAfter = wakeAfter;
  }

  /** Call this for each response with jobs. */
  onJobs(brokerId: number, hasStartedAny: boolean): void {
    if (hasStartedAny) this.#turns.delete(brokerId);
    else this.#turns.set(brokerId, undefined);
  }

  /** Returns whether the worker may offer its free slots to this broker now. */
  mayOffer(brokerId: number, now: number): boolean {
    for (const [id, endMs] of this.#turns) {
      if (endMs === undefined) {
        this.#turns.set(id, now + TURN_MS);
        this.#wakeAfter(TURN_MS);
      }
      if (endMs === undefined || now < endMs) return id === brokerId;
      this.#turns.delete(id);
    }
    return true;
  }
}
