// The buffer of an open batch. Records are written in wire format after the space for the header, so an
// uncompressed batch is sent without copying and nothing is allocated per record.
//
// Invariants: a record is written completely or not at all, and never past the limit.

import { RECORD_BATCH_OVERHEAD, type RecordHeader } from '@moldau/protocol/records/index.ts';
import { fieldSize, headersSize, writeField, writeHeaders } from '@moldau/protocol/records/record-fields.ts';
import { varintSize, varlongSize, writeVarint, writeVarlong } from '@moldau/protocol/records/varint.ts';

/** Upper bound of a record's varint overhead. */
const RECORD_OVERHEAD_BOUND = 5 + 1 + 10 + 5 + 5 + 5 + 5;

/** Returns an upper bound of a record's encoded size. */
export function maxRecordSize(
  key: Uint8Array | null,
  value: Uint8Array | null,
  headers: readonly RecordHeader[] | undefined,
): number {
  return (
    RECORD_OVERHEAD_BOUND +
    (key === null ? 0 : key.length) +
    (value === null ? 0 : value.length) +
    (headers === undefined ? 0 : headersSize(headers))
  );
}

export class RecordBatchBuffer {
  bytes: Uint8Array;
  /** The position that records must not exceed. */
  limit: number;
  end = RECORD_BATCH_OVERHEAD;
  count = 0;
  baseTimestamp = -1;
  maxTimestamp = -1;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.limit = bytes.length;
  }

  /**
   * Appends a record. Returns false, writing nothing, if it does not fit. The timestamp and its delta from
   * the first record must be safe integers.
   */
  append(
    timestamp: number,
    key: Uint8Array | null,
    value: Uint8Array | null,
    headers: readonly RecordHeader[] | undefined,
  ): boolean {
    const count = this.count;
    const timestampDelta = count === 0 ? 0 : timestamp - this.baseTimestamp;
    const bodySize =
      1 +
      varlongSize(timestampDelta) +
      varintSize(count) +
      fieldSize(key) +
      fieldSize(value) +
      (headers === undefined ? 1 : headersSize(headers));
    const { bytes } = this;
    if (this.end + varintSize(bodySize) + bodySize > this.limit) return false;
    let at = writeVarint(bytes, this.end, bodySize);
    bytes[at++] = 0;
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, count);
    at = writeField(bytes, at, key);
    at = writeField(bytes, at, value);
    if (headers === undefined) bytes[at++] = 0;
    else at = writeHeaders(bytes, at, headers);
    this.end = at;
    if (count === 0) {
      this.baseTimestamp = timestamp;
      this.maxTimestamp = timestamp;
    } else if (timestamp > this.maxTimestamp) this.maxTimestamp = timestamp;
    this.count = count + 1;
    return true;
  }

  /** Copies the batch to a larger buffer and returns the old one. */
  moveTo(larger: Uint8Array, limit: number): Uint8Array {
    const previous = this.bytes;
    larger.set(previous.subarray(0, this.end));
    this.bytes = larger;
    this.limit = Math.min(larger.length, limit);
    return previous;
  }
}
