// The memory pools that all connections of the process share.
//
// - Requests: three equal pools (up to 64 KB, up to 2 MB, and larger), so large requests never block small
//   ones.
// - Decoded large requests: a few at a time.
// - Responses: records read for a fetch, and responses that the client has not read yet.
import type { Clock } from '@moldau/runtime';
import { MemoryAccount } from '../fairness/memory-account.ts';
import type { MemoryPlan } from '../fairness/memory-plan.ts';
import { LongRequests } from './long-requests.ts';

const SMALL_REQUEST = 64 * 1024;
const LARGE_REQUEST = 2 * 1024 * 1024;

export class ConnectionAccounts {
  readonly answers: MemoryAccount;
  readonly long = new LongRequests();
  readonly #small: MemoryAccount;
  readonly #middle: MemoryAccount;
  readonly #large: MemoryAccount;

  constructor(clock: Clock, { requests, answers }: Pick<MemoryPlan, 'requests' | 'answers'>) {
    this.answers = new MemoryAccount(clock, answers);
    [this.#small, this.#middle, this.#large] = Array.from(
      { length: 3 },
      () => new MemoryAccount(clock, requests / 3),
    ) as [MemoryAccount, MemoryAccount, MemoryAccount];
  }

  /** Returns the pool for requests of this size. */
  requests(size: number): MemoryAccount {
    if (size <= SMALL_REQUEST) return this.#small;
    return size <= LARGE_REQUEST ? this.#middle : this.#large;
  }
}

/** Returns how much of a pool one connection may hold before backpressure is applied to it. */
export function shareOfOne(account: MemoryAccount): number {
  return account.maxBytes / 8;
}
