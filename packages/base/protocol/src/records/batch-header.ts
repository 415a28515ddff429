// Reads and patches the header of a v2 record batch in place. Fields are big-endian, at these positions from
// the start of the batch:
//    0  int64   base offset              offset of the first record. Producers send 0; the broker assigns it
//    8  int32   length                   bytes after this field, so the batch size is 12 + length
//   12  int32   partition leader epoch   assigned by the broker
//   16  int8    magic                    2. Formats 0 and 1 have their magic at the same position
//   17  uint32  CRC-32C                  covers the attributes through the end of the batch
//   21  int16   attributes               bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control,
//                                        6 delete horizon
//   23  int32   last offset delta        last offset - base offset. Compaction does not change it
//   27  int64   base timestamp           ms. Base of the record timestamps. Also the delete horizon (bit 6)
//   35  int64   max timestamp            ms. With LogAppendTime, the timestamp of every record
//   43  int64   producer id              -1 if neither idempotent nor transactional
//   51  int16   producer epoch
//   53  int32   base sequence            sequence of the first record. Wraps from 2^31-1 to 0
//   57  int32   record count
//   61          records                  compressed together if the batch has a codec
// The CRC excludes the base offset and leader epoch, so the broker can assign them without recomputing the
// CRC.
//
// Each accessor takes `(bytes, at)`, where the batch starts at `at`. The caller must ensure that all 61
// header bytes are present, for example with `checkBatch`. The accessors do not allocate.
//
// int64 fields are returned as numbers. `checkBatch` rejects values that are not safe integers. In a batch
// from a producer, it does not check the base offset or the max timestamp, because the broker sets both.

import { crc32c } from '../crc32c.ts';

/** The size of the base offset and length fields, which `length` does not include. */
export const LOG_OVERHEAD = 12;
/** The header size in bytes, which is also the minimum batch size. */
export const RECORD_BATCH_OVERHEAD = 61;

export const BATCH_BASE_OFFSET_AT = 0;
export const BATCH_LENGTH_AT = 8;
export const BATCH_LEADER_EPOCH_AT = 12;
export const BATCH_MAGIC_AT = 16;
export const BATCH_CRC_AT = 17;
export const BATCH_ATTRIBUTES_AT = 21;
export const BATCH_LAST_OFFSET_DELTA_AT = 23;
export const BATCH_BASE_TIMESTAMP_AT = 27;
export const BATCH_MAX_TIMESTAMP_AT = 35;
export const BATCH_PRODUCER_ID_AT = 43;
const BATCH_PRODUCER_EPOCH_AT = 51;
const BATCH_BASE_SEQUENCE_AT = 53;
export const BATCH_RECORD_COUNT_AT = 57;

export const BATCH_MAGIC = 2;

export const NO_TIMESTAMP = -1;
export const NO_PRODUCER_ID = -1;
/** The producer id that all schema registry processes share. It is "schema" in ASCII, and never allocated. */
export const SCHEMA_REGISTRY_PRODUCER_ID = 0x73_63_68_65_6d_61;
export const NO_PRODUCER_EPOCH = -1;
export const NO_SEQUENCE = -1;
export const NO_LEADER_EPOCH = -1;

export const CODEC_MASK = 0x07;
export const LOG_APPEND_TIME_FLAG = 0x08;
export const TRANSACTIONAL_FLAG = 0x10;
export const CONTROL_FLAG = 0x20;
export const DELETE_HORIZON_FLAG = 0x40;

/** Whether the producer or the broker sets the timestamps. */
export type TimestampType = 'CreateTime' | 'LogAppendTime';

const TWO_TO_32 = 2 ** 32;

function int16(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) >> 16) | bytes[at + 1]!;
}

function int32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
}

/** Reads an int64. The result is exact for safe integers, and rounded otherwise. */
function int64(bytes: Uint8Array, at: number): number {
  return int32(bytes, at) * TWO_TO_32 + (int32(bytes, at + 4) >>> 0);
}

function setInt16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 8;
  bytes[at + 1] = value;
}

function setInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

function setInt64(bytes: Uint8Array, at: number, value: number): void {
  if (!Number.isSafeInteger(value))
    throw new RangeError(`int64 field of a batch header: ${value} is not a safe integer`);
  setInt32(bytes, at, Math.floor(value / TWO_TO_32));
  setInt32(bytes, at + 4, value >>> 0);
}

export function batchBaseOffset(bytes: Uint8Array, at: number): number {
  return int64(bytes, at + BATCH_BASE_OFFSET_AT);
}

/**
 * Returns the total batch size according to its length field. Does not check it against the available bytes.
 */
export function batchSizeInBytes(bytes: Uint8Array, at: number): number {
  return LOG_OVERHEAD + int32(bytes, at + BATCH_LENGTH_AT);
}

/** Returns the partition leader epoch, or -1 if it is not set, as in a batch from a producer. */
export function batchLeaderEpoch(bytes: Uint8Array, at: number): number {
  return int32(bytes, at + BATCH_LEADER_EPOCH_AT);
}

export function batchMagic(bytes: Uint8Array, at: number): number {
  return (bytes[at + BATCH_MAGIC_AT]! << 24) >> 24;
}

/** Returns the stored checksum as an unsigned integer. */
export function batchCrc(bytes: Uint8Array, at: number): number {
  return int32(bytes, at + BATCH_CRC_AT) >>> 0;
}

/** Computes the checksum from the content of the batch. */
export function batchComputedCrc(bytes: Uint8Array, at: number): number {
  return crc32c(bytes, at + BATCH_ATTRIBUTES_AT, at + batchSizeInBytes(bytes, at));
}

export function batchAttributes(bytes: Uint8Array, at: number): number {
  return int16(bytes, at + BATCH_ATTRIBUTES_AT);
}

/** Returns the codec ID: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd. IDs 5 to 7 are unassigned. */
export function batchCodecId(bytes: Uint8Array, at: number): number {
  return bytes[at + BATCH_ATTRIBUTES_AT + 1]! & CODEC_MASK;
}

export function batchTimestampType(bytes: Uint8Array, at: number): TimestampType {
  return (bytes[at + BATCH_ATTRIBUTES_AT + 1]! & LOG_APPEND_TIME_FLAG) === 0 ? 'CreateTime' : 'LogAppendTime';
}

export function batchIsTransactional(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + BATCH_ATTRIBUTES_AT + 1]! & TRANSACTIONAL_FLAG) !== 0;
}

/** Whether this is a control batch, which holds a transaction marker instead of application records. */
export function batchIsControl(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + BATCH_ATTRIBUTES_AT + 1]! & CONTROL_FLAG) !== 0;
}

/** Whether the base timestamp is a delete horizon (KIP-534). */
export function batchHasDeleteHorizon(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + BATCH_ATTRIBUTES_AT + 1]! & DELETE_HORIZON_FLAG) !== 0;
}

/**
 * Returns the delete horizon, or undefined if the batch has none. The delete horizon is the time in ms after
 * which compaction is allowed to drop the tombstones and transaction markers of this batch.
 */
export function batchDeleteHorizon(bytes: Uint8Array, at: number): number | undefined {
  return batchHasDeleteHorizon(bytes, at) ? batchBaseTimestamp(bytes, at) : undefined;
}

export function batchLastOffsetDelta(bytes: Uint8Array, at: number): number {
  return int32(bytes, at + BATCH_LAST_OFFSET_DELTA_AT);
}

export function batchLastOffset(bytes: Uint8Array, at: number): number {
  return batchBaseOffset(bytes, at) + batchLastOffsetDelta(bytes, at);
}

/** Returns the offset after the last record of the batch. */
export function batchNextOffset(bytes: Uint8Array, at: number): number {
  return batchLastOffset(bytes, at) + 1;
}

export function batchBaseTimestamp(bytes: Uint8Array, at: number): number {
  return int64(bytes, at + BATCH_BASE_TIMESTAMP_AT);
}

export function batchMaxTimestamp(bytes: Uint8Array, at: number): number {
  return int64(bytes, at + BATCH_MAX_TIMESTAMP_AT);
}

export function batchProducerId(bytes: Uint8Array, at: number): number {
  return int64(bytes, at + BATCH_PRODUCER_ID_AT);
}

export function batchProducerEpoch(bytes: Uint8Array, at: number): number {
  return int16(bytes, at + BATCH_PRODUCER_EPOCH_AT);
}

export function batchBaseSequence(bytes: Uint8Array, at: number): number {
  return int32(bytes, at + BATCH_BASE_SEQUENCE_AT);
}

/** Returns the sequence number of the last record, or -1 if the batch has no sequence. */
export function batchLastSequence(bytes: Uint8Array, at: number): number {
  const base = batchBaseSequence(bytes, at);
  return base === NO_SEQUENCE ? NO_SEQUENCE : addToSequence(base, batchLastOffsetDelta(bytes, at));
}

export function batchRecordCount(bytes: Uint8Array, at: number): number {
  return int32(bytes, at + BATCH_RECORD_COUNT_AT);
}

/** Adds to a sequence number, wrapping from 2^31-1 to 0. */
export function addToSequence(sequence: number, increment: number): number {
  return (sequence + increment) % 2 ** 31;
}

/** Sets the base offset. The CRC does not cover this field. */
export function setBatchBaseOffset(bytes: Uint8Array, at: number, offset: number): void {
  setInt64(bytes, at + BATCH_BASE_OFFSET_AT, offset);
}

/** Sets the leader epoch. The CRC does not cover this field. */
export function setBatchLeaderEpoch(bytes: Uint8Array, at: number, epoch: number): void {
  setInt32(bytes, at + BATCH_LEADER_EPOCH_AT, epoch);
}

/** Sets the timestamp type and max timestamp. If either changes, recomputes the CRC over the entire batch. */
export function setBatchMaxTimestamp(
  bytes: Uint8Array,
  at: number,
  type: TimestampType,
  timestamp: number,
): void {
  if (batchTimestampType(bytes, at) === type && batchMaxTimestamp(bytes, at) === timestamp) return;
  const attributes = batchAttributes(bytes, at) & ~LOG_APPEND_TIME_FLAG;
  const flag = type === 'LogAppendTime' ? LOG_APPEND_TIME_FLAG : 0;
  setInt16(bytes, at + BATCH_ATTRIBUTES_AT, attributes | flag);
  setInt64(bytes, at + BATCH_MAX_TIMESTAMP_AT, timestamp);
  setInt32(bytes, at + BATCH_CRC_AT, batchComputedCrc(bytes, at));
}

/** All fields of a header, for `writeBatchHeader`. */
export interface BatchHeader {
  readonly baseOffset: number;
  /** The total size of the header and the (compressed) records. */
  readonly sizeInBytes: number;
  readonly leaderEpoch: number;
  readonly attributes: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestamp: number;
  readonly maxTimestamp: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly recordCount: number;
}

/**
 * Writes the header and CRC of a batch whose records are already in place.
 *
 * @throws RangeError if an int64 is not a safe integer or the batch does not fit into `bytes`
 */
export function writeBatchHeader(bytes: Uint8Array, at: number, header: BatchHeader): void {
  if (at + header.sizeInBytes > bytes.length) throw new RangeError('the batch does not fit into the buffer');
  setInt64(bytes, at + BATCH_BASE_OFFSET_AT, header.baseOffset);
  setInt32(bytes, at + BATCH_LENGTH_AT, header.sizeInBytes - LOG_OVERHEAD);
  setInt32(bytes, at + BATCH_LEADER_EPOCH_AT, header.leaderEpoch);
  bytes[at + BATCH_MAGIC_AT] = BATCH_MAGIC;
  setInt16(bytes, at + BATCH_ATTRIBUTES_AT, header.attributes);
  setInt32(bytes, at + BATCH_LAST_OFFSET_DELTA_AT, header.lastOffsetDelta);
  setInt64(bytes, at + BATCH_BASE_TIMESTAMP_AT, header.baseTimestamp);
  setInt64(bytes, at + BATCH_MAX_TIMESTAMP_AT, header.maxTimestamp);
  setInt64(bytes, at + BATCH_PRODUCER_ID_AT, header.producerId);
  setInt16(bytes, at + BATCH_PRODUCER_EPOCH_AT, header.producerEpoch);
  setInt32(bytes, at + BATCH_BASE_SEQUENCE_AT, header.baseSequence);
  setInt32(bytes, at + BATCH_RECORD_COUNT_AT, header.recordCount);
  setInt32(bytes, at + BATCH_CRC_AT, batchComputedCrc(bytes, at));
}

/** Whether the int64 at `at` is a safe integer. */
export function isSafeInt64(bytes: Uint8Array, at: number): boolean {
  return Number.isSafeInteger(int64(bytes, at));
}
