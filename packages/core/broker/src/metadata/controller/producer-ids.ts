// Allocates producer ids that are never reused. Ids come from blocks, and each block is reserved durably
// before its first id is used. Ids left in a block at shutdown are skipped.
//
// A mirrored topic contains the producer ids of its source. Kafka and a new Moldau cluster count from 0, in
// the first range of 2^32 ids. A cluster with a mirror therefore continues in a random later range.
import { PRODUCER_ID_RANGE } from '@moldau/protocol';
import type { Random } from '@moldau/runtime';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import type { MetadataStore } from '../metadata-store.ts';

/** The number of ids in a block, the same as in Kafka. */
export const PRODUCER_ID_BLOCK_SIZE = 1000;

const rangeOf = (producerId: number): number => Math.floor(producerId / PRODUCER_ID_RANGE);

export class ProducerIdManager {
  readonly #metadata: MetadataStore;
  #next = 0;
  #end = 0;
  #reserving: Promise<void> | undefined;

  constructor(metadata: MetadataStore) {
    this.#metadata = metadata;
  }

  get #hasId(): boolean {
    return this.#next < this.#end && !this.isRetired(this.#next);
  }

  /** Returns true if the id was allocated before a mirror, so that a producer of the source can have it. */
  isRetired(producerId: number): boolean {
    return producerId < this.#metadata.image.sharedProducerIdsBelow;
  }

  /** Returns a new ID. If the block is exhausted, starts reserving the next block and returns undefined. */
  tryAllocate(): number | undefined {
    if (this.#hasId) return this.#next++;
    // A failure is ignored here, because callers that await reserve() receive the error.
    this.reserve().catch(() => {});
    return undefined;
  }

  /**
   * Resolves when an id is available.
   * @throws MetadataError if no block could be reserved
   */
  reserve(): Promise<void> {
    if (this.#hasId) return Promise.resolve();
    this.#reserving ??= this.#reserve().finally(() => {
      this.#reserving = undefined;
    });
    return this.#reserving;
  }

  async #reserve(): Promise<void> {
    const first = await this.#metadata.propose((image) => ({
      changes: [{ kind: 'producer-ids-allocated', next: image.nextProducerId + PRODUCER_ID_BLOCK_SIZE }],
      response: image.nextProducerId,
    }));
    this.#next = first;
    this.#end = first + PRODUCER_ID_BLOCK_SIZE;
  }
}

/**
 * Returns the changes that move the next producer id to a new range, unless its range is neither the first
 * one nor the source's.
 */
export function separateProducerIds(
  { nextProducerId }: MetadataImage,
  sourceNextId: number,
  random: Random,
): MetadataChange[] {
  const range = rangeOf(nextProducerId);
  if (range !== 0 && range !== rangeOf(sourceNextId)) return [];
  const next = (range + 1 + Buffer.from(random.bytes(2)).readUInt16BE()) * PRODUCER_ID_RANGE;
  // Only a source that follows every move can exhaust the ranges.
  if (next + PRODUCER_ID_RANGE > Number.MAX_SAFE_INTEGER) return [];
  return [
    { kind: 'mirrors-changed', sharedProducerIdsBelow: nextProducerId },
    { kind: 'producer-ids-allocated', next },
  ];
}
