// Partition selection for records that do not specify a partition: the public types, key hashing and the
// sticky partitioner.

import type { Random } from '@moldau/runtime';

/** The argument of a custom partitioner. */
export interface PartitionerContext {
  readonly topic: string;
  /** The key as passed to `send()`, before serialization. */
  readonly key: unknown;
  readonly keyBytes: Uint8Array | null;
  readonly value: unknown;
  readonly valueBytes: Uint8Array | null;
  /** The topic's partition count. */
  readonly partitions: number;
  /** The partitions that currently have a leader, in ascending order. */
  readonly available: readonly number[];
}

/** A custom partitioner. It is called for every record and returns an integer from 0 to `partitions - 1`. */
export type PartitionerFunction = (context: PartitionerContext) => number;

/**
 * How the producer chooses partitions.
 * - `default` hashes the key with murmur2 like the Java producer, and is sticky for records without a key.
 * - `sticky` stays on one partition until its batch is full (KIP-794) or has been sent.
 * - `round-robin` switches for every record.
 *
 * `sticky` and `round-robin` ignore keys and prefer partitions that have a leader.
 */
export type Partitioner = 'default' | 'sticky' | 'round-robin' | PartitionerFunction;

const SEED = 0x9747b28c | 0;
const M = 0x5bd1e995;
const R = 24;

/**
 * Returns the same hash as the Java client's `Utils.murmur2`, as a signed 32-bit integer.
 *
 * The result must never change, because it maps keys to partitions.
 */
export function murmur2(bytes: Uint8Array): number {
  const length = bytes.length;
  let h = SEED ^ length;
  const alignedLength = length & ~3;
  for (let at = 0; at < alignedLength; at += 4) {
    let k = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    k = Math.imul(k, M);
    k ^= k >>> R;
    h = Math.imul(h, M) ^ Math.imul(k, M);
  }
  const rest = length & 3;
  if (rest === 3) h ^= bytes[alignedLength + 2]! << 16;
  if (rest >= 2) h ^= bytes[alignedLength + 1]! << 8;
  if (rest >= 1) h = Math.imul(h ^ bytes[alignedLength]!, M);
  h ^= h >>> 13;
  h = Math.imul(h, M);
  return h ^ (h >>> 15);
}

/** Returns the partition that the Java producer chooses for this key. */
export function partitionForKey(key: Uint8Array, partitions: number): number {
  return (murmur2(key) & 0x7fff_ffff) % partitions;
}

/**
 * The uniform sticky partitioner (KIP-794). It stays on one partition for a batch's worth of bytes and then
 * picks another at random, so batches are full and evenly distributed.
 *
 * If the partitions' queues differ in length, the random choice gives a partition the weight `longest + 1 -
 * length`. A slow broker therefore gets less data, but always some.
 */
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
   * Accounts for an appended record. Switches partition after `batchSize` bytes if the batch is full, and
   * after `2 * batchSize` bytes in any case.
   */
  appended(bytes: number, batchSize: number, batchFull: boolean): void {
    this.#bytes += bytes;
    if (this.#bytes >= 2 * batchSize || (batchFull && this.#bytes >= batchSize)) this.reset();
  }

  reset(): void {
    this.moveTo(-1);
  }

  moveTo(partition: number): void {
    this.#partition = partition;
    this.#bytes = 0;
  }

  /**
   * Chooses one of `candidates` at random, favouring partitions with shorter queues. `candidates` must not be
   * empty.
   */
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
