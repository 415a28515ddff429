// Record validation scans a batch without decoding it. The records must match the header, have keys if the
// topic is compacted, and have timestamps within the topic's bounds. Invalid records are reported
// individually (KIP-467).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { batchCodecId } from '@moldau/protocol/records/batch-header.ts';
import { RecordValidator, type RecordViolation, type RecordRules } from '@moldau/protocol/records/record-walk.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import type { BatchValidationError, InvalidRecord } from './produce-problem.ts';

/** Maximum number of records listed in one error. A tiny compressed batch can hold millions. */
export const MAX_RECORD_ERRORS = 10_000;

/** Validates the decompressed records of one batch, which may arrive in several chunks. */
export class BatchRecordValidator implements RecordRules {
  readonly requiresKey: boolean;
  readonly minAllowedTimestamp: number;
  readonly maxAllowedTimestamp: number;
  readonly maxRecordBytes: number;
  readonly #config: TopicConfig;
  readonly #scanner: RecordValidator;
  #invalidCount = 0;
  #hasTimestampError = false;
  #errors: InvalidRecord[] | undefined;

  /** The header of `batch` must already be validated. */
  constructor(batch: Uint8Array, config: TopicConfig, nowMs: number) {
    const createTime = config.messageTimestampType === 'CreateTime';
    this.#config = config;
    this.requiresKey = config.log.compacts;
    this.minAllowedTimestamp = createTime ? nowMs - config.messageTimestampBeforeMaxMs : Number.NEGATIVE_INFINITY;
    this.maxAllowedTimestamp = createTime ? nowMs + config.messageTimestampAfterMaxMs : Number.POSITIVE_INFINITY;
    // As in Kafka, only max.message.bytes limits an uncompressed batch.
    this.maxRecordBytes = batchCodecId(batch, 0) === 0 ? 2 ** 31 - 1 : config.maxDecompressedMessageBytes;
    this.#scanner = new RecordValidator(batch, 0, this);
  }

  /** The largest record timestamp in milliseconds, or -1 if no record has one. */
  get maxTimestamp(): number {
    return this.#scanner.maxTimestamp;
  }

  /** @throws RecordError if the records do not match the header */
  push(bytes: Uint8Array, start: number, end: number): void {
    this.#scanner.push(bytes, start, end);
  }

  /**
   * Call after the last chunk. Returns an error if any record is invalid. As in Kafka, INVALID_TIMESTAMP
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
    if (reason !== 'no-key') this.#hasTimestampError = true;
    this.#errors ??= [];
    if (this.#errors.length < MAX_RECORD_ERRORS)
      this.#errors.push({ index, message: this.#explain(reason, timestamp) });
  }

  #explain(reason: RecordViolation, timestamp: number): string {
    const { messageTimestampBeforeMaxMs, messageTimestampAfterMaxMs } = this.#config;
    if (reason === 'no-key') return 'A compacted topic accepts only records with a key.';
    return reason === 'too-old'
      ? `The timestamp ${timestamp} is more than ${messageTimestampBeforeMaxMs} ms ` + '(message.timestamp.before.max.ms) in the past.'
      : `The timestamp ${timestamp} is more than ${messageTimestampAfterMaxMs} ms ` + '(message.timestamp.after.max.ms) in the future.';
  }
}
