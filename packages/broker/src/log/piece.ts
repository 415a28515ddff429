// A chunk is a run of verified batches in one buffer. Read caches store chunks and return slices of them to
// readers.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import type { LogSlice, ReadLimits } from './partition-log.ts';
import type { PoolAllocation } from './reused-memory.ts';

export interface BatchChunk {
  readonly bytes: Uint8Array;
  /** The position of each batch in `bytes`. */
  readonly starts: readonly number[];
  readonly baseOffsets: readonly number[];
  readonly lastOffset: number;
  /** The position in `bytes` after the last batch. */
  readonly byteLength: number;
  /** The pooled buffer that backs `bytes`, if any. The owner of the chunk holds one reference. */
  readonly memory: PoolAllocation | undefined;
}

export const EMPTY_SLICE: LogSlice = { buffers: [], byteLength: 0 };

/**
 * Returns the batches of the chunk from `offset` on, within the limits, and retains their buffer for the
 * reader. `complete` is true if the slice reaches the end of the chunk.
 */
export function sliceChunk(
  chunk: BatchChunk,
  offset: number,
  limits: ReadLimits,
): { slice: LogSlice; complete: boolean } {
  const { starts, baseOffsets } = chunk;
  let first = 0;
  let high = starts.length;
  while (first < high) {
    const middle = (first + high) >>> 1;
    if (batchLastOffset(chunk.bytes, starts[middle]!) < offset) first = middle + 1;
    else high = middle;
  }
  if (first === starts.length || baseOffsets[first]! >= limits.upToOffset)
    return { slice: EMPTY_SLICE, complete: false };
  const from = starts[first]!;
  let next = first;
  let end = from;
  while (next < starts.length && baseOffsets[next]! < limits.upToOffset) {
    const batchEnd = next + 1 < starts.length ? starts[next + 1]! : chunk.byteLength;
    if (batchEnd - from > limits.maxBytes && !(next === first && limits.atLeastOneBatch)) break;
    end = batchEnd;
    next += 1;
  }
  if (end === from) return { slice: EMPTY_SLICE, complete: false };
  chunk.memory?.retain();
  const memory = chunk.memory === undefined ? undefined : [chunk.memory];
  return {
    slice: { buffers: [chunk.bytes.subarray(from, end)], byteLength: end - from, memory },
    complete: next === starts.length,
  };
}
