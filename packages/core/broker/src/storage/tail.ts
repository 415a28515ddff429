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
// The tails of all partitions share the budget in tail-memory.ts.
//
// Invariants:
// - evicted <= written <= durable <= taken <= end
// - Only batches below `durable` are read.
import assert from 'node:assert/strict';
import { binarySearch } from '@moldau/primitives';
import type { PooledBuffer } from './buffer-pool.ts';
import type { AppendedBatch, LogSlice, ReadLimits } from './partition-log.ts';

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
    return binarySearch(this.evicted, this.end, (index) => this.at(index).lastOffset < offset);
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
