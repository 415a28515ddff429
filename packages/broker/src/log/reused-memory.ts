// A pool of large buffers, used for produce request frames and segment reads.
//
//   size classes: 4 KB, 5, 6, 7, 8, 10, 12, 14, 16, 20 ... 2 MB
//
// There are four classes per doubling, so at most a fifth of a buffer is unused. When idle buffers exceed the
// limit, the pool drops buffers of the least recently used class. This lets it adapt to a changed workload.
import assert from 'node:assert';
import type { BatchMemory } from './batch-memory.ts';

/** Node's own Buffer pool serves smaller allocations. */
export const SMALLEST_PIECE = 4 * 1024;
export const LARGEST_PIECE = 2 * 1024 * 1024;
const STEPS = 4;

interface SizeClass {
  readonly idle: Buffer[];
  /** The value of the allocation counter when this class was last used. */
  askedAt: number;
}

export class ReusedMemory {
  readonly #maxIdleBytes: number;
  readonly #classes = new Map<number, SizeClass>();
  #asked = 0;
  #idleBytes = 0;

  /** @param maxIdleBytes limit on the total size of idle buffers */
  constructor(maxIdleBytes: number) {
    this.#maxIdleBytes = maxIdleBytes;
  }

  get idleBytes(): number {
    return this.#idleBytes;
  }

  /**
   * Returns a buffer of `size` bytes with one reference, or undefined if the size is outside the pooled
   * range.
   */
  take(size: number): MemoryPiece | undefined {
    if (size < SMALLEST_PIECE || size > LARGEST_PIECE) return undefined;
    const pieceSize = classOf(size);
    let sizeClass = this.#classes.get(pieceSize);
    if (sizeClass === undefined) this.#classes.set(pieceSize, (sizeClass = { idle: [], askedAt: 0 }));
    sizeClass.askedAt = ++this.#asked;
    const idle = sizeClass.idle.pop();
    if (idle !== undefined) this.#idleBytes -= pieceSize;
    return new MemoryPiece(this, idle ?? Buffer.allocUnsafeSlow(pieceSize), size);
  }

  /** Called only by `PoolAllocation`. */
  giveBack(bytes: Buffer): void {
    this.#classes.get(bytes.length)!.idle.push(bytes);
    this.#idleBytes += bytes.length;
    while (this.#idleBytes > this.#maxIdleBytes) this.#idleBytes -= this.#leastWanted().idle.pop()!.length;
  }

  #leastWanted(): SizeClass {
    let least: SizeClass | undefined;
    for (const each of this.#classes.values())
      if (each.idle.length > 0 && each.askedAt < (least?.askedAt ?? Infinity)) least = each;
    return least!;
  }
}

/** Rounds `size` up to its size class. */
export function classOf(size: number): number {
  const power = 2 ** Math.floor(Math.log2(size));
  const step = power / STEPS;
  return Math.ceil(size / step) * step;
}

/** A buffer from the pool, with its reference count. */
export class MemoryPiece implements BatchMemory {
  /** A view with exactly the requested length. */
  readonly bytes: Buffer;
  readonly #whole: Buffer;
  readonly #pool: ReusedMemory;
  #holders = 1;

  constructor(pool: ReusedMemory, whole: Buffer, size: number) {
    this.#pool = pool;
    this.#whole = whole;
    this.bytes = whole.subarray(0, size);
  }

  retain(): void {
    assert(this.#holders > 0, 'retain() called on a released buffer');
    this.#holders += 1;
  }

  release(): void {
    assert(this.#holders > 0, 'release() called on a released buffer');
    this.#holders -= 1;
    if (this.#holders === 0) this.#pool.giveBack(this.#whole);
  }
}
