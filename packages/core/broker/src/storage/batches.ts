// Validates and inspects stored record batches, and builds filler batches.
//
// Filler batches are empty batches that cover offset ranges which were lost or compacted away, so that the
// log has no gaps. Consumers skip them.
import { CompressionError } from '@moldau/protocol/compression';
import {
  BATCH_MAGIC,
  batchBaseOffset,
  batchLastOffsetDelta,
  batchMagic,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  LOG_OVERHEAD,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  openBatch,
  readEndTransactionMarker,
  RECORD_BATCH_OVERHEAD,
  RecordError,
  writeBatchHeader,
} from '@moldau/protocol/records';
import type { AppendedBatch } from './partition-log.ts';

/**
 * Returns the size of the batch at `position`, or undefined if its header is invalid or its base offset is
 * below `minOffset`.
 */
export function plausibleBatchSize(
  bytes: Uint8Array,
  position: number,
  minOffset: number,
): number | undefined {
  if (position + RECORD_BATCH_OVERHEAD > bytes.length) {
    return undefined;
  }
  const size = batchSizeInBytes(bytes, position);
  if (
    size < RECORD_BATCH_OVERHEAD ||
    size > LOG_OVERHEAD + 0x7fffffff ||
    batchMagic(bytes, position) !== BATCH_MAGIC ||
    batchBaseOffset(bytes, position) < minOffset ||
    batchLastOffsetDelta(bytes, position) < 0
  ) {
    return undefined;
  }
  return size;
}

/**
 * Returns the largest record timestamp in the batch at `position`. Returns -1 if compaction has emptied the
 * batch, even though the header keeps the old timestamp.
 */
export function recordsMaxTimestamp(bytes: Uint8Array, position: number): number {
  return batchRecordCount(bytes, position) === 0 ? -1 : batchMaxTimestamp(bytes, position);
}

/** The largest number of offsets that one batch can span. */
const MAX_OFFSETS = 0x7fffffff;

/** Yields filler batches that cover the offsets [from, to). */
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
 * Returns true for a filler batch, which has no records and no producer ID. Returns false for the empty
 * batches that compaction keeps to preserve producer state.
 */
export function isEmptyBatch(bytes: Uint8Array, position: number): boolean {
  return batchRecordCount(bytes, position) === 0 && batchProducerId(bytes, position) === NO_PRODUCER_ID;
}

/** A transaction marker, as stored in a control batch. */
export interface LoggedMarker {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly committed: boolean;
}

/**
 * Returns the marker in the control batch at `position`. Returns undefined if compaction has removed the
 * marker record, or if the batch holds another type of control record.
 */
export function readMarker(bytes: Uint8Array, position: number): LoggedMarker | undefined {
  try {
    const cursor = openBatch(bytes, position);
    if (!cursor.next()) return undefined;
    const marker = readEndTransactionMarker(cursor.key, cursor.value);
    if (marker === undefined) return undefined;
    return {
      producerId: batchProducerId(bytes, position),
      producerEpoch: batchProducerEpoch(bytes, position),
      coordinatorEpoch: marker.coordinatorEpoch,
      committed: marker.type === 'commit',
    };
  } catch (error) {
    // The checksum is valid but the marker is unreadable. Leave the transaction open, so that its records are
    // never treated as committed.
    if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
    return undefined;
  }
}
