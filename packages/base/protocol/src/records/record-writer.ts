// Builds a record batch. Records are appended in their final layout. `build` then compresses them, if
// requested, and writes the header.
//
//   record:  varint   size of the rest of the record
//            int8     attributes (unused)
//            varlong  timestamp - base timestamp
//            varint   offset - base offset
//            varint   key size, -1 for null;    key
//            varint   value size, -1 for null;  value
//            varint   header count;  each: varint key size, UTF-8 key, varint value size (-1 for null), value
//
// The buffer reserves space for the header, so an uncompressed batch is completed in place.

import { codecId, type CodecName } from '../compression/codec.ts';
import { compress, compressAsync } from '../compression/compression.ts';
import { MAX_INT32 } from '../int32.ts';
import {
  CONTROL_FLAG,
  DELETE_HORIZON_FLAG,
  LOG_APPEND_TIME_FLAG,
  NO_LEADER_EPOCH,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  RECORD_BATCH_OVERHEAD,
  TRANSACTIONAL_FLAG,
  writeBatchHeader,
} from './batch-header.ts';
import { fieldSize, headersSize, type RecordHeader, writeField, writeHeaders } from './record-fields.ts';
import { varintSize, varlongSize, writeVarint, writeVarlong } from './varint.ts';

export type { RecordHeader } from './record-fields.ts';

/** A record to write. */
export interface NewRecord {
  /**
   * The record's timestamp in milliseconds since the Unix epoch. Defaults to -1, which means no timestamp.
   */
  readonly timestamp?: number;
  readonly key?: Uint8Array | null;
  readonly value?: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
  /** The record's offset. Defaults to the previous offset plus 1. Compaction sets it to leave gaps. */
  readonly offset?: number;
}

export interface BatchOptions {
  /** The base offset of the batch. Defaults to 0, which is what producers send. */
  readonly baseOffset?: number;
  /**
   * The last offset of the batch. Defaults to the offset of the last record. Compaction passes the last
   * offset of the original batch.
   */
  readonly lastOffset?: number;
  /** The partition leader epoch. Defaults to -1. */
  readonly leaderEpoch?: number;
  /** The compression codec. Defaults to `none`. */
  readonly codec?: CodecName;
  /** The compression level. Each codec has its own default. */
  readonly level?: number;
  /** The producer ID, epoch and base sequence each default to -1 (not idempotent). */
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  /** Whether the batch belongs to a transaction. Defaults to false. */
  readonly transactional?: boolean;
  readonly control?: boolean;
  /** If set, the batch uses LogAppendTime with this timestamp. Otherwise it uses CreateTime. */
  readonly logAppendTime?: number;
  /**
   * The max timestamp of the batch. Defaults to the highest record timestamp. Compaction sets it, so that a
   * batch with no records left keeps its max timestamp.
   */
  readonly maxTimestamp?: number;
  /**
   * The time after which compaction is allowed to drop tombstones and transaction markers (KIP-534). Not set
   * by default.
   */
  readonly deleteHorizon?: number;
}

const INITIAL_CAPACITY = 512;
const NO_HEADERS: readonly RecordHeader[] = [];

/** Builds one batch. Append records until `sizeInBytes` is large enough, then call `build` once. */
export class BatchBuilder {
  readonly #options: BatchOptions;
  readonly #baseOffset: number;
  #bytes: Uint8Array;
  #end = RECORD_BATCH_OVERHEAD;
  #count = 0;
  #lastOffset: number;
  #baseTimestamp: number;
  #maxTimestamp = NO_TIMESTAMP;
  #built = false;

  /** @param capacity the initial buffer size in bytes. The buffer grows as needed. */
  constructor(options: BatchOptions = {}, capacity = INITIAL_CAPACITY) {
    this.#options = options;
    this.#baseOffset = options.baseOffset ?? 0;
    this.#lastOffset = this.#baseOffset - 1;
    this.#baseTimestamp = options.deleteHorizon ?? NO_TIMESTAMP;
    this.#bytes = new Uint8Array(Math.max(capacity, RECORD_BATCH_OVERHEAD));
  }

  /** The current uncompressed size, including the header. */
  get sizeInBytes(): number {
    return this.#end;
  }

  get recordCount(): number {
    return this.#count;
  }

  /**
   * Appends a copy of a record.
   *
   * @param offset the record's offset, which must be higher than the previous record's. Defaults to the next
   *   offset.
   * @throws RangeError if the format cannot represent the offset or timestamp
   */
  append(
    timestamp: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: readonly RecordHeader[] = NO_HEADERS,
    offset: number = this.#lastOffset + 1,
  ): void {
    if (this.#built) throw new Error('cannot append a record: the batch has already been built');
    const first = this.#count === 0;
    const baseTimestamp =
      first && this.#options.deleteHorizon === undefined ? timestamp : this.#baseTimestamp;
    const timestampDelta = timestamp - baseTimestamp;
    const offsetDelta = offset - this.#baseOffset;
    checkDeltas(timestamp, timestampDelta, offsetDelta, offset > this.#lastOffset);

    const bodySize =
      1 +
      varlongSize(timestampDelta) +
      varintSize(offsetDelta) +
      fieldSize(key) +
      fieldSize(value) +
      headersSize(headers);
    this.#reserve(varintSize(bodySize) + bodySize);
    const bytes = this.#bytes;
    let at = writeVarint(bytes, this.#end, bodySize);
    bytes[at++] = 0;
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, offsetDelta);
    at = writeField(bytes, at, key);
    at = writeField(bytes, at, value);
    this.#end = writeHeaders(bytes, at, headers);

    this.#baseTimestamp = baseTimestamp;
    this.#maxTimestamp = first ? timestamp : Math.max(this.#maxTimestamp, timestamp);
    this.#lastOffset = offset;
    this.#count++;
  }

  /**
   * Returns the finished batch.
   *
   * @throws CompressionError if the codec is not available in this environment
   */
  build(): Uint8Array {
    const codec = this.#finish();
    if (codec === 'none') return this.#withHeader(codec, this.#bytes, this.#end);
    return this.#compressedBatch(codec, compress(codec, this.#records(), this.#options.level));
  }

  /** Like `build`, but compresses with `compressAsync`, which normally runs off the event loop. */
  async buildAsync(): Promise<Uint8Array> {
    const codec = this.#finish();
    if (codec === 'none') return this.#withHeader(codec, this.#bytes, this.#end);
    return this.#compressedBatch(codec, await compressAsync(codec, this.#records(), this.#options.level));
  }

  #finish(): CodecName {
    if (this.#built) throw new Error('the batch has already been built');
    this.#built = true;
    // Readers expect an empty batch to have no compressed data.
    return this.#count === 0 ? 'none' : (this.#options.codec ?? 'none');
  }

  #records(): Uint8Array {
    return this.#bytes.subarray(RECORD_BATCH_OVERHEAD, this.#end);
  }

  #compressedBatch(codec: CodecName, records: Uint8Array): Uint8Array {
    const bytes = new Uint8Array(RECORD_BATCH_OVERHEAD + records.length);
    bytes.set(records, RECORD_BATCH_OVERHEAD);
    return this.#withHeader(codec, bytes, bytes.length);
  }

  #withHeader(codec: CodecName, bytes: Uint8Array, sizeInBytes: number): Uint8Array {
    const options = this.#options;
    writeBatchHeader(bytes, 0, {
      baseOffset: this.#baseOffset,
      sizeInBytes,
      leaderEpoch: options.leaderEpoch ?? NO_LEADER_EPOCH,
      attributes: encodeAttributes(options, codec),
      lastOffsetDelta: (options.lastOffset ?? this.#lastOffset) - this.#baseOffset,
      baseTimestamp: this.#baseTimestamp,
      maxTimestamp: options.logAppendTime ?? options.maxTimestamp ?? this.#maxTimestamp,
      producerId: options.producerId ?? NO_PRODUCER_ID,
      producerEpoch: options.producerEpoch ?? NO_PRODUCER_EPOCH,
      baseSequence: options.baseSequence ?? NO_SEQUENCE,
      recordCount: this.#count,
    });
    // Copy the batch if a view would retain too much unused memory.
    const waste = bytes.length - sizeInBytes;
    return waste > sizeInBytes / 4 ? bytes.slice(0, sizeInBytes) : bytes.subarray(0, sizeInBytes);
  }

  #reserve(size: number): void {
    const needed = this.#end + size;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = grown;
  }
}

/**
 * Builds a batch from `records`.
 *
 * @throws RangeError or CompressionError, as `BatchBuilder` does
 */
export function buildBatch(options: BatchOptions & { readonly records: readonly NewRecord[] }): Uint8Array {
  const builder = new BatchBuilder(options);
  for (const {
    timestamp = NO_TIMESTAMP,
    key = null,
    value = null,
    headers = NO_HEADERS,
    offset,
  } of options.records) {
    builder.append(timestamp, key, value, headers, offset);
  }
  return builder.build();
}

function encodeAttributes(options: BatchOptions, codec: CodecName): number {
  return (
    codecId(codec) |
    (options.logAppendTime === undefined ? 0 : LOG_APPEND_TIME_FLAG) |
    (options.transactional === true ? TRANSACTIONAL_FLAG : 0) |
    (options.control === true ? CONTROL_FLAG : 0) |
    (options.deleteHorizon === undefined ? 0 : DELETE_HORIZON_FLAG)
  );
}

function checkDeltas(
  timestamp: number,
  timestampDelta: number,
  offsetDelta: number,
  isIncreasing: boolean,
): void {
  if (!Number.isSafeInteger(timestamp) || !Number.isSafeInteger(timestampDelta)) {
    throw new RangeError(
      `record timestamp ${timestamp} or its delta from the base timestamp is not a safe integer`,
    );
  }
  if (!isIncreasing || !Number.isInteger(offsetDelta) || offsetDelta > MAX_INT32) {
    throw new RangeError(
      `invalid offset delta ${offsetDelta}: offsets must increase and the delta must fit into an int32`,
    );
  }
}
