// Counts the records in ranges of a partition's offsets, without transaction markers and aborted records.
//
// That takes the header of every batch. The counter therefore remembers the total of each chunk that it has
// read. It reads a chunk again only if a range ends inside it and not all of its offsets are records.
//
// Invariants:
// - The chunks are sorted and do not overlap. There are at most MAX_CHUNKS.
// - One call reads at most MAX_READS times. It counts the remaining offsets as records, and says so. The next
//   call gets further.
import assert from 'node:assert';
import { binarySearch, Mutex } from '@moldau/primitives';
import type { OffsetRange } from './delivery.ts';
import { rangeLength } from './span-list.ts';

/** The size of one read. */
export const CHUNK_BYTES = 1024 * 1024;
const MAX_READS = 128;
const MAX_CHUNKS = 10_000;

export interface CountedBatch extends OffsetRange {
  /** 0 for a marker and for an aborted batch. */
  readonly records: number;
  readonly bytes: number;
}

/** Reads from the batch that contains `offset`. Resolves to no batches if the log cannot be read there. */
type ReadBatches = (offset: number) => Promise<readonly CountedBatch[]>;

export interface RecordCount {
  records: number;
  /** The offset of the first counted record. */
  firstOffset: number | undefined;
  /** False if `records` is only an upper bound. */
  isExact: boolean;
}

export class RecordCounter {
  #chunks: CountedBatch[] = [];
  readonly #mutex = new Mutex();

  /** @param ranges sorted, and between the log start offset and the last offset that `read` can return */
  count(ranges: readonly OffsetRange[], logStartOffset: number, read: ReadBatches): Promise<RecordCount> {
    return this.#mutex.run(() => {
      this.#chunks = this.#chunks.filter(({ lastOffset }) => lastOffset >= logStartOffset);
      return this.#count(ranges, read);
    });
  }

  async #count(ranges: readonly OffsetRange[], read: ReadBatches): Promise<RecordCount> {
    const total: RecordCount = { records: 0, firstOffset: undefined, isExact: true };
    let batches: readonly CountedBatch[] = [];
    let reads = 0;
    for (const { firstOffset, lastOffset } of ranges) {
      for (let offset = firstOffset; offset <= lastOffset;) {
        const rest = { firstOffset: offset, lastOffset };
        let next = this.#findUsableChunk(rest, total) ?? batches[indexAt(batches, offset)];
        if (next === undefined && reads < MAX_READS) {
          reads += 1;
          batches = await read(offset);
          this.#remember(batches);
          next = batches[indexAt(batches, offset)];
        }
        total.isExact &&= next !== undefined;
        next ??= { ...rest, records: rangeLength(rest), bytes: 0 };
        addOverlap(total, next, rest);
        offset = next.lastOffset + 1;
      }
    }
    return total;
  }

  /** Returns the chunk at the start of `range`, if its total says all that the count needs. */
  #findUsableChunk(range: OffsetRange, total: RecordCount): CountedBatch | undefined {
    const chunk = this.#chunks[indexAt(this.#chunks, range.firstOffset)];
    if (chunk === undefined || chunk.firstOffset > range.firstOffset) return undefined;
    const isCovered = chunk.firstOffset === range.firstOffset && chunk.lastOffset <= range.lastOffset;
    return isUniform(chunk) || (isCovered && total.firstOffset !== undefined) ? chunk : undefined;
  }

  #remember(batches: readonly CountedBatch[]): void {
    const chunks = this.#chunks;
    for (const batch of batches) {
      const index = indexAt(chunks, batch.firstOffset);
      if ((chunks[index]?.firstOffset ?? Infinity) <= batch.lastOffset) continue;
      const previous = chunks[index - 1];
      assert(previous === undefined || previous.lastOffset < batch.firstOffset, 'the chunks overlap');
      const merged = previous && merge(previous, batch);
      if (merged !== undefined) chunks[index - 1] = merged;
      else if (chunks.length < MAX_CHUNKS) chunks.splice(index, 0, batch);
    }
  }
}

/** Whether all of the offsets are records, or none. */
const isUniform = (batch: CountedBatch): boolean =>
  batch.records === 0 || batch.records === rangeLength(batch);

function merge(chunk: CountedBatch, batch: CountedBatch): CountedBatch | undefined {
  if (chunk.lastOffset + 1 !== batch.firstOffset) return undefined;
  const merged = {
    firstOffset: chunk.firstOffset,
    lastOffset: batch.lastOffset,
    records: chunk.records + batch.records,
    bytes: chunk.bytes + batch.bytes,
  };
  return merged.bytes <= CHUNK_BYTES || isUniform(merged) ? merged : undefined;
}

function addOverlap(total: RecordCount, batch: CountedBatch, range: OffsetRange): void {
  const firstOffset = Math.max(batch.firstOffset, range.firstOffset);
  const overlap = Math.min(batch.lastOffset, range.lastOffset) - firstOffset + 1;
  if (overlap <= 0 || batch.records === 0) return;
  total.records += Math.min(overlap, batch.records);
  total.firstOffset ??= firstOffset;
  // The header of a compacted batch does not say which of its offsets remain.
  total.isExact &&= isUniform(batch) || overlap === rangeLength(batch);
}

/** Returns the index of the range that contains the offset, or of the first range after it. */
function indexAt(ranges: readonly OffsetRange[], offset: number): number {
  return binarySearch(0, ranges.length, (index) => ranges[index]!.lastOffset < offset);
}
