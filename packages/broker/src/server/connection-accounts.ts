// The memory pools that all connections of the process share.
//
// - Requests: three equal pools (up to 64 KB, up to 2 MB, and larger), so large requests never block small
//   ones.
// - Decoded large requests: a few at a time.
// - Responses: records read for a fetch, and responses that the client has not read yet.
import type { Clock } from '@moldau/runtime';
import { MemoryPool } from '../fairness/memory-account.ts';
import type { MemoryBudget } from '../fairness/memory-plan.ts';
import { LargeRequestLimiter } from './long-requests.ts';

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
