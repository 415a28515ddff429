// Decides how many records a share consumer may acquire ahead of the application.
//
// A record that waits in the buffer is unavailable to other members, and it has used up a delivery attempt
// even if the application never sees it. The window is therefore what the application is waiting for, plus
// what it finished in about the last second. It starts at one record, and doubles with each fetch while the
// application keeps up.
//
// Invariants: an application that needs more than PREFETCH_MS for a record gets no record before it asks.

/** The processing time that the buffered records should cover. */
const PREFETCH_MS = 1_000;
/**
 * From this delivery on, no records are acquired while the application processes the record. The record might
 * crash the application, and the records next to it are near the delivery limit too.
 */
export const SUSPECT_DELIVERY_COUNT = 3;

export class ShareFetchWindow {
  /** The number of records that the application's loops are waiting for. */
  demand = 0;
  /** The number of finished records, which decays exponentially with their age. */
  #finished = 0;
  #updatedAt = 0;

  /** Returns the number of records that may be buffered at the monotonic time `now`. */
  size(now: number): number {
    return this.demand + Math.round(this.#decayed(now));
  }

  /** Called when a record is handed to the application. */
  delivered(deliveryCount: number): void {
    if (deliveryCount >= SUSPECT_DELIVERY_COUNT) this.reset();
  }

  /** Stops acquiring ahead until the application has finished more records. */
  reset(): void {
    this.#finished = 0;
  }

  /** Called when a loop asks for more after it has processed `count` records since `deliveredAt`. */
  finished(count: number, deliveredAt: number, now: number): void {
    this.#finished = now - deliveredAt < PREFETCH_MS ? this.#decayed(now) + count : 0;
    this.#updatedAt = now;
  }

  #decayed(now: number): number {
    return this.#finished * Math.exp(Math.min(0, this.#updatedAt - now) / PREFETCH_MS);
  }
}
