// Record validation scans a batch without decoding it. The records must match the header, have keys if the
// topic is compacted, and have timestamps within the topic's bounds. Invalid records are reported
// individually (KIP-467).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { batchCodecId } from '@moldau/protocol/records/batch-header.ts';
import { RecordWalk, type RecordRefusal, type RecordRules } from '@moldau/protocol/records/record-walk.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import type { ProduceProblem, RecordProblem } from './produce-problem.ts';

/** Maximum number of records listed in one error. A tiny compressed batch can hold millions. */
export const MAX_RECORD_PROBLEMS = 10_000;

/** Validates the decompressed records of one batch, which may arrive in several chunks. */
export class ProducedRecords implements RecordRules {
  readonly needsKey: boolean;
  readonly oldest: number;
  readonly newest: number;
  readonly maxRecordBytes: number;
  readonly #config: TopicConfig;
  readonly #walk: RecordWalk;
  #refused = 0;
  #isTimestamp = false;
  #problems: RecordProblem[] | undefined;

  /** The header of `batch` must already be validated. */
  constructor(batch: Uint8Array, config: TopicConfig, nowMs: number) {
    const createTime = config.messageTimestampType === 'CreateTime';
    this.#config = config;
    this.needsKey = config.log.compacts;
    this.oldest = createTime ? nowMs - config.messageTimestampBeforeMaxMs : Number.NEGATIVE_INFINITY;
    this.newest = createTime ? nowMs + config.messageTimestampAfterMaxMs : Number.POSITIVE_INFINITY;
    // As in Kafka, only max.message.bytes limits an uncompressed batch.
    this.maxRecordBytes = batchCodecId(batch, 0) === 0 ? 2 ** 31 - 1 : config.maxDecompressedMessageBytes;
    this.#walk = new RecordWalk(batch, 0, this);
  }

  /** The largest record timestamp in milliseconds, or -1 if no record has one. */
  get maxTimestamp(): number {
    return this.#walk.maxTimestamp;
  }

  /** @throws RecordError if the records do not match the header */
  push(bytes: Uint8Array, at: number, end: number): void {
    this.#walk.push(bytes, at, end);
  }

  /**
   * Call after the last chunk. Returns an error if any record is invalid. As in Kafka, INVALID_TIMESTAMP
   * takes precedence over other errors.
   * @throws RecordError if records are missing
   */
  finish(): ProduceProblem | undefined {
    this.#walk.finish();
    const first = this.#problems?.[0];
    if (first === undefined) return undefined;
    return {
      error: this.#isTimestamp ? ErrorCode.INVALID_TIMESTAMP : ErrorCode.INVALID_RECORD,
      message: `${this.#refused} of the records in the batch are invalid. First error: ${first.message}`,
      records: this.#problems,
    };
  }

  refuse(index: number, why: RecordRefusal, timestamp: number): void {
    this.#refused += 1;
    if (why !== 'no-key') this.#isTimestamp = true;
    this.#problems ??= [];
    if (this.#problems.length < MAX_RECORD_PROBLEMS)
      this.#problems.push({ index, message: this.#explain(why, timestamp) });
  }

  #explain(why: RecordRefusal, timestamp: number): string {
    const { messageTimestampBeforeMaxMs, messageTimestampAfterMaxMs } = this.#config;
    if (why === 'no-key') return 'A compacted topic accepts only records with a key.';
    return why === 'too-old'
      ? `The timestamp ${timestamp} is more than ${messageTimestampBeforeMaxMs} ms ` + '(message.timestamp.before.max.ms) in the past.'
      : `The timestamp ${timestamp} is more than ${messageTimestampAfterMaxMs} ms ` + '(message.timestamp.after.max.ms) in the future.';
  }
}
