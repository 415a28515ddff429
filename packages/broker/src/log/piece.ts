// A chunk is a run of verified batches in one buffer. Read caches store chunks and return slices of them to
// readers.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import type { LogSlice, ReadLimits } from './partition-log.ts';
import type { MemoryPiece } from './reused-memory.ts';

export interface Batches {
  readonly bytes: Uint8Array;
  /** The position of each batch in `bytes`. */
  readonly starts: readonly number[];
  readonly baseOffsets: readonly number[];
  readonly lastOffset: number;
  /** The position in `bytes` after the last batch. */
  readonly byteLength: number;
  /** The pooled buffer that backs `bytes`, if any. The owner of the chunk holds one reference. */
  readonly memory: MemoryPiece | undefined;
}

export const NOTHING: LogSlice = { buffers: [], byteLength: 0 };

/**
 * Returns the batches of the chunk from `offset` on, within the limits, and retains their buffer for the
 * reader. `complete` is true if the slice reaches the end of the chunk.
 */
export function sliceOf(
  piece: Batches,
  offset: number,
  limits: ReadLimits,
): { slice: LogSlice; complete: boolean } {
  const { starts, baseOffsets } = piece;
  let first = 0;
  let high = starts.length;
  while (first < high) {
    const middle = (first + high) >>> 1;
    if (batchLastOffset(piece.bytes, starts[middle]!) < offset) first = middle + 1;
    else high = middle;
  }
  if (first === starts.length || baseOffsets[first]! >= limits.upToOffset)
    return { slice: NOTHING, complete: false };
  const from = starts[first]!;
  let next = first;
  let end = from;
  while (next < starts.length && baseOffsets[next]! < limits.upToOffset) {
    const batchEnd = next + 1 < starts.length ? starts[next + 1]! : piece.byteLength;
    if (batchEnd - from > limits.maxBytes && !(next === first && limits.atLeastOneBatch)) break;
    end = batchEnd;
    next += 1;
  }
  if (end === from) return { slice: NOTHING, complete: false };
  piece.memory?.retain();
  const memory = piece.memory === undefined ? undefined : [piece.memory];
  return {
    slice: { buffers: [piece.bytes.subarray(from, end)], byteLength: end - from, memory },
    complete: next === starts.length,
  };
}
