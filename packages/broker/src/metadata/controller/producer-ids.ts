// Allocates producer ids that are never reused. Ids come from blocks, and each block is reserved durably
// before its first id is used. Ids left in a block at shutdown are skipped.
import type { MetadataStore } from '../metadata-store.ts';

/** The number of ids in a block, the same as in Kafka. */
export const PRODUCER_ID_BLOCK_SIZE = 1000;

export class ProducerIdManager {
  readonly #metadata: MetadataStore;
  #next = 0;
  #end = 0;
  #reserving: Promise<void> | undefined;

  constructor(metadata: MetadataStore) {
    this.#metadata = metadata;
  }

  /** Returns a new ID. If the block is exhausted, starts reserving the next block and returns undefined. */
  tryAllocate(): number | undefined {
    if (this.#next < this.#end) return this.#next++;
    // A failure is ignored here, because callers that await reserve() receive the error.
    this.reserve().catch(() => {});
    return undefined;
  }

  /**
   * Resolves when an id is available.
   * @throws MetadataError if no block could be reserved
   */
  reserve(): Promise<void> {
    if (this.#next < this.#end) return Promise.resolve();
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
