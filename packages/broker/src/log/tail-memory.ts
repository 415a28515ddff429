// The memory budget shared by the tails of all partitions. Tracks usage, evicts batches and signals
// backpressure.
//
//   commits, oldest first:   [p1: 3 batches][p2: 1][p1: 2] ... [p7: 4]
//                             ^ evicted first, once written     ^ caught-up consumers read here
//
// While `pressure` is true, the network layer stops reading from producers.
import type { Tail } from './tail.ts';

export interface TailLimits {
  /**
   * Limit on the batches in memory, across all partitions. This covers unwritten batches and recent batches
   * cached for consumers.
   */
  readonly tailMaxBytes: number;
  /** Backpressure starts when the unwritten bytes exceed this value and stops at half of it. */
  readonly pressureBytes: number;
  /**
   * Appends are rejected when the unwritten bytes exceed this value. Protects against callers that ignore
   * `pressure`.
   */
  readonly unwrittenMaxBytes: number;
}

/** The partition that a tail belongs to. */
export interface TailOwner {
  readonly tail: Tail;
}

interface CommitEntry<Owner extends TailOwner> {
  readonly owner: Owner;
  /** The tail index after the last batch of this commit. */
  readonly upTo: number;
}

/** Finished entries are removed from the front of the queue once there are this many. */
const QUEUE_TRIM_THRESHOLD = 1024;

export class TailMemory<Owner extends TailOwner> {
  readonly #limits: TailLimits;
  #queue: CommitEntry<Owner>[] = [];
  #evictFrom = 0;
  #writeFrom = 0;
  #held = 0;
  #unwritten = 0;
  #pressure = false;
  readonly #listeners = new Set<(pressure: boolean) => void>();

  constructor(limits: TailLimits) {
    this.#limits = limits;
  }

  /** Total size of the batches in memory. */
  get heldBytes(): number {
    return this.#held;
  }

  /** Total size of the batches that have not been written to a segment. */
  get unwrittenBytes(): number {
    return this.#unwritten;
  }

  get pressure(): boolean {
    return this.#pressure;
  }

  onPressure(listener: (pressure: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** True if appends must be rejected. */
  get exhausted(): boolean {
    return this.#unwritten > this.#limits.unwrittenMaxBytes;
  }

  appended(bytes: number): void {
    this.#held += bytes;
    this.#unwritten += bytes;
    this.#updatePressure();
  }

  discarded(bytes: number): void {
    this.#held -= bytes;
    this.#unwritten -= bytes;
    this.#updatePressure();
  }

  committed(owner: Owner, upTo: number): void {
    this.#queue.push({ owner, upTo });
  }

  /** Records that `bytes` have been written to a segment. */
  written(bytes: number): void {
    this.#unwritten -= bytes;
    this.evict();
    this.#updatePressure();
  }

  /** Records that a removed partition has dropped its batches. */
  released(held: number, unwritten: number): void {
    this.#held -= held;
    this.#unwritten -= unwritten;
    this.#updatePressure();
  }

  /** Evicts the oldest written batches until usage is within the limit. */
  evict(): void {
    while (this.#held > this.#limits.tailMaxBytes && this.#evictFrom < this.#queue.length) {
      const { owner, upTo } = this.#queue[this.#evictFrom]!;
      if (owner.tail.written < upTo) break;
      this.#held -= owner.tail.evictTo(upTo);
      this.#evictFrom += 1;
    }
    this.#trimQueue();
  }

  /** The partition with the oldest durable batch that has not been written to a segment. */
  get oldestUnwritten(): Owner | undefined {
    this.#writeFrom = Math.max(this.#writeFrom, this.#evictFrom);
    while (this.#writeFrom < this.#queue.length) {
      const { owner, upTo } = this.#queue[this.#writeFrom]!;
      if (owner.tail.written < upTo) return owner;
      this.#writeFrom += 1;
    }
    return undefined;
  }

  #trimQueue(): void {
    if (this.#evictFrom < QUEUE_TRIM_THRESHOLD || this.#evictFrom * 2 < this.#queue.length) return;
    this.#queue.splice(0, this.#evictFrom);
    this.#writeFrom = Math.max(0, this.#writeFrom - this.#evictFrom);
    this.#evictFrom = 0;
  }

  #updatePressure(): void {
    const limit = this.#limits.pressureBytes;
    const pressure = this.#pressure ? this.#unwritten > limit / 2 : this.#unwritten > limit;
    if (pressure !== this.#pressure) {
      this.#pressure = pressure;
      for (const listener of this.#listeners) listener(pressure);
    }
  }
}
