// Validates produced batches, like Kafka's LogValidator. The header and size are checked first, and then the
// records.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { batchBaseOffset, batchSizeInBytes } from '@moldau/protocol/records/batch-header.ts';
import { BATCH_FAILURE_ERRORS, checkBatch, type BatchFailure } from '@moldau/protocol/records/check-batch.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import type { BatchValidationError } from './produce-problem.ts';
import { findRecompression } from './recompress.ts';

const FAILURE_MESSAGES: Readonly<Record<BatchFailure, string>> = {
  'too-short': 'The record batch is shorter than its header says.',
  'length-out-of-bounds': 'The length in the record batch header is smaller than the header itself.',
  'old-magic': 'The record batch uses message format 0 or 1. This broker requires format 2 (Kafka 0.11 or later).',
  'unknown-magic': 'The record batch uses an unknown message format. This broker requires format 2.',
  'crc-mismatch': 'The record batch is corrupt: its CRC-32C does not match its contents.',
  'unknown-codec': 'The record batch uses an unknown compression codec.',
  'negative-record-count': 'The record batch has a negative number of records.',
  'offset-range': 'The last offset delta of the record batch is inconsistent with its record count.',
  'unsafe-int64': 'The producer id of the record batch exceeds 2^53.',
  'no-records': 'The record batch has no records.',
  'record-count-mismatch': 'The last offset delta of the record batch must be its record count minus one.',
  'control-batch': 'Clients may not write control batches.',
  'log-append-time': 'Clients may not write batches with the timestamp type LogAppendTime.',
  'unsafe-timestamp': 'The base timestamp of the record batch exceeds 2^53 ms.',
  'missing-sequence': 'The record batch has a producer id and no sequence.',
  'missing-producer-epoch': 'The record batch has a producer id and no producer epoch.',
  'missing-producer-id': 'The record batch is transactional and has no producer id.',
};

/** Validates the header and size of a batch. Returns undefined if they are valid. */
export function validateProducedBatch(records: Uint8Array, config: TopicConfig): BatchValidationError | undefined {
  if (records.length === 0)
    return {
      error: ErrorCode.INVALID_RECORD,
      message: 'The produce request contains no record batch for the partition.',
    };
  const failure = checkBatch(records, 0, records.length, 'producer');
  if (failure !== undefined)
    return { error: ErrorCode[BATCH_FAILURE_ERRORS[failure]], message: FAILURE_MESSAGES[failure] };
  const size = batchSizeInBytes(records, 0);
  if (size !== records.length) {
    return {
      error: ErrorCode.INVALID_RECORD,
      message: 'A produce request may contain only one record batch per partition.',
    };
  }
  const tooLarge = validateMessageSize(size, config);
  if (tooLarge !== undefined) return tooLarge;
  const baseOffset = batchBaseOffset(records, 0);
  if (baseOffset !== 0) {
    return {
      error: ErrorCode.INVALID_RECORD,
      message: `The base offset of the record batch should be 0, but it is ${baseOffset}. The broker assigns offsets.`,
    };
  }
  // A batch that will be recompressed is checked afterwards.
  if (findRecompression(records, config) === undefined) {
    const tooLong = validateSegmentSize(size, config);
    if (tooLong !== undefined) return tooLong;
  }
  return undefined;
}

/** Checks the batch against `max.message.bytes`. A recompressed batch is checked both before and after. */
export function validateMessageSize(size: number, config: TopicConfig): BatchValidationError | undefined {
  if (size <= config.maxMessageBytes) return undefined;
  return {
    error: ErrorCode.MESSAGE_TOO_LARGE,
    message: `The record batch has ${size} bytes, more than the topic's max.message.bytes of ${config.maxMessageBytes}.`,
  };
}

/** Checks that the batch fits in a segment. */
export function validateSegmentSize(size: number, config: TopicConfig): BatchValidationError | undefined {
  if (size <= config.log.segmentBytes) return undefined;
  return {
    error: ErrorCode.RECORD_LIST_TOO_LARGE,
    message: `The record batch has ${size} bytes, more than the topic's segment.bytes of ${config.log.segmentBytes}.`,
  };
}
