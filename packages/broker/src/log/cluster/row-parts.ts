// Where reading may begin in a long row: at one of its parts, each a run of whole batches. Without them a reader in the middle would have to go through all
// that lies before.
//
//   part    first offset float64 | position uint32 | largest timestamp float64        20 bytes each, big-endian, by position
import { batchBaseOffset } from '@moldau/protocol/records/batch-header.ts';

import { recordsMaxTimestamp } from '../batch-check.ts';

const ENTRY_BYTES = 20;
/** A part has at least so many bytes, but for the last. */
const PART_BYTES = 256 * 1024;

export interface RowPart {
  readonly offset: number;
  /** Of the first byte, in the row. */
  readonly position: number;
  /** -1: no record has one. */
  readonly maxTimestamp: number;
}

/** Collects the parts of a row that is being put together, batch by batch. */
export class RowParts {
  readonly #parts: { offset: number; position: number; maxTimestamp: number }[] = [];
  #end = 0;

  add(bytes: Uint8Array, at: number, size: number): void {
    this.addBatches(batchBaseOffset(bytes, at), recordsMaxTimestamp(bytes, at), size);
  }

  /** Several that stay together, from `offset` on. */
  addBatches(offset: number, maxTimestamp: number, size: number): void {
    const last = this.#parts.at(-1);
    if (last === undefined || this.#end - last.position >= PART_BYTES)
      this.#parts.push({ offset, position: this.#end, maxTimestamp });
    else last.maxTimestamp = Math.max(last.maxTimestamp, maxTimestamp);
    this.#end += size;
  }

  get maxTimestamp(): number {
    return this.#parts.reduce((largest, { maxTimestamp }) => Math.max(largest, maxTimestamp), -1);
  }

  /** Undefined for a row that is read from its beginning anyway. */
  encode(): Uint8Array | undefined {
    if (this.#parts.length < 2) return undefined;
    const bytes = Buffer.alloc(this.#parts.length * ENTRY_BYTES);
    let at = 0;
    for (const { offset, position, maxTimestamp } of this.#parts) {
      at = bytes.writeDoubleBE(offset, at);
      at = bytes.writeUInt32BE(position, at);
      at = bytes.writeDoubleBE(maxTimestamp, at);
    }
    return bytes;
  }
}

export function decodeParts(parts: Uint8Array | undefined): readonly RowPart[] {
  if (parts === undefined) return [];
  const view = Buffer.from(parts.buffer, parts.byteOffset, parts.length);
  return Array.from({ length: parts.length / ENTRY_BYTES }, (_, i) => ({
    offset: view.readDoubleBE(i * ENTRY_BYTES),
    position: view.readUInt32BE(i * ENTRY_BYTES + 8),
    maxTimestamp: view.readDoubleBE(i * ENTRY_BYTES + 12),
  }));
}

/** The last part that begins at `offset` or before. */
export function partOf(parts: Uint8Array | undefined, offset: number): RowPart | undefined {
  return decodeParts(parts).findLast((part) => part.offset <= offset);
}
