// A segment's index of aborted transactions, in Kafka's `.txnindex` format. It has one entry per abort
// marker. A segment without abort markers has no file.
//
//   int16  version = 0
//   int64  producer ID
//   int64  first offset of the transaction
//   int64  last offset (the marker)
//   int64  last stable offset immediately after the marker
//
// Kafka's format has no checksum, so the `.txncrc` file holds a uint32 CRC-32C for each entry.
//
// The files' size is unbounded, so they are read and written in blocks, and never cached.
//
// Invariants:
// - Last offsets increase.
// - An invalid entry is reported, never skipped. Skipping it would make aborted records appear committed.
// - A checksum without an entry, or an entry without a checksum, makes the index invalid.
import { crc32c } from '@moldau/protocol/records';
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import type { Segment } from './segment.ts';

export const ABORTED_ENTRY_BYTES = 34;
const CHECKSUM_BYTES = 4;
const VERSION = 0;

export function encodeAborted(entries: readonly AbortedTransaction[]): Uint8Array {
  const bytes = Buffer.alloc(entries.length * ABORTED_ENTRY_BYTES);
  let at = 0;
  for (const entry of entries) {
    at = bytes.writeInt16BE(VERSION, at);
    at = bytes.writeBigInt64BE(BigInt(entry.producerId), at);
    at = bytes.writeBigInt64BE(BigInt(entry.firstOffset), at);
    at = bytes.writeBigInt64BE(BigInt(entry.lastOffset), at);
    at = bytes.writeBigInt64BE(BigInt(entry.lastStableOffset), at);
  }
  return bytes;
}

/** Returns the content of the `.txncrc` file for encoded entries. */
export function encodeAbortedChecksums(entries: Uint8Array): Uint8Array {
  const count = entries.length / ABORTED_ENTRY_BYTES;
  const bytes = Buffer.alloc(count * CHECKSUM_BYTES);
  for (let i = 0; i < count; i++) bytes.writeUInt32BE(checksumAt(entries, i), i * CHECKSUM_BYTES);
  return bytes;
}

function checksumAt(entries: Uint8Array, index: number): number {
  return crc32c(entries, index * ABORTED_ENTRY_BYTES, (index + 1) * ABORTED_ENTRY_BYTES);
}

/** Decodes the entry at `at`. Returns undefined if it is invalid or its marker is before `fromOffset`. */
export function decodeAborted(
  bytes: Uint8Array,
  at: number,
  fromOffset: number,
): AbortedTransaction | undefined {
  if (at + ABORTED_ENTRY_BYTES > bytes.length) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, ABORTED_ENTRY_BYTES);
  if (view.getInt16(0) !== VERSION) return undefined;
  const entry = {
    producerId: Number(view.getBigInt64(2)),
    firstOffset: Number(view.getBigInt64(10)),
    lastOffset: Number(view.getBigInt64(18)),
    lastStableOffset: Number(view.getBigInt64(26)),
  };
  const { producerId, firstOffset, lastOffset, lastStableOffset } = entry;
  const plausible =
    producerId >= 0 &&
    firstOffset >= 0 &&
    firstOffset < lastOffset &&
    lastOffset >= fromOffset &&
    Number.isSafeInteger(lastOffset) &&
    lastStableOffset >= 0 &&
    lastStableOffset <= lastOffset + 1;
  return plausible ? entry : undefined;
}

/** Entries per read (17 kB). */
const BLOCK_ENTRIES = 512;

export interface IndexScanResult {
  /** The number of entries before the point where the scan stopped. */
  readonly count: number;
  /** False if the scan stopped at invalid bytes. */
  readonly valid: boolean;
}

/** Visits the entries whose markers are at or after `fromOffset`, until `visit` returns false. */
export async function walkAborted(
  segment: Segment,
  fromOffset: number,
  visit: (entry: AbortedTransaction) => boolean | void,
): Promise<IndexScanResult> {
  const file = segment.txnIndex;
  const size = await file.size();
  const total = Math.floor(size / ABORTED_ENTRY_BYTES);
  let index = await findStartBlock(segment, fromOffset, total);
  let previous = segment.baseOffset - 1;
  const block = new Uint8Array(Math.min(BLOCK_ENTRIES, total) * ABORTED_ENTRY_BYTES);
  while (index < total) {
    const count = Math.min(BLOCK_ENTRIES, total - index);
    const bytes = block.subarray(0, count * ABORTED_ENTRY_BYTES);
    if ((await file.read(bytes, index * ABORTED_ENTRY_BYTES)) < bytes.length)
      return { count: index, valid: false };
    const checksums = Buffer.alloc(count * CHECKSUM_BYTES);
    if (segment.hasTxnChecksums) await segment.txnChecksums.read(checksums, index * CHECKSUM_BYTES);
    for (let i = 0; i < count; i += 1, index += 1) {
      const entry = decodeAborted(bytes, i * ABORTED_ENTRY_BYTES, previous + 1);
      const checksum = checksums.readUInt32BE(i * CHECKSUM_BYTES);
      if (entry === undefined || checksum !== checksumAt(bytes, i)) return { count: index, valid: false };
      previous = entry.lastOffset;
      if (entry.lastOffset >= fromOffset && visit(entry) === false) return { count: index, valid: true };
    }
  }
  const isTruncated = segment.hasTxnChecksums && (await segment.txnChecksums.size()) > total * CHECKSUM_BYTES;
  return { count: total, valid: size === total * ABORTED_ENTRY_BYTES && !isTruncated };
}

/** Returns the number of complete entries in the file. */
export async function countAborted(segment: Segment): Promise<number> {
  return Math.floor((await segment.txnIndex.size()) / ABORTED_ENTRY_BYTES);
}

/**
 * Finds the last block that starts before `fromOffset` by binary search. Returns the index of its first
 * entry.
 */
async function findStartBlock(segment: Segment, fromOffset: number, total: number): Promise<number> {
  let low = 0;
  let high = Math.ceil(total / BLOCK_ENTRIES);
  const bytes = new Uint8Array(ABORTED_ENTRY_BYTES);
  while (low + 1 < high) {
    const middle = (low + high) >>> 1;
    await segment.txnIndex.read(bytes, middle * BLOCK_ENTRIES * ABORTED_ENTRY_BYTES);
    const entry = decodeAborted(bytes, 0, segment.baseOffset);
    if (entry !== undefined && entry.lastOffset < fromOffset) low = middle;
    else high = middle;
  }
  return low * BLOCK_ENTRIES;
}

/** Replaces all but the first `count` entries with `entries`, and fsyncs. Creates missing files. */
export async function writeAborted(
  segment: Segment,
  count: number,
  entries: readonly AbortedTransaction[],
): Promise<void> {
  const { txnIndex, txnChecksums } = segment;
  const bytes = encodeAborted(entries);
  // The checksums are written first and truncated last, so that they expose an incomplete index.
  if (!segment.hasTxnChecksums) await txnChecksums.create();
  segment.hasTxnChecksums = true;
  if (entries.length > 0) await txnChecksums.write([encodeAbortedChecksums(bytes)], count * CHECKSUM_BYTES);
  if (segment.hasTxnIndex !== true) await txnIndex.create();
  // Truncate last. An empty file is valid, so a rebuild that failed in between would lose the entries.
  if (entries.length > 0) await txnIndex.write([bytes], count * ABORTED_ENTRY_BYTES);
  await txnIndex.truncate((count + entries.length) * ABORTED_ENTRY_BYTES);
  await txnIndex.sync();
  await txnChecksums.truncate((count + entries.length) * CHECKSUM_BYTES);
  await txnChecksums.sync();
  segment.hasTxnIndex = true;
}
