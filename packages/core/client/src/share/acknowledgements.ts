// Collects the acknowledgements of acquired records and encodes them as offset ranges.
//
//   5 accept, 6 accept, 7 gap, 8 release   ──>   [5..8: 1 1 0 2]        consecutive offsets share a batch
//   5 accept, 6 accept, 9 accept           ──>   [5..6: 1] [9..9: 1]    equal types collapse into one
//
// Invariants: the batches contain exactly the added offsets, each once.

import type { AcknowledgementBatch } from '@moldau/protocol/messages/share-fetch';

/** The wire values of the acknowledge types (KIP-932; renew is KIP-1222). */
export const ACKNOWLEDGE_TYPES = {
  /**
   * The offset has no record, because it holds a transaction marker or its record was removed by compaction.
   */
  gap: 0,
  accept: 1,
  release: 2,
  reject: 3,
  renew: 4,
  /** A release that does not count as a delivery. Only Moldau has it, and only for workers. */
  return: 64,
} as const;

export type AcknowledgeType = keyof typeof ACKNOWLEDGE_TYPES;

/** The pending acknowledgements of one partition. */
export class Acknowledgements {
  readonly #types = new Map<number, number>();

  get hasRenewals(): boolean {
    return this.#types.values().some((type) => type === ACKNOWLEDGE_TYPES.renew);
  }

  has(offset: number): boolean {
    return this.#types.has(offset);
  }

  get offsets(): readonly number[] {
    return [...this.#types.keys()].sort((a, b) => a - b);
  }

  /**
   * Adds an acknowledgement. It replaces any earlier acknowledgement for the same offset, such as a renewal.
   */
  add(offset: number, acknowledgement: AcknowledgeType): void {
    this.#types.set(offset, ACKNOWLEDGE_TYPES[acknowledgement]);
  }

  batches(): AcknowledgementBatch[] {
    const batches: AcknowledgementBatch[] = [];
    for (const offset of this.offsets) {
      const type = this.#types.get(offset)!;
      const last = batches.at(-1);
      if (last !== undefined && last.lastOffset === offset - 1) {
        last.lastOffset = offset;
        last.acknowledgeTypes.push(type);
      } else batches.push({ firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] });
    }
    for (const batch of batches) {
      const [first] = batch.acknowledgeTypes;
      if (batch.acknowledgeTypes.every((type) => type === first)) batch.acknowledgeTypes.length = 1;
    }
    return batches;
  }
}
