// Encodes and decodes `<offset>.snapshot`, which holds a partition's producer state as of the offset in the
// file name (the base offset of a segment).
//   version      int16    1
//   crc          uint32   CRC-32C of everything that follows
//   count        int32
//   entries      46 bytes each: producer ID int64, epoch int16, last sequence int32, last offset int64,
//                offset delta int32, timestamp int64, coordinator epoch int32,
//                first offset of the open transaction int64
//   -- Kafka's format ends here, and its readers ignore the rest --
//   magic        "MWIN"
//   per entry, in the same order: count int8, then per batch:
//                first sequence int32, last sequence int32, base offset int64, last offset int64,
//                timestamp int64
// Kafka stores only each producer's last batch, so after a restart it rejects retries of earlier batches. The
// trailer, which starts at the magic, stores each producer's whole deduplication window (its last five
// batches). Files without a trailer are also accepted.
// Invariants: Kafka's tools can read the file, and a corrupt file is rejected as a whole.
import { addToSequence, crc32c } from '@moldau/protocol/records';
import { NO_CLIENT, type ProducerStateManager } from './producer-state-manager.ts';
import { type BatchMetadata, NUM_BATCHES_TO_RETAIN, type ProducerStateEntry } from './producer-validation.ts';

const VERSION = 1;
const CRC_OFFSET = 2;
const ENTRIES_OFFSET = 6;
const ENTRY_SIZE = 46;
const TRAILER_MAGIC = 0x4d57494e;
const WINDOW_BATCH_SIZE = 32;
const MAX_SEQUENCE = 0x7fff_ffff;

/** Returns the contents of the snapshot file, or undefined if there are no producers. */
export function encodeProducerSnapshot(state: ProducerStateManager): Uint8Array | undefined {
  if (state.size === 0) return undefined;
  let batchCount = 0;
  for (const [, entry] of state.entries()) batchCount += entry.batches.length;
  const bytes = Buffer.alloc(
    ENTRIES_OFFSET + 4 + state.size * (ENTRY_SIZE + 1) + 4 + batchCount * WINDOW_BATCH_SIZE,
  );
  bytes.writeInt16BE(VERSION, 0);
  let position = bytes.writeInt32BE(state.size, ENTRIES_OFFSET);
  for (const [producerId, entry] of state.entries())
    position = writeEntry(bytes, position, producerId, entry);
  position = bytes.writeUInt32BE(TRAILER_MAGIC, position);
  for (const [, entry] of state.entries()) position = writeWindow(bytes, position, entry);
  bytes.writeUInt32BE(crc32c(bytes, ENTRIES_OFFSET), CRC_OFFSET);
  return bytes;
}

function writeEntry(bytes: Buffer, start: number, producerId: number, entry: ProducerStateEntry): number {
  const last = entry.batches.at(-1);
  let position = writeInt64(bytes, producerId, start);
  position = bytes.writeInt16BE(entry.epoch, position);
  position = bytes.writeInt32BE(last?.lastSequence ?? -1, position);
  position = writeInt64(bytes, last?.lastOffset ?? -1, position);
  position = bytes.writeInt32BE(last === undefined ? 0 : last.lastOffset - last.baseOffset, position);
  position = writeInt64(bytes, entry.lastSeenMs, position);
  position = bytes.writeInt32BE(entry.coordinatorEpoch, position);
  return writeInt64(bytes, entry.transactionFirstOffset, position);
}

function writeWindow(bytes: Buffer, start: number, entry: ProducerStateEntry): number {
  let position = bytes.writeInt8(entry.batches.length, start);
  for (const batch of entry.batches) {
    position = bytes.writeInt32BE(batch.firstSequence, position);
    position = bytes.writeInt32BE(batch.lastSequence, position);
    position = writeInt64(bytes, batch.baseOffset, position);
    position = writeInt64(bytes, batch.lastOffset, position);
    position = writeInt64(bytes, batch.timestamp, position);
  }
  return position;
}

/** Returns the entries by producer ID, or undefined if the file is corrupt or has an unknown version. */
export function decodeProducerSnapshot(content: Uint8Array): Map<number, ProducerStateEntry> | undefined {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  if (bytes.length < ENTRIES_OFFSET + 4 || bytes.readInt16BE(0) !== VERSION) return undefined;
  if (bytes.readUInt32BE(CRC_OFFSET) !== crc32c(bytes, ENTRIES_OFFSET)) return undefined;
  const count = bytes.readInt32BE(ENTRIES_OFFSET);
  const entriesEnd = ENTRIES_OFFSET + 4 + count * ENTRY_SIZE;
  if (count < 0 || entriesEnd > bytes.length) return undefined;
  const windows = readWindows(bytes, entriesEnd, count);
  const entries = new Map<number, ProducerStateEntry>();
  for (let i = 0; i < count; i++) {
    const position = ENTRIES_OFFSET + 4 + i * ENTRY_SIZE;
    const lastSequence = bytes.readInt32BE(position + 10);
    const lastOffset = readInt64(bytes, position + 14);
    const delta = bytes.readInt32BE(position + 22);
    const timestamp = readInt64(bytes, position + 26);
    const last: BatchMetadata = {
      firstSequence: lastSequence >= delta ? lastSequence - delta : MAX_SEQUENCE - (delta - lastSequence - 1),
      lastSequence,
      baseOffset: lastOffset - delta,
      lastOffset,
      timestamp,
    };
    const fallback = lastSequence < 0 ? [] : [last];
    entries.set(readInt64(bytes, position), {
      epoch: bytes.readInt16BE(position + 8),
      batches: windows?.[i] ?? fallback,
      lastSeenMs: timestamp,
      lastTimestamp: timestamp,
      coordinatorEpoch: bytes.readInt32BE(position + 34),
      transactionFirstOffset: readInt64(bytes, position + 38),
      client: NO_CLIENT,
    });
  }
  return entries;
}

/**
 * Reads the trailer. Returns undefined if the trailer is missing or inconsistent. The caller then uses only
 * the Kafka-compatible part of the file.
 */
function readWindows(bytes: Buffer, start: number, count: number): BatchMetadata[][] | undefined {
  let position = start + 4;
  if (position > bytes.length || bytes.readUInt32BE(start) !== TRAILER_MAGIC) return undefined;
  const windows: BatchMetadata[][] = [];
  for (let i = 0; i < count; i++) {
    if (position >= bytes.length) return undefined;
    const size = bytes.readInt8(position);
    position += 1;
    if (size < 0 || size > NUM_BATCHES_TO_RETAIN || position + size * WINDOW_BATCH_SIZE > bytes.length)
      return undefined;
    const batches: BatchMetadata[] = [];
    for (let b = 0; b < size; b++, position += WINDOW_BATCH_SIZE) {
      const batch: BatchMetadata = {
        firstSequence: bytes.readInt32BE(position),
        lastSequence: bytes.readInt32BE(position + 4),
        baseOffset: readInt64(bytes, position + 8),
        lastOffset: readInt64(bytes, position + 16),
        timestamp: readInt64(bytes, position + 24),
      };
      if (addToSequence(batch.firstSequence, batch.lastOffset - batch.baseOffset) !== batch.lastSequence)
        return undefined;
      batches.push(batch);
    }
    windows.push(batches);
  }
  return windows;
}

function writeInt64(bytes: Buffer, value: number, position: number): number {
  bytes.writeInt32BE(Math.floor(value / 0x1_0000_0000), position);
  return bytes.writeUInt32BE(value >>> 0, position + 4);
}

function readInt64(bytes: Buffer, position: number): number {
  return bytes.readInt32BE(position) * 0x1_0000_0000 + bytes.readUInt32BE(position + 4);
}
