// The tail of a partition: its in-memory batches, oldest first, with a cursor for each stage of the write
// path.
//
//      evicted        written           durable          taken            end
//   ......|--------------|-----------------|---------------|---------------|
//           also in a       in the WAL, not   being           waiting for
//           segment         yet in a segment  committed       the next commit
//
// Batches have consecutive indexes. Each cursor is such an index. Batches below `taken` have been picked up
// by a group commit.
//
// The tails of all partitions have one memory budget, TailMemory, which evicts batches in commit order:
//
//   commits, oldest first:   [p1: 3 batches][p2: 1][p1: 2] ... [p7: 4]
//                             ^ evicted first, once written     ^ caught-up consumers read here
//
// Invariants:
// - evicted <= written <= durable <= taken <= end
// - Only batches below `durable` are read.
import assert from 'node:assert/strict';
import type { PooledBuffer } from './buffer-pool.ts';
import type { AppendedBatch, LogSlice, ReadLimits, StorageMemory } from './partition-log.ts';

/**
 * Evicted slots are removed from the front of the array once there are at least this many and they make up at
 * least half of the array.
 */
const TRIM_THRESHOLD = 256;

export class Tail {
  #batches: (AppendedBatch | undefined)[] = [];
  /** The tail index of the first array element. */
  #first = 0;
  evicted = 0;
  written = 0;
  durable = 0;
  taken = 0;

  get end(): number {
    return this.#first + this.#batches.length;
  }

  push(batch: AppendedBatch): void {
    batch.memory?.retain();
    // The first push would reserve 17 slots, although most of many partitions hold a single batch.
    if (this.#batches.length === 0) this.#batches = [batch];
    else this.#batches.push(batch);
  }

  at(index: number): AppendedBatch {
    const batch = this.#batches[index - this.#first];
    assert(batch !== undefined && index >= this.evicted, `batch ${index} is not in the tail`);
    return batch;
  }

  /**
   * Returns the index of the batch that contains `offset`, or else of the first batch after `offset`. Returns
   * `end` if all batches end before `offset`. Returns undefined if the tail is empty or starts after
   * `offset`.
   */
  find(offset: number): number | undefined {
    if (this.evicted === this.end || this.at(this.evicted).baseOffset > offset) {
      return undefined;
    }
    let low = this.evicted;
    let high = this.end;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.at(middle).lastOffset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the bytes in memory, and how many of them have not been written to a segment. */
  bytes(): { readonly held: number; readonly unwritten: number } {
    let held = 0;
    let unwritten = 0;
    for (let i = this.evicted; i < this.end; i++) {
      const { length } = this.at(i).bytes;
      held += length;
      if (i >= this.written) unwritten += length;
    }
    return { held, unwritten };
  }

  /**
   * Returns the index of the first batch that is either not yet written to a segment or ends at or after
   * `offset`.
   */
  writtenBelow(offset: number): number {
    let index = this.evicted;
    while (index < this.written && this.at(index).lastOffset < offset) index += 1;
    return index;
  }

  /**
   * Evicts the batches below `index` and returns their total size. These batches must already be completely
   * written to a segment.
   */
  evictTo(index: number): number {
    return this.#dropTo(index, true);
  }

  /** Drops all batches without releasing their pooled buffers, which in-flight writes may still be using. */
  abandon(): void {
    this.written = this.durable = this.taken = this.end;
    this.#dropTo(this.end, false);
  }

  #dropTo(index: number, release: boolean): number {
    assert(index <= this.written, 'a batch must be written to a segment before it is evicted');
    let bytes = 0;
    for (let i = this.evicted; i < index; i++) {
      const batch = this.#batches[i - this.#first]!;
      bytes += batch.bytes.length;
      if (release) batch.memory?.release();
      this.#batches[i - this.#first] = undefined;
    }
    this.evicted = Math.max(this.evicted, index);
    if (
      this.evicted - this.#first >= TRIM_THRESHOLD &&
      (this.evicted - this.#first) * 2 >= this.#batches.length
    ) {
      this.#batches.splice(0, this.evicted - this.#first);
      this.#first = this.evicted;
    } else if (this.evicted === this.end) {
      this.#batches.length = 0;
      this.#first = this.evicted;
    }
    return bytes;
  }

  /** Drops the non-durable batches and returns their total size. */
  discard(): number {
    let bytes = 0;
    for (let i = this.durable; i < this.end; i++) bytes += this.at(i).bytes.length;
    this.#batches.length = this.durable - this.#first;
    this.taken = this.durable;
    return bytes;
  }
}

/**
 * Returns the durable batches from index `from` on, within the limits, and retains their buffers for the
 * reader.
 */
export function readTail(tail: Tail, from: number, limits: ReadLimits): LogSlice {
  const buffers: Uint8Array[] = [];
  const memory: PooledBuffer[] = [];
  let byteLength = 0;
  for (let i = from; i < tail.durable; i++) {
    const batch = tail.at(i);
    if (batch.baseOffset >= limits.upToOffset) break;
    const next = byteLength + batch.bytes.length;
    if (next > limits.maxBytes && !(buffers.length === 0 && limits.atLeastOneBatch)) break;
    buffers.push(batch.bytes);
    byteLength = next;
    if (batch.memory !== undefined) {
      batch.memory.retain();
      memory.push(batch.memory);
    }
  }
  return { buffers, byteLength, memory };
}

export interface TailLimits {
  /**
   * Limit on the batches in memory, across all partitions. This covers unwritten batches and recent batches
   * cached for consumers.
   */
  readonly tailMaxBytes: number;
  /**
   * Backpressure starts when the unwritten bytes exceed this value, and stops when they fall to half of this
   * value.
   */
  readonly pressureBytes: number;
  /**
   * Appends are rejected when the unwritten bytes exceed this value. This limit protects against callers that
   * ignore backpressure (`TailMemory.pressure`).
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
  /** The memory that the commit keeps alive, in bytes. */
  readonly weight: number;
}

/**
 * Entries whose batches have been evicted are removed from the front of the queue once there are at least
 * this many and they make up at least half of the queue.
 */
const QUEUE_TRIM_THRESHOLD = 1024;
/** The memory of the objects that describe a batch. */
const BATCH_OBJECT_BYTES = 320;
/** Unwritten batches may weigh this many times their size before their weight counts instead. */
const MAX_WEIGHT_RATIO = 3;

/**
 * The memory budget of all tails. It tracks usage, evicts batches and signals backpressure.
 *
 * A batch keeps its objects and its whole request in memory, including the request's rejected batches. The
 * limits therefore also apply to this weight.
 *
 * While `pressure` is true, the network layer stops reading from producers.
 */
export class TailMemory<Owner extends TailOwner> {
  readonly #limits: TailLimits;
  #queue: CommitEntry<Owner>[] = [];
  #evictFrom = 0;
  #writeFrom = 0;
  #held = 0;
  /** The weight of the entries from `#evictFrom` on, and of those from `#writeFrom` on. */
  #heldWeight = 0;
  #unwrittenWeight = 0;
  /** The buffers that an entry's weight has included. A pooled buffer has another identity in each use. */
  readonly #weighed = new WeakSet<object>();
  #unwritten = 0;
  #pressure = false;
  #allowanceBytes = 0;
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

  /** The unwritten bytes beyond the allowance. Negative while some of the allowance is unused. */
  get excessBytes(): number {
    return Math.max(this.#unwritten, this.#unwrittenWeight / MAX_WEIGHT_RATIO) - this.#allowanceBytes;
  }

  /** Raises all limits by `bytes`, instead of by the previous allowance. */
  setAllowance(bytes: number): void {
    this.#allowanceBytes = bytes;
    this.evict();
    this.#updatePressure();
  }

  usage(): Omit<StorageMemory, 'read'> {
    return {
      unwritten: {
        usedBytes: this.#unwritten,
        limitBytes: this.#limits.pressureBytes + this.#allowanceBytes,
      },
      tail: { usedBytes: this.#held, limitBytes: this.#limits.tailMaxBytes + this.#allowanceBytes },
    };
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
    return this.excessBytes > this.#limits.unwrittenMaxBytes;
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

  /** Records that the batches from tail index `from` up to `upTo` are durable. */
  committed(owner: Owner, from: number, upTo: number): void {
    let weight = (upTo - from) * BATCH_OBJECT_BYTES;
    for (let i = from; i < upTo; i++) {
      const { bytes, memory } = owner.tail.at(i);
      const buffer = memory ?? bytes.buffer;
      if (this.#weighed.has(buffer)) continue;
      this.#weighed.add(buffer);
      weight += bytes.buffer.byteLength;
    }
    this.#queue.push({ owner, upTo, weight });
    this.#heldWeight += weight;
    this.#unwrittenWeight += weight;
    if (owner.tail.written < upTo) this.#updatePressure();
  }

  /** Records that `bytes` have been written to a segment. */
  written(bytes: number): void {
    this.#unwritten -= bytes;
    this.evict();
    this.#updatePressure();
  }

  /**
   * Records that a tail has dropped batches, for example because the partition was removed or compacted.
   * @param held the total size of the dropped batches
   * @param unwritten the size of the dropped batches that were not yet in a segment
   */
  released(held: number, unwritten: number): void {
    this.#held -= held;
    this.#unwritten -= unwritten;
    this.#skipWritten();
    this.#updatePressure();
  }

  /** Evicts the oldest written batches until usage is within the limit. */
  evict(): void {
    const limit = this.#limits.tailMaxBytes + this.#allowanceBytes;
    this.#skipWritten();
    while (this.#evictFrom < this.#writeFrom && Math.max(this.#held, this.#heldWeight) > limit) {
      const { owner, upTo, weight } = this.#queue[this.#evictFrom++]!;
      this.#held -= owner.tail.evictTo(upTo);
      this.#heldWeight -= weight;
    }
    this.#trimQueue();
  }

  /** The partition with the oldest durable batch that has not been written to a segment. */
  get oldestUnwritten(): Owner | undefined {
    this.#skipWritten();
    return this.#queue[this.#writeFrom]?.owner;
  }

  #skipWritten(): void {
    for (; this.#writeFrom < this.#queue.length; this.#writeFrom++) {
      const { owner, upTo, weight } = this.#queue[this.#writeFrom]!;
      if (owner.tail.written < upTo) return;
      this.#unwrittenWeight -= weight;
    }
  }

  #trimQueue(): void {
    if (this.#evictFrom < QUEUE_TRIM_THRESHOLD || this.#evictFrom * 2 < this.#queue.length) return;
    this.#queue.splice(0, this.#evictFrom);
    this.#writeFrom = this.#writeFrom - this.#evictFrom;
    this.#evictFrom = 0;
  }

  #updatePressure(): void {
    const limit = this.#limits.pressureBytes;
    const pressure = this.excessBytes > (this.#pressure ? limit / 2 : limit);
    if (pressure !== this.#pressure) {
      this.#pressure = pressure;
      for (const listener of this.#listeners) listener(pressure);
    }
  }
}
