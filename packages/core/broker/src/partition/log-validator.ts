// A topic's rules for incoming records, like Kafka's LogValidator. The header and size are checked first, and
// then the records. This file also has the helpers that recompress a batch with the topic's codec.
//
// Record validation scans a batch without decoding it. The records must match the header, have keys if the
// topic is compacted, and have timestamps within the topic's bounds. Invalid records are reported
// individually (KIP-467).
//
// Add a rule about a whole batch to `validateProducedBatch`, and a rule about each record to
// `BatchRecordValidator`. It then applies to every way in which a new record enters a topic:
//
//   Produce, through Partition.append     clients, HTTP and the console, connectors, the delivery of a
//                                         schedule, dead letters, and the commands for job ids
//   validateFutureRecord                  the acceptance of a schedule, so that its producer gets the error
//
// The other ways are exempt on purpose:
//
//   appendFromCoordinator, appendMarker   the broker's own state: groups, transactions, job ids and markers.
//                                         A rule must not block a commit.
//   appendCopy, importBatch               mirrors, restores and `moldau adopt`. They copy records
//                                         that a topic has already accepted, and must keep every offset.
//
// Schema validation needs the registry, so it wraps these rules (schema-validation.ts) at the same entrances.
import { codecId, type CodecName } from '@moldau/protocol/compression';
import { ErrorCode } from '@moldau/protocol';
import {
  BATCH_FAILURE_ERRORS,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchCodecId,
  type BatchFailure,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  buildBatch,
  checkBatch,
  CODEC_MASK,
  type NewRecord,
  RECORD_BATCH_OVERHEAD,
  RecordError,
  writeBatchHeader,
} from '@moldau/protocol/records';
import { type RecordRules, RecordValidator, type RecordViolation } from '@moldau/protocol/records/validator';
import type { TopicConfig } from '../config/topic-config.ts';
import { type BatchValidationError, type InvalidRecord, unreadableRecordsError } from './append-result.ts';

/**
 * The codec and level to recompress a batch with. Recompression applies when `compression.type` is not
 * `producer`. In the batch header, it changes only the codec, size, max timestamp and CRC. A batch that
 * already uses the topic's codec is left as is, whatever its compression level.
 */
export interface Recompression {
  readonly codec: CodecName;
  /** The compression level, or undefined for the codec's default. */
  readonly level: number | undefined;
}

type Compression = Pick<TopicConfig, 'compressionType' | 'compressionGzipLevel' | 'compressionZstdLevel'>;

/** Returns the codec and level that the topic requires, or undefined if the batch needs no recompression. */
export function findRecompression(batch: Uint8Array, config: Compression): Recompression | undefined {
  const { compressionType } = config;
  if (compressionType === 'producer') return undefined;
  const codec = compressionType === 'uncompressed' ? 'none' : compressionType;
  if (batchCodecId(batch, 0) === codecId(codec)) return undefined;
  return { codec, level: compressionLevel(codec, config) };
}

/**
 * Returns the configured level for gzip or zstd. Snappy has no levels, and the LZ4 library does not expose
 * its levels.
 */
function compressionLevel(codec: CodecName, config: Compression): number | undefined {
  if (codec === 'gzip') return config.compressionGzipLevel;
  return codec === 'zstd' ? config.compressionZstdLevel : undefined;
}

/**
 * Builds a new batch from the header of `batch` and from `records`, which are already compressed with
 * `codec`.
 */
export function rebuildBatch(
  batch: Uint8Array,
  codec: CodecName,
  records: Uint8Array,
  maxTimestamp: number,
): Uint8Array {
  const sizeInBytes = RECORD_BATCH_OVERHEAD + records.length;
  const bytes = new Uint8Array(sizeInBytes);
  bytes.set(records, RECORD_BATCH_OVERHEAD);
  writeBatchHeader(bytes, 0, {
    baseOffset: batchBaseOffset(batch, 0),
    sizeInBytes,
    leaderEpoch: batchLeaderEpoch(batch, 0),
    attributes: (batchAttributes(batch, 0) & ~CODEC_MASK) | codecId(codec),
    lastOffsetDelta: batchLastOffsetDelta(batch, 0),
    baseTimestamp: batchBaseTimestamp(batch, 0),
    maxTimestamp,
    producerId: batchProducerId(batch, 0),
    producerEpoch: batchProducerEpoch(batch, 0),
    baseSequence: batchBaseSequence(batch, 0),
    recordCount: batchRecordCount(batch, 0),
  });
  return bytes;
}

const FAILURE_MESSAGES: Readonly<Record<BatchFailure, string>> = {
  'too-short': 'The record batch is shorter than its header says.',
  'length-out-of-bounds': 'The length in the record batch header is smaller than the header itself.',
  'old-magic':
    'The record batch uses message format 0 or 1. This broker requires format 2 (Kafka 0.11 or later).',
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
export function validateProducedBatch(
  records: Uint8Array,
  config: TopicConfig,
): BatchValidationError | undefined {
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
  const messageSizeError = validateMessageSize(size, config);
  if (messageSizeError !== undefined) return messageSizeError;
  const baseOffset = batchBaseOffset(records, 0);
  if (baseOffset !== 0) {
    return {
      error: ErrorCode.INVALID_RECORD,
      message: `The base offset of the record batch should be 0, but it is ${baseOffset}. The broker assigns offsets.`,
    };
  }
  // If the batch will be recompressed, its size is checked against `segment.bytes` after recompression.
  if (findRecompression(records, config) === undefined) {
    const segmentSizeError = validateSegmentSize(size, config);
    if (segmentSizeError !== undefined) return segmentSizeError;
  }
  return undefined;
}

/**
 * Applies all rules to a record that will later be produced in a batch of its own.
 *
 * @param arrival when that batch will arrive, and whether it will be compressed. Its size is checked before
 *   compression.
 */
export function validateFutureRecord(
  record: NewRecord,
  config: TopicConfig,
  arrival: { readonly atMs: number; readonly isCompressed: boolean },
): BatchValidationError | undefined {
  const batch = buildBatch({ records: [record] });
  const batchError = validateProducedBatch(batch, config);
  if (batchError !== undefined) return batchError;
  const validator = new BatchRecordValidator(batch, config, arrival.atMs, arrival.isCompressed);
  try {
    validator.push(batch, RECORD_BATCH_OVERHEAD, batch.length);
    return validator.finish();
  } catch (error) {
    if (error instanceof RecordError) return unreadableRecordsError(error);
    throw error;
  }
}

/**
 * Checks a batch size against `max.message.bytes`. A recompressed batch is checked before and after
 * recompression.
 */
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

/**
 * Maximum number of invalid records listed in one error. Even a tiny compressed batch can hold millions of
 * records.
 */
const MAX_RECORD_ERRORS = 10_000;

/** The topic configs that record validation reads. */
export type ValidationConfig = Pick<
  TopicConfig,
  | 'messageTimestampType'
  | 'messageTimestampBeforeMaxMs'
  | 'messageTimestampAfterMaxMs'
  | 'maxDecompressedMessageBytes'
> & { readonly log: Pick<TopicConfig['log'], 'compacts'> };

/** Copies only the fields of ValidationConfig, so that the result is cheap to send to another thread. */
export function toValidationConfig(config: ValidationConfig): ValidationConfig {
  return {
    messageTimestampType: config.messageTimestampType,
    messageTimestampBeforeMaxMs: config.messageTimestampBeforeMaxMs,
    messageTimestampAfterMaxMs: config.messageTimestampAfterMaxMs,
    maxDecompressedMessageBytes: config.maxDecompressedMessageBytes,
    log: { compacts: config.log.compacts },
  };
}

/** Validates the decompressed records of one batch. The caller can pass the bytes in several `push` calls. */
export class BatchRecordValidator implements RecordRules {
  readonly requiresKey: boolean;
  readonly minAllowedTimestamp: number;
  readonly maxAllowedTimestamp: number;
  readonly maxRecordBytes: number;
  readonly #config: ValidationConfig;
  readonly #scanner: RecordValidator;
  #invalidCount = 0;
  #hasTimestampError = false;
  #errors: InvalidRecord[] | undefined;

  /** The header of `batch` must already be validated. */
  constructor(
    batch: Uint8Array,
    config: ValidationConfig,
    nowMs: number,
    isCompressed = batchCodecId(batch, 0) !== 0,
  ) {
    const usesCreateTime = config.messageTimestampType === 'CreateTime';
    this.#config = config;
    this.requiresKey = config.log.compacts;
    this.minAllowedTimestamp = usesCreateTime
      ? nowMs - config.messageTimestampBeforeMaxMs
      : Number.NEGATIVE_INFINITY;
    this.maxAllowedTimestamp = usesCreateTime
      ? nowMs + config.messageTimestampAfterMaxMs
      : Number.POSITIVE_INFINITY;
    // As in Kafka, records in an uncompressed batch have no size limit of their own. Only `max.message.bytes`
    // applies.
    this.maxRecordBytes = isCompressed ? config.maxDecompressedMessageBytes : 2 ** 31 - 1;
    this.#scanner = new RecordValidator(batch, 0, this);
  }

  /** The largest record timestamp in milliseconds, or -1 if no record has one. */
  get maxTimestamp(): number {
    return this.#scanner.maxTimestamp;
  }

  /**
   * Validates the next part of the decompressed bytes.
   * @throws RecordError if the records do not match the header
   */
  push(bytes: Uint8Array, start: number, end: number): void {
    this.#scanner.push(bytes, start, end);
  }

  /**
   * Call after the last `push`. Returns an error if any record is invalid. As in Kafka, INVALID_TIMESTAMP
   * takes precedence over other errors.
   * @throws RecordError if records are missing
   */
  finish(): BatchValidationError | undefined {
    this.#scanner.finish();
    const first = this.#errors?.[0];
    if (first === undefined) return undefined;
    return {
      error: this.#hasTimestampError ? ErrorCode.INVALID_TIMESTAMP : ErrorCode.INVALID_RECORD,
      message: `${this.#invalidCount} of the records in the batch are invalid. First error: ${first.message}`,
      records: this.#errors,
    };
  }

  onViolation(index: number, reason: RecordViolation, timestamp: number): void {
    this.#invalidCount += 1;
    if (reason === 'too-old' || reason === 'too-new') this.#hasTimestampError = true;
    this.#errors ??= [];
    if (this.#errors.length < MAX_RECORD_ERRORS)
      this.#errors.push({ index, message: this.#explain(reason, timestamp) });
  }

  #explain(reason: RecordViolation, timestamp: number): string {
    const { messageTimestampBeforeMaxMs, messageTimestampAfterMaxMs } = this.#config;
    if (reason === 'no-key') return 'A compacted topic accepts only records with a key.';
    return reason === 'too-old'
      ? `The timestamp ${timestamp} is more than ${messageTimestampBeforeMaxMs} ms ` +
          '(message.timestamp.before.max.ms) in the past.'
      : `The timestamp ${timestamp} is more than ${messageTimestampAfterMaxMs} ms ` +
          '(message.timestamp.after.max.ms) in the future.';
  }
}
