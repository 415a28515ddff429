// Validates a produced or stored batch by its header and CRC, without decoding records. The checks never
// throw, whatever bytes they are given.
// The checks run in this order, and each relies on the previous ones:
//   size     the header is complete, and the batch fits into the available bytes
//   magic    is 2
//   CRC      matches the content
//   fields   are consistent. A batch from a producer must meet additional rules
// The rules follow Kafka's LogValidator and DefaultRecordBatch. We also reject some invalid batches that
// Kafka accepts: an unknown codec, a producer ID without an epoch, a transaction without a producer ID, and
// int64 values that are not safe integers.

import {
  BATCH_BASE_OFFSET_AT,
  BATCH_BASE_TIMESTAMP_AT,
  BATCH_MAGIC,
  BATCH_MAGIC_AT,
  BATCH_MAX_TIMESTAMP_AT,
  BATCH_PRODUCER_ID_AT,
  NO_PRODUCER_ID,
  RECORD_BATCH_OVERHEAD,
  batchBaseSequence,
  batchCodecId,
  batchComputedCrc,
  batchCrc,
  batchIsControl,
  batchIsTransactional,
  batchLastOffsetDelta,
  batchMagic,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  batchTimestampType,
  isSafeInt64,
} from './batch-header.ts';
import type { BatchVerifier } from './batch-verifier.ts';
import { CODEC_NAMES } from '../compression/codec.ts';

/**
 * The reason why a batch is invalid:
 * - `too-short`: fewer bytes than the header or the length field requires.
 * - `length-out-of-bounds`: the length field gives a batch size that is smaller than a header.
 * - `old-magic`: format 0 or 1, which Kafka 4 no longer accepts from producers.
 * - `unknown-magic`: a format other than 0, 1 or 2.
 * - `crc-mismatch`, `unknown-codec`, `negative-record-count`.
 * - `offset-range`: the last offset delta is negative or too small for the record count.
 * - `unsafe-int64`: an offset, timestamp or producer ID is not a safe integer.
 *
 * Only for batches from producers:
 * - `no-records`: the batch is empty.
 * - `record-count-mismatch`: the last offset delta is not the record count minus 1.
 * - `control-batch`: the batch is a control batch, which only the broker is allowed to write.
 * - `log-append-time`: the timestamp type is LogAppendTime, which only the broker is allowed to set.
 * - `unsafe-timestamp`: the base timestamp is not a safe integer. The max timestamp is not checked, because
 *   the broker recomputes it from the records.
 * - `missing-sequence`: a producer ID without a base sequence.
 * - `missing-producer-epoch`: a producer ID without an epoch.
 * - `missing-producer-id`: a transactional batch without a producer ID.
 */
export type BatchFailure =
  | 'too-short'
  | 'length-out-of-bounds'
  | 'old-magic'
  | 'unknown-magic'
  | 'crc-mismatch'
  | 'unknown-codec'
  | 'negative-record-count'
  | 'offset-range'
  | 'unsafe-int64'
  | 'no-records'
  | 'record-count-mismatch'
  | 'control-batch'
  | 'log-append-time'
  | 'unsafe-timestamp'
  | 'missing-sequence'
  | 'missing-producer-epoch'
  | 'missing-producer-id';

/** The Kafka error that a produce request gets for each failure. */
export const BATCH_FAILURE_ERRORS: Readonly<
  Record<
    BatchFailure,
    'CORRUPT_MESSAGE' | 'INVALID_RECORD' | 'INVALID_TIMESTAMP' | 'UNSUPPORTED_COMPRESSION_TYPE'
  >
> = {
  // Kafka also returns INVALID_RECORD when it finds no complete batch.
  'too-short': 'INVALID_RECORD',
  'length-out-of-bounds': 'CORRUPT_MESSAGE',
  'old-magic': 'INVALID_RECORD',
  'unknown-magic': 'CORRUPT_MESSAGE',
  'crc-mismatch': 'CORRUPT_MESSAGE',
  'unknown-codec': 'UNSUPPORTED_COMPRESSION_TYPE',
  'negative-record-count': 'INVALID_RECORD',
  'offset-range': 'INVALID_RECORD',
  'unsafe-int64': 'INVALID_RECORD',
  'no-records': 'INVALID_RECORD',
  'record-count-mismatch': 'INVALID_RECORD',
  'control-batch': 'INVALID_RECORD',
  'log-append-time': 'INVALID_TIMESTAMP',
  'unsafe-timestamp': 'INVALID_TIMESTAMP',
  'missing-sequence': 'INVALID_RECORD',
  'missing-producer-epoch': 'INVALID_RECORD',
  'missing-producer-id': 'INVALID_RECORD',
};

/**
 * Where a batch comes from.
 * - `producer`: a produce request. The base offset is unassigned, and the offsets have no gaps.
 * - `log`: storage. The offsets can have gaps because of compaction, and control batches are allowed.
 */
export type BatchOrigin = 'producer' | 'log';

/**
 * Validates the batch that starts at `at`, including its CRC. The batch must end at or before `end`. Returns
 * undefined if the batch is valid.
 */
export function checkBatch(
  bytes: Uint8Array,
  at: number,
  end: number,
  origin: BatchOrigin,
): BatchFailure | undefined {
  return (
    checkFrame(bytes, at, end) ??
    (batchCrc(bytes, at) === batchComputedCrc(bytes, at) ? undefined : 'crc-mismatch') ??
    checkFields(bytes, at, origin)
  );
}

/** Like `checkBatch` with the origin `log`, but faster for the consecutive batches of one buffer. */
export function checkStoredBatch(verifier: BatchVerifier, at: number): BatchFailure | undefined {
  const { bytes } = verifier;
  return (
    checkFrame(bytes, at, bytes.length) ??
    (verifier.hasValidCrc(at) ? undefined : 'crc-mismatch') ??
    checkFields(bytes, at, 'log')
  );
}

/** Like `checkBatch`, but skips the CRC. Use it when the CRC has already been verified. */
export function checkBatchHeader(
  bytes: Uint8Array,
  at: number,
  end: number,
  origin: BatchOrigin,
): BatchFailure | undefined {
  return checkFrame(bytes, at, end) ?? checkFields(bytes, at, origin);
}

function checkFrame(bytes: Uint8Array, at: number, end: number): BatchFailure | undefined {
  const available = Math.min(end, bytes.length) - at;
  // Check the magic byte first, because a batch in an older format can be shorter than a v2 header.
  if (available > BATCH_MAGIC_AT) {
    const magic = batchMagic(bytes, at);
    if (magic === 0 || magic === 1) return 'old-magic';
    if (magic !== BATCH_MAGIC) return 'unknown-magic';
  }
  if (available < RECORD_BATCH_OVERHEAD) return 'too-short';
  const size = batchSizeInBytes(bytes, at);
  if (size < RECORD_BATCH_OVERHEAD) return 'length-out-of-bounds';
  return size > available ? 'too-short' : undefined;
}

function checkFields(bytes: Uint8Array, at: number, origin: BatchOrigin): BatchFailure | undefined {
  if (batchCodecId(bytes, at) >= CODEC_NAMES.length) return 'unknown-codec';
  const count = batchRecordCount(bytes, at);
  if (count < 0) return 'negative-record-count';
  const lastOffsetDelta = batchLastOffsetDelta(bytes, at);
  if (lastOffsetDelta < 0 || lastOffsetDelta < count - 1) return 'offset-range';
  if (!isSafeInt64(bytes, at + BATCH_PRODUCER_ID_AT)) return 'unsafe-int64';
  return origin === 'producer'
    ? checkProducerFields(bytes, at, count, lastOffsetDelta)
    : checkStoredFields(bytes, at);
}

function checkStoredFields(bytes: Uint8Array, at: number): BatchFailure | undefined {
  if (
    !isSafeInt64(bytes, at + BATCH_BASE_TIMESTAMP_AT) ||
    !isSafeInt64(bytes, at + BATCH_MAX_TIMESTAMP_AT) ||
    !isSafeInt64(bytes, at + BATCH_BASE_OFFSET_AT)
  )
    return 'unsafe-int64';
  return Number.isSafeInteger(batchNextOffset(bytes, at)) ? undefined : 'unsafe-int64';
}

function checkProducerFields(
  bytes: Uint8Array,
  at: number,
  count: number,
  lastOffsetDelta: number,
): BatchFailure | undefined {
  if (count === 0) return 'no-records';
  if (lastOffsetDelta !== count - 1) return 'record-count-mismatch';
  if (batchIsControl(bytes, at)) return 'control-batch';
  if (batchTimestampType(bytes, at) === 'LogAppendTime') return 'log-append-time';
  if (!isSafeInt64(bytes, at + BATCH_BASE_TIMESTAMP_AT)) return 'unsafe-timestamp';
  if (batchProducerId(bytes, at) > NO_PRODUCER_ID) {
    if (batchBaseSequence(bytes, at) < 0) return 'missing-sequence';
    if (batchProducerEpoch(bytes, at) < 0) return 'missing-producer-epoch';
  } else if (batchIsTransactional(bytes, at)) return 'missing-producer-id';
  return undefined;
}
