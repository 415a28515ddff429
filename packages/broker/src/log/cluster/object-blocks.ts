// Small pieces of objects, read in blocks that others find here: batches of a thousand partitions lie mixed in an object, and whoever takes those over, or
// consumes them all, reads each of them a little later than the one before.
//
//   object   |  block 0  |  block 1  |  block 2  |          1 MB each
//                 [p7]   [p8   ]                            small ranges come out of blocks, large ones are read as they are
//
// Must stay true: all blocks together stay below `objectBlockBytes`; what is read is a copy, so that nobody holds on to a block for the sake of a few bytes.
// A block can only be verified range by range, against the rows of each partition. So every read from it is
// verified by the caller, and the first failure evicts it.
import type { ObjectStore } from '@moldau/runtime';

import type { SharedLogSettings } from './settings.ts';

const BLOCK_BYTES = 1024 * 1024;
/** From here on a range costs less by itself. */
const LARGE_BYTES = BLOCK_BYTES / 4;

export class ObjectBlocks {
  readonly #objects: Pick<ObjectStore, 'get'>;
  /** So many are held at most. */
  readonly count: number;
  /** By object and number, in order of use, the least recent first. */
  readonly #blocks = new Map<string, Promise<Uint8Array>>();

  constructor(objects: Pick<ObjectStore, 'get'>, settings: Pick<SharedLogSettings, 'objectBlockBytes'>) {
    this.#objects = objects;
    this.count = Math.floor(settings.objectBlockBytes / BLOCK_BYTES);
  }

  /** Reads what fits into `into`. Resolves to how many bytes there were. @throws ObjectStoreError (rejects): leave the memory alone, some may come yet */
  async read(key: string, start: number, into: Uint8Array): Promise<number> {
    const { length } = into;
    if (length >= LARGE_BYTES || this.count < 2) return this.#readLarge(key, start, into);
    const first = Math.floor(start / BLOCK_BYTES);
    const last = Math.floor((start + length - 1) / BLOCK_BYTES);
    const block = await this.#block(key, first);
    const at = start - first * BLOCK_BYTES;
    const found = block.subarray(at, at + length);
    into.set(found);
    if (first === last) return found.length;
    const next = (await this.#block(key, last)).subarray(0, length - found.length);
    into.set(next, found.length);
    return found.length + next.length;
  }

  /** Drops the blocks that hold this range, because something in it failed verification. */
  evict(key: string, start: number, length: number): void {
    const last = Math.floor((start + length - 1) / BLOCK_BYTES);
    for (let number = Math.floor(start / BLOCK_BYTES); number <= last; number++)
      this.#blocks.delete(`${number} ${key}`);
  }

  /** Several requests at a time: one alone is slower than the network. */
  async #readLarge(key: string, start: number, into: Uint8Array): Promise<number> {
    const reads: Promise<Uint8Array>[] = [];
    for (let at = 0; at < into.length; at += BLOCK_BYTES) {
      const part = into.subarray(at, at + BLOCK_BYTES);
      reads.push(this.#objects.get(key, { start: start + at, length: part.length, into: part }));
    }
    return (await Promise.all(reads)).reduce((sum, { length }) => sum + length, 0);
  }

  #block(key: string, number: number): Promise<Uint8Array> {
    const name = `${number} ${key}`;
    const known = this.#blocks.get(name);
    this.#blocks.delete(name);
    const block = known ?? this.#objects.get(key, { start: number * BLOCK_BYTES, length: BLOCK_BYTES });
    this.#blocks.set(name, block);
    if (known === undefined) {
      // What failed is tried again by the next one who needs it.
      block.catch(() => {
        if (this.#blocks.get(name) === block) this.#blocks.delete(name);
      });
      for (const [oldest] of this.#blocks) {
        if (this.#blocks.size <= this.count) break;
        this.#blocks.delete(oldest);
      }
    }
    return block;
  }
}
