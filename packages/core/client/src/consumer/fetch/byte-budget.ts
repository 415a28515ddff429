// The memory budget shared by all buffers of one consumer. It covers unprocessed responses, decompressed
// batches and in-flight fetches.
//
//   limit ├──────── used ────────┼── reserved ──┼────── free ──────┤
//          responses and           in-flight
//          decompressed batches    fetches
//
// A chunk is one partition's part of a response. A response counts in full until its last chunk is released,
// because any chunk keeps the whole response buffer in memory.
//
// Invariant: a fetch is always allowed when nothing is used or reserved, so a record larger than the limit
// can still be read.

import assert from 'node:assert/strict';

export class ByteBudget {
  readonly limit: number;
  #used = 0;
  #reserved = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get used(): number {
    return this.#used;
  }

  /** Bytes available for new fetches. */
  get free(): number {
    return Math.max(0, this.limit - this.#used - this.#reserved);
  }

  get idle(): boolean {
    return this.#used === 0 && this.#reserved === 0;
  }

  reserve(bytes: number): void {
    this.#reserved += bytes;
  }

  /** Releases the reservation of a completed fetch. */
  unreserve(bytes: number): void {
    this.#reserved -= bytes;
    assert(this.#reserved >= 0, 'more bytes unreserved than reserved');
  }

  use(bytes: number): void {
    this.#used += bytes;
  }

  release(bytes: number): void {
    this.#used -= bytes;
    assert(this.#used >= 0, 'more bytes released than used');
  }
}

/** Counts the references to one Fetch response. All chunks of the response share its memory. */
export class ResponseBuffer {
  readonly #budget: ByteBudget;
  readonly #bytes: number;
  #refCount = 0;

  constructor(budget: ByteBudget, bytes: number) {
    this.#budget = budget;
    this.#bytes = bytes;
    budget.use(bytes);
  }

  retain(): void {
    this.#refCount++;
  }

  /** Drops a reference. Dropping the last reference returns the bytes to the budget. */
  release(): void {
    assert(this.#refCount > 0, 'a response buffer was released more often than retained');
    if (--this.#refCount === 0) this.#budget.release(this.#bytes);
  }
}
