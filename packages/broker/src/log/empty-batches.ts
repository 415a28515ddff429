// Empty batches fill offset ranges that were lost or compacted away, so that the log has no gaps. Consumers
// skip them.
import {
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  RECORD_BATCH_OVERHEAD,
  batchProducerId,
  batchRecordCount,
  writeBatchHeader,
} from '@moldau/protocol/records/batch-header.ts';
import type { AppendedBatch } from './partition-log.ts';

/** The largest number of offsets that one batch can span. */
const MAX_OFFSETS = 0x7fffffff;

/** Yields empty batches that cover the offsets [from, to). */
export function* emptyBatches(from: number, to: number, leaderEpoch: number): Generator<AppendedBatch> {
  for (let baseOffset = from; baseOffset < to; baseOffset += MAX_OFFSETS) {
    const lastOffsetDelta = Math.min(to - baseOffset, MAX_OFFSETS) - 1;
    const bytes = new Uint8Array(RECORD_BATCH_OVERHEAD);
    writeBatchHeader(bytes, 0, {
      baseOffset,
      lastOffsetDelta,
      leaderEpoch,
      sizeInBytes: bytes.length,
      attributes: 0,
      baseTimestamp: NO_TIMESTAMP,
      maxTimestamp: NO_TIMESTAMP,
      producerId: NO_PRODUCER_ID,
      producerEpoch: NO_PRODUCER_EPOCH,
      baseSequence: NO_SEQUENCE,
      recordCount: 0,
    });
    const lastOffset = baseOffset + lastOffsetDelta;
    yield { bytes, baseOffset, lastOffset, leaderEpoch, maxTimestamp: NO_TIMESTAMP };
  }
}

/**
 * Returns true for a filler batch. Returns false for the empty batches that compaction keeps to preserve
 * producer state.
 */
export function isEmptyBatch(bytes: Uint8Array, at: number): boolean {
  return batchRecordCount(bytes, at) === 0 && batchProducerId(bytes, at) === NO_PRODUCER_ID;
}
