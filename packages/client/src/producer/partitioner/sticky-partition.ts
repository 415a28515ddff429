// The uniform sticky partitioner (KIP-794). It stays on one partition for a batch's worth of bytes and then
// picks another at random, so batches are full and evenly distributed.
//
// If queue lengths differ, a partition's weight is `longest + 1 - length`. A slow broker therefore gets less
// data, but never none.

import type { Random } from '@moldau/runtime';

export class StickyPartitioner {
  readonly #random: Random;
  #partition = -1;
  #bytes = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The current partition, or -1 if a new one must be chosen. */
  get partition(): number {
    return this.#partition;
  }

  /**
   * Accounts for an appended record. Switches after `batchSize` bytes if the batch is full, and after twice
   * that regardless.
   */
  appended(bytes: number, batchSize: number, batchFull: boolean): void {
    this.#bytes += bytes;
    if (this.#bytes >= 2 * batchSize || (batchFull && this.#bytes >= batchSize)) this.reset();
  }

  reset(): void {
    this.#partition = -1;
    this.#bytes = 0;
  }

  /** Chooses from the non-empty `candidates`, weighted by queue length. */
  choose(candidates: readonly number[], queueLength: (partition: number) => number): number {
    let longest = 0;
    let shortest = Infinity;
    for (const candidate of candidates) {
      const length = queueLength(candidate);
      longest = Math.max(longest, length);
      shortest = Math.min(shortest, length);
    }
    this.#bytes = 0;
    this.#partition =
      longest === shortest
        ? candidates[this.#random.integer(candidates.length)]!
        : this.#weighted(candidates, queueLength, longest + 1);
    return this.#partition;
  }

  #weighted(
    candidates: readonly number[],
    queueLength: (partition: number) => number,
    weightBase: number,
  ): number {
    let total = 0;
    for (const candidate of candidates) total += weightBase - queueLength(candidate);
    let point = this.#random.integer(total);
    for (const candidate of candidates) {
      point -= weightBase - queueLength(candidate);
      if (point < 0) return candidate;
    }
    throw new Error('unreachable: the random point exceeds the total weight');
  }
}
