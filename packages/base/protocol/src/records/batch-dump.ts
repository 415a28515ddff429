// Formats a batch as text, with one line for the header and one per record. Used to inspect logs and to
// compare implementations.
//
//   batch 5..6 size=93 epoch=0 crc=739585175 codec=none time=CreateTime transactional=false control=false ...
//   record 5 1700000000000 "6b6579" null 6b6f7066="76"
//
// A record line has the offset, timestamp, key, value and headers. Bytes are shown in hex. Long values are
// shown as their length and CRC-32C, for example `3600#1b2c3d4e`.

import { codecName } from '../compression/codec.ts';
import { crc32c } from '../crc32c.ts';
import {
  batchBaseOffset,
  batchBaseSequence,
  batchCodecId,
  batchCrc,
  batchDeleteHorizon,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLastSequence,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  batchTimestampType,
} from './batch-header.ts';
import { type ReadOptions, readRecords, type RecordView } from './record-reader.ts';

/**
 * The maximum size in bytes of a value that is shown in hex. A longer value is shown as its length and
 * checksum.
 */
const MAX_HEX_BYTES = 200;
const encoder = new TextEncoder();

/**
 * Returns the lines for the batch at `at`, which must have passed `checkBatch`.
 *
 * @throws RecordError or CompressionError
 */
export function dumpBatch(bytes: Uint8Array, at = 0, options: ReadOptions = {}): string[] {
  return [dumpHeader(bytes, at), ...Array.from(readRecords(bytes, at, options), dumpRecord)];
}

/** Formats one record. */
export function dumpRecord(record: RecordView): string {
  const parts = ['record', record.offset, record.timestamp, dumpBytes(record.key), dumpBytes(record.value)];
  for (const { key, value } of record.headers)
    parts.push(`${toHex(encoder.encode(key))}=${dumpBytes(value)}`);
  return parts.join(' ');
}

function dumpHeader(bytes: Uint8Array, at: number): string {
  const codec = batchCodecId(bytes, at);
  return [
    `batch ${batchBaseOffset(bytes, at)}..${batchLastOffset(bytes, at)}`,
    `size=${batchSizeInBytes(bytes, at)}`,
    `epoch=${batchLeaderEpoch(bytes, at)}`,
    `crc=${batchCrc(bytes, at)}`,
    `codec=${codecName(codec) ?? codec}`,
    `time=${batchTimestampType(bytes, at)}`,
    `transactional=${batchIsTransactional(bytes, at)}`,
    `control=${batchIsControl(bytes, at)}`,
    `horizon=${batchDeleteHorizon(bytes, at) ?? 'none'}`,
    `max=${batchMaxTimestamp(bytes, at)}`,
    `producer=${batchProducerId(bytes, at)}/${batchProducerEpoch(bytes, at)}`,
    `sequence=${batchBaseSequence(bytes, at)}..${batchLastSequence(bytes, at)}`,
    `count=${batchRecordCount(bytes, at)}`,
  ].join(' ');
}

function dumpBytes(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null';
  if (bytes.length > MAX_HEX_BYTES) return `${bytes.length}#${crc32c(bytes).toString(16)}`;
  return `"${toHex(bytes)}"`;
}

function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
