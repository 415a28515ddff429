// A cache of 1 MB blocks of objects. One object can hold batches of a thousand partitions. A new leader, or a
// consumer of all those partitions, reads many small ranges of it in quick succession.
//
//   object   |  block 0  |  block 1  |  block 2  |
//                 [p7]   [p8   ]          small ranges use the cache; large ranges bypass it
//
// Invariants:
// - The cached blocks total at most `objectBlockBytes`.
// - Reads return copies, so a small read never pins a block in memory.
// - A block can only be verified range by range, against each partition's rows. The caller therefore verifies
//   every read and evicts the block at the first failure.
import type { ObjectStore } from '@moldau/runtime';

import type { ClusterLogConfig } from './settings.ts';

const BLOCK_BYTES = 1024 * 1024;
/** Ranges of at least this size are cheaper to read directly. */
const LARGE_BYTES = BLOCK_BYTES / 4;

export class ObjectBlockCache {
  readonly #objects: Pick<ObjectStore, 'get'>;
  /** The maximum number of cached blocks. */
  readonly capacity: number;
  /** Keyed by block index and object key, least recently used first. */
  readonly #blocks = new Map<string, Promise<Uint8Array>>();

  constructor(objects: Pick<ObjectStore, 'get'>, config: Pick<ClusterLogConfig, 'objectBlockBytes'>) {
    this.#objects = objects;
    this.capacity = Math.floor(config.objectBlockBytes / BLOCK_BYTES);
  }

  /**
   * Fills `into` and returns the number of bytes read.
   * @throws ObjectStoreError. Do not reuse `into` afterwards, as other requests may still write to it.
   */
  async read(key: string, start: number, into: Uint8Array): Promise<number> {
    const { length } = into;
    if (length >= LARGE_BYTES || this.capacity < 2) return this.#readLarge(key, start, into);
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
    for (let index = Math.floor(start / BLOCK_BYTES); index <= last; index++)
      this.#blocks.delete(`${index} ${key}`);
  }

  /** Uses concurrent requests, because a single request cannot saturate the network. */
  async #readLarge(key: string, start: number, into: Uint8Array): Promise<number> {
    const reads: Promise<Uint8Array>[] = [];
    for (let at = 0; at < into.length; at += BLOCK_BYTES) {
      const part = into.subarray(at, at + BLOCK_BYTES);
      reads.push(this.#objects.get(key, { start: start + at, length: part.length, into: part }));
    }
    return (await Promise.all(reads)).reduce((sum, { length }) => sum + length, 0);
  }

  #block(key: string, index: number): Promise<Uint8Array> {
    const name = `${index} ${key}`;
    const cached = this.#blocks.get(name);
    this.#blocks.delete(name);
    const block = cached ?? this.#objects.get(key, { start: index * BLOCK_BYTES, length: BLOCK_BYTES });
    this.#blocks.set(name, block);
    if (cached === undefined) {
      // Do not cache failures.
      block.catch(() => {
        if (this.#blocks.get(name) === block) this.#blocks.delete(name);
      });
      for (const [oldest] of this.#blocks) {
        if (this.#blocks.size <= this.capacity) break;
        this.#blocks.delete(oldest);
      }
    }
    return block;
  }
}
