// Adapts the maximum response size to the average record size of the last response.
//
// Decoding a large response of small records triggers several young-generation collections. V8 then promotes
// the response buffer and frees it only in a full collection. Responses of small records are therefore kept
// smaller:
//
//     100 B records           16,384 records, 1.7 MiB
//     256 B records or more   `fetch.maxBytes`, 4 MiB by default
//
// A response is also limited to two partition allowances, so that neither chunk has to be copied out. With
// many partitions the minimum size applies instead, and chunks are copied.
//
// Invariants: the size never exceeds `max`, and is never so small that request overhead dominates.

import type { AnswerSize } from './answer-size.ts';

/** Target number of records per response. */
export const RECORDS_PER_FRAME = 16_384;
export const SMALLEST_FRAME = 1024 * 1024;

/** Returns the response size limit for a per-partition allowance, in bytes. */
export function frameOf(share: number): number {
  return Math.max(SMALLEST_FRAME, 2 * share);
}

export class FrameSize {
  readonly #most: number;
  #bytes: number;

  /** @param max the configured `fetch.maxBytes` */
  constructor(most: number) {
    this.#most = most;
    this.#bytes = most;
  }

  /** The size limit for the next fetch. */
  get bytes(): number {
    return this.#bytes;
  }

  answered({ bytes, records }: AnswerSize): void {
    if (records === 0) return;
    const wanted = Math.ceil((bytes / records) * RECORDS_PER_FRAME);
    this.#bytes = Math.min(this.#most, Math.max(SMALLEST_FRAME, wanted));
  }
}
