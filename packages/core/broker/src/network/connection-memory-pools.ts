// The memory pools that all connections of the process share.
//
// - Requests: three pools of equal capacity, for requests of up to 64 KB, up to 2 MB, and larger. Large
//   requests therefore never block small ones.
// - Decoded large requests: only a few are in memory at a time (LargeRequestLimiter).
// - Responses: records read for a fetch, and responses that the client has not read yet.
//
// Invariants:
// - Each request frame is counted exactly once, from its first kilobyte until it is finished, even if the
//   connection closes first.
import type { Clock } from '@moldau/runtime';
import type { MemoryBudget } from '../resources/memory-budget.ts';
import { type MemoryOwner, MemoryPool, type MemoryReservation } from '../resources/memory-pool.ts';
import { LargeRequestLimiter } from './large-request-limiter.ts';

const MAX_SMALL_REQUEST_BYTES = 64 * 1024;
const MAX_MEDIUM_REQUEST_BYTES = 2 * 1024 * 1024;

export class ConnectionMemoryPools {
  readonly responses: MemoryPool;
  readonly largeRequests = new LargeRequestLimiter();
  readonly #small: MemoryPool;
  readonly #medium: MemoryPool;
  readonly #large: MemoryPool;

  constructor(clock: Clock, { requests, responses }: Pick<MemoryBudget, 'requests' | 'responses'>) {
    this.responses = new MemoryPool(clock, responses);
    [this.#small, this.#medium, this.#large] = Array.from(
      { length: 3 },
      () => new MemoryPool(clock, requests / 3),
    ) as [MemoryPool, MemoryPool, MemoryPool];
  }

  get requestPools(): Readonly<Record<'small' | 'medium' | 'large', MemoryPool>> {
    return { small: this.#small, medium: this.#medium, large: this.#large };
  }

  /** Returns the pool for requests of this size. */
  requests(size: number): MemoryPool {
    if (size <= MAX_SMALL_REQUEST_BYTES) return this.#small;
    return size <= MAX_MEDIUM_REQUEST_BYTES ? this.#medium : this.#large;
  }
}

/** Returns how much of a pool one connection may hold before backpressure is applied to it. */
export function perConnectionLimit(pool: MemoryPool): number {
  return pool.maxBytes / 8;
}

/**
 * Accounts for one connection's complete and partial requests in the shared request memory pools.
 *
 * - A frame (one request) that arrives in a single socket read is counted on arrival.
 * - A frame that spans several reads reserves its full size after its first kilobyte. Reading pauses until
 *   the reservation is granted.
 * - The memory is released when the request completes or is dropped.
 */
export class RequestMemory {
  readonly #memoryPools: ConnectionMemoryPools;
  readonly #owner: MemoryOwner;
  readonly #resume: () => void;
  /** This connection's reservation in each pool. */
  readonly #reservations = new Map<object, MemoryReservation>();
  /**
   * This connection's reservation in the pool that its previous request used. Flow control checks this pool,
   * on the assumption that the next request is of similar size.
   */
  #last: MemoryReservation;
  /** The bytes reserved for the partly received frame. */
  #partialBytes = 0;
  /** True while waiting for the pool to grant memory for a partial frame, or to stop being full. */
  #isWaiting = false;
  #closed = false;

  /** @param resume called when a pending reservation is granted */
  constructor(memoryPools: ConnectionMemoryPools, owner: MemoryOwner, resume: () => void) {
    this.#memoryPools = memoryPools;
    this.#owner = owner;
    this.#resume = resume;
    this.#last = this.#reservationFor(0);
  }

  /**
   * Reserves memory for a partly received frame, if necessary. Returns true if reading must pause. Call it
   * after every socket read and every finished request.
   * @param partialSize the full size of the partly received frame, or 0 if there is no such frame
   */
  reserveOrWait(partialSize: number): boolean {
    if (this.#isWaiting) return true;
    if (partialSize > 0)
      return this.#partialBytes === 0 && !this.#reserve(this.#reservationFor(partialSize), partialSize);
    const { pool, bytes } = this.#last;
    if (bytes > perConnectionLimit(pool)) return true;
    return pool.full && !this.#reserve(this.#last, 0);
  }

  /** Records a completely received frame. */
  received(bytes: number): void {
    this.#cancelPending();
    this.#last = this.#reservationFor(bytes);
    if (this.#partialBytes === 0) this.#last.forceReserve(bytes);
    this.#partialBytes = 0;
  }

  finished(bytes: number): void {
    this.#reservationFor(bytes).release(bytes);
  }

  /**
   * Releases the memory of the partial frame. The memory of complete requests is still released through
   * finished().
   */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#cancelPending();
    if (this.#partialBytes > 0) this.#reservationFor(this.#partialBytes).release(this.#partialBytes);
    this.#partialBytes = 0;
  }

  #reservationFor(size: number): MemoryReservation {
    const pool = this.#memoryPools.requests(size);
    let reservation = this.#reservations.get(pool);
    if (reservation === undefined) {
      reservation = pool.createReservation(this.#owner);
      this.#reservations.set(pool, reservation);
    }
    return reservation;
  }

  #reserve(reservation: MemoryReservation, bytes: number): boolean {
    const granted = reservation.reserve(bytes, () => {
      this.#isWaiting = false;
      this.#partialBytes = bytes;
      this.#resume();
    });
    if (granted) this.#partialBytes = bytes;
    this.#isWaiting = !granted;
    return granted;
  }

  #cancelPending(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    for (const reservation of this.#reservations.values()) reservation.cancelPending();
  }
}
