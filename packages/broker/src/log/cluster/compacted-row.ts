// Builds the compacted row that replaces one or more rows.
import { RowPartsBuilder } from './row-parts.ts';
import type { OwnedPartition, Span } from './sequencer.ts';
import type { Replacement } from './upkeep.ts';

export class CompactedRow {
  readonly baseOffset: number;
  nextOffset: number;
  /** True if a batch was removed or rewritten. */
  changed = false;
  /** The number of rows that this row replaces. */
  replaces = 0;
  lengthBefore = 0;
  length = 0;
  /** Offsets of the abort markers that consumers still need. */
  readonly abortMarkers: number[] = [];
  readonly buffers: Uint8Array[] = [];
  readonly #parts = new RowPartsBuilder();
  #wasCompacted = true;

  constructor(baseOffset: number) {
    this.baseOffset = baseOffset;
    this.nextOffset = baseOffset;
  }

  /** Appends a copy of the batch. */
  add(batch: Uint8Array): void {
    this.#parts.add(batch, 0, batch.length);
    this.buffers.push(new Uint8Array(batch));
    this.length += batch.length;
  }

  /** Records that all surviving batches of the span have been added. */
  finishSpan({ nextOffset, length, level }: Span): void {
    this.nextOffset = nextOffset;
    this.lengthBefore += length;
    this.replaces += 1;
    this.#wasCompacted &&= level === 2;
  }

  /** False if this row is identical to the single, already compacted row that it would replace. */
  get needsWrite(): boolean {
    return this.changed || this.replaces > 1 || !this.#wasCompacted;
  }

  replacement({ logId, leaderEpoch }: OwnedPartition, object: string | undefined): Replacement {
    const { baseOffset, nextOffset, length, replaces, abortMarkers } = this;
    const row = {
      logId,
      leaderEpoch,
      baseOffset,
      nextOffset,
      maxTimestamp: this.#parts.maxTimestamp,
      length,
      replaces,
      level: 2,
      object,
      position: 0,
      parts: this.#parts.encode(),
    } as const;
    return { rows: [row], inline: object === undefined ? this.buffers : [], object, abortMarkers };
  }
}
