// A bounded pool of batch buffers, like `BufferPool` in the Java client.
//
// Buffers of 2 KB, 8 KB, 32 KB and so on up to `batchSize` are pooled. A batch starts with a small buffer and
// moves to the next size when that buffer is full. A record larger than `batchSize` gets a buffer of its
// exact size, which is not pooled. Used and pooled bytes together stay within the limit.
//
// Invariants: a buffer is released as `reusable` only if it was never sent, or after the broker has responded
// to it. Otherwise a connection that still holds the buffer could send it after another batch has overwritten
// it.

const MIN_BUFFER_BYTES = 2048;
const GROWTH_FACTOR = 4;

export class BufferPool {
  /** Maximum total size of used and pooled buffers, in bytes. */
  readonly limit: number;
  readonly #sizes: number[] = [];
  readonly #free: Uint8Array[][] = [];
  #used = 0;
  #pooled = 0;

  constructor(limit: number, batchSize: number) {
    this.limit = limit;
    for (let size = MIN_BUFFER_BYTES; size < batchSize; size *= GROWTH_FACTOR) this.#sizes.push(size);
    this.#sizes.push(batchSize);
    for (let index = 0; index < this.#sizes.length; index++) this.#free.push([]);
  }

  /** Bytes held by batches. */
  get used(): number {
    return this.#used;
  }

  /** Returns a buffer of at least `size` bytes, or undefined if the pool is exhausted. */
  tryAllocate(size: number): Uint8Array | undefined {
    const index = this.#sizes.findIndex((bucket) => bucket >= size);
    const roundedSize = index < 0 ? size : this.#sizes[index]!;
    if (this.#used + roundedSize > this.limit)
      return this.#used + size > this.limit ? undefined : this.#allocate(size);
    const pooled = index < 0 ? undefined : this.#free[index]!.pop();
    if (pooled === undefined) return this.#allocate(roundedSize);
    this.#pooled -= pooled.length;
    this.#used += pooled.length;
    return pooled;
  }

  release(buffer: Uint8Array, reusable: boolean): void {
    const size = buffer.length;
    this.#used -= size;
    const index = reusable ? this.#sizes.indexOf(size) : -1;
    if (index < 0) return;
    this.#free[index]!.push(buffer);
    this.#pooled += size;
  }

  /**
   * Accounts for memory allocated elsewhere, such as compressor output. Usage can then exceed the limit,
   * which is acceptable because the memory replaces a larger buffer.
   */
  charge(bytes: number): void {
    this.#used += bytes;
  }

  uncharge(bytes: number): void {
    this.#used -= bytes;
  }

  #allocate(size: number): Uint8Array {
    // Drop pooled buffers of other sizes to stay within the limit.
    for (const list of this.#free) {
      while (this.#used + this.#pooled + size > this.limit && list.length > 0)
        this.#pooled -= list.pop()!.length;
    }
    this.#used += size;
    return new Uint8Array(size);
  }
}
