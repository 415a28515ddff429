// The frame format of the write-ahead log (WAL). A frame holds one group commit, for all of its partitions.
// Frames identify a partition by a short WAL number. The first mention of a partition in a file includes a
// definition, which maps that number to the topic and partition index.
//
//    0  uint32   magic "MWF1"
//    4  uint32   CRC-32C of the header from byte 8 to its end
//    8  uint32   header length, including the sections
//   12  uint32   body length: the batch bytes, which directly follow the header
//   16  uint64   sequence: increases by one per frame, across all files
//   24  uint64   durable sequence: all frames up to it were durable when this frame was written
//   32  uint32   file epoch: changes when a file is reused, so that stale frames are recognized
//   36  uint32   number of sections
//   40  uint64   reserved, 0
//   48  sections, each:
//         uint8    kind: 1 batches, 2 start offset, 3 batches written directly to a segment
//         uint8    1 if the partition is defined here (its first mention in this file)
//         uint16   length of the topic name, or 0 if not defined here
//         uint32   the partition's WAL number, valid for one run of the process
//         defined: int32 partition, 16 bytes topic ID, topic name (UTF-8)
//         kind 1:  uint32 number of batches, then for each:
//                    uint64 base offset, int32 last offset delta, uint32 length, int32 leader epoch,
//                    uint32 CRC of the batch,
//                    uint8 flags (1: starts a new segment), 3 zero bytes
//         kind 2:  uint64 log start offset
//         kind 3:  uint64 segment base offset, uint64 position, then as kind 1, but with no bytes in the body
//   then  the body, then zeros up to the next multiple of 4,096
//
// The header's CRC covers the sections. Each batch's own CRC covers the batch from its attributes field to
// its end, and must match the CRC in the batch's section entry. The 21 bytes before the attributes field are
// compared with that entry field by field. Every byte is therefore protected without a second checksum pass.
//
// All numbers are big-endian. Frames start at multiples of 4,096, so writing a frame never touches another
// frame's disk sector, and a scan can resynchronize after a corrupt frame.
import assert from 'node:assert/strict';

import { batchCrc, crc32c, RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';

import type { AppendedBatch, PartitionId } from '../../partition-log.ts';

export const WAL_ALIGNMENT = 4096;
export const FRAME_FIXED_BYTES = 48;
const FRAME_MAGIC = 0x4d574631;
const SECTION_FIXED_BYTES = 8;
const DEFINITION_FIXED_BYTES = 20;
const BATCH_ENTRY_BYTES = 28;
const TWO_TO_32 = 2 ** 32;

/** The largest header that a scan accepts. A frame with a million small batches needs 28 MB. */
const MAX_HEADER_BYTES = 64 * 1024 * 1024;

const KIND_BATCHES = 1;
const KIND_START = 2;
const KIND_SEGMENT = 3;
const FLAG_DEFINED = 1;
const FLAG_BEGINS_SEGMENT = 1;

export interface WalPartition {
  readonly id: PartitionId;
  readonly walNumber: number;
  /**
   * The epoch of the last WAL file to which this partition's definition was written. FrameWriter updates it.
   */
  definedInEpoch: number;
}

export interface FrameBatchEntry {
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly length: number;
  readonly leaderEpoch: number;
  readonly crc: number;
  readonly beginsSegment: boolean;
}

export type FrameSection =
  | { readonly kind: 'batches'; readonly walNumber: number; readonly batches: readonly FrameBatchEntry[] }
  | { readonly kind: 'start'; readonly walNumber: number; readonly startOffset: number }
  | {
      readonly kind: 'segment';
      readonly walNumber: number;
      readonly segmentBase: number;
      readonly position: number;
      readonly batches: readonly FrameBatchEntry[];
    };

export interface FrameHeader {
  readonly headerBytes: number;
  readonly bodyBytes: number;
  readonly sequence: number;
  readonly durableSequence: number;
  readonly epoch: number;
  readonly definitions: ReadonlyMap<number, PartitionId>;
  readonly sections: readonly FrameSection[];
}

export function alignUp(bytes: number): number {
  return Math.ceil(bytes / WAL_ALIGNMENT) * WAL_ALIGNMENT;
}

/**
 * Returns an upper bound on the bytes that a section with the given number of batches adds to the frame
 * header.
 */
export function sectionBytesBound(id: PartitionId, batches: number): number {
  return (
    SECTION_FIXED_BYTES + DEFINITION_FIXED_BYTES + id.topic.length * 3 + 20 + batches * BATCH_ENTRY_BYTES
  );
}

const ZEROS = new Uint8Array(WAL_ALIGNMENT);

/**
 * Builds one frame at a time. The header buffer is reused, so a frame must be written before the next
 * `begin`.
 */
export class FrameWriter {
  #header = Buffer.allocUnsafeSlow(16 * 1024);
  #at = 0;
  #epoch = 0;
  #sections = 0;
  #bodyBytes = 0;
  #countAt = 0;
  #count = 0;
  #buffers: Uint8Array[] = [];

  begin(sequence: number, durableSequence: number, epoch: number): void {
    this.#epoch = epoch;
    this.#sections = 0;
    this.#bodyBytes = 0;
    this.#buffers = [this.#header];
    const header = this.#header;
    header.fill(0, 0, FRAME_FIXED_BYTES);
    header.writeUInt32BE(FRAME_MAGIC, 0);
    putUint64(header, 16, sequence);
    putUint64(header, 24, durableSequence);
    header.writeUInt32BE(epoch, 32);
    this.#at = FRAME_FIXED_BYTES;
  }

  addStartOffset(partition: WalPartition, offset: number): void {
    this.#section(KIND_START, partition);
    this.#at = putUint64(this.#header, this.#at, offset);
  }

  /** Starts a section of batches. Then call `batch` for each batch of the section. */
  beginBatchSection(partition: WalPartition): void {
    this.#section(KIND_BATCHES, partition);
    this.#beginBatches();
  }

  /**
   * Starts a section for batches that are written directly to a segment instead of the WAL. Call
   * `addBatchEntry` for each batch.
   */
  beginDirectWriteSection(partition: WalPartition, segmentBase: number, position: number): void {
    this.#section(KIND_SEGMENT, partition);
    this.#ensureCapacity(16);
    this.#at = putUint64(this.#header, this.#at, segmentBase);
    this.#at = putUint64(this.#header, this.#at, position);
    this.#beginBatches();
  }

  batch(batch: AppendedBatch, beginsSegment: boolean): void {
    this.addBatchEntry(batch, beginsSegment);
    this.#buffers.push(batch.bytes);
    this.#bodyBytes += batch.bytes.length;
  }

  /** Adds the batch's entry to the current section, without adding its bytes to the body. */
  addBatchEntry(batch: AppendedBatch, beginsSegment: boolean): void {
    this.#ensureCapacity(BATCH_ENTRY_BYTES);
    const header = this.#header;
    let at = putUint64(header, this.#at, batch.baseOffset);
    at = header.writeInt32BE(batch.lastOffset - batch.baseOffset, at);
    at = header.writeUInt32BE(batch.bytes.length, at);
    at = header.writeInt32BE(batch.leaderEpoch, at);
    at = header.writeUInt32BE(batchCrc(batch.bytes, 0), at);
    this.#at = header.writeUInt32BE(beginsSegment ? FLAG_BEGINS_SEGMENT * 0x1000000 : 0, at);
    this.#count += 1;
    header.writeUInt32BE(this.#count, this.#countAt);
  }

  /** Returns the padded frame. */
  finish(): { readonly buffers: readonly Uint8Array[]; readonly byteLength: number } {
    const header = this.#header;
    header.writeUInt32BE(this.#at, 8);
    header.writeUInt32BE(this.#bodyBytes, 12);
    header.writeUInt32BE(this.#sections, 36);
    header.writeUInt32BE(crc32c(header, 8, this.#at), 4);
    this.#buffers[0] = header.subarray(0, this.#at);
    const length = this.#at + this.#bodyBytes;
    const padded = alignUp(length);
    if (padded > length) {
      this.#buffers.push(ZEROS.subarray(0, padded - length));
    }
    const buffers = this.#buffers;
    this.#buffers = [];
    return { buffers, byteLength: padded };
  }

  #beginBatches(): void {
    this.#ensureCapacity(4);
    this.#countAt = this.#at;
    this.#count = 0;
    this.#at = this.#header.writeUInt32BE(0, this.#at);
  }

  #section(kind: number, partition: WalPartition): void {
    const defines = partition.definedInEpoch !== this.#epoch;
    this.#ensureCapacity(sectionBytesBound(partition.id, 0));
    const header = this.#header;
    const from = this.#at;
    header.writeUInt8(kind, from);
    header.writeUInt8(defines ? FLAG_DEFINED : 0, from + 1);
    header.writeUInt16BE(0, from + 2);
    header.writeUInt32BE(partition.walNumber, from + 4);
    this.#at = from + SECTION_FIXED_BYTES;
    if (defines) {
      header.writeInt32BE(partition.id.partition, this.#at);
      const idBytes = Buffer.from(partition.id.topicId, 'base64url');
      assert.equal(idBytes.length, 16, `topic id ${partition.id.topicId} is not 16 bytes`);
      idBytes.copy(header, this.#at + 4);
      const nameBytes = header.write(partition.id.topic, this.#at + DEFINITION_FIXED_BYTES, 'utf8');
      header.writeUInt16BE(nameBytes, from + 2);
      this.#at += DEFINITION_FIXED_BYTES + nameBytes;
      partition.definedInEpoch = this.#epoch;
    }
    this.#sections += 1;
  }

  #ensureCapacity(bytes: number): void {
    if (this.#at + bytes > this.#header.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(this.#header.length * 2, this.#at + bytes));
      this.#header.copy(larger, 0, 0, this.#at);
      this.#header = larger;
    }
  }
}

/** Parses the fixed 48-byte prefix of a header. Returns undefined if no frame can start here. */
export function peekFrame(
  bytes: Uint8Array,
): { headerBytes: number; bodyBytes: number; sequence: number; epoch: number } | undefined {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.length < FRAME_FIXED_BYTES || view.readUInt32BE(0) !== FRAME_MAGIC) {
    return undefined;
  }
  const headerBytes = view.readUInt32BE(8);
  if (headerBytes < FRAME_FIXED_BYTES || headerBytes > MAX_HEADER_BYTES) {
    return undefined;
  }
  return {
    headerBytes,
    bodyBytes: view.readUInt32BE(12),
    sequence: getUint64(view, 16),
    epoch: view.readUInt32BE(32),
  };
}

/** Decodes a complete header. Returns undefined if it is corrupt or malformed. */
export function decodeFrameHeader(bytes: Uint8Array): FrameHeader | undefined {
  const peeked = peekFrame(bytes);
  if (peeked === undefined || peeked.headerBytes > bytes.length) {
    return undefined;
  }
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, peeked.headerBytes);
  if (view.readUInt32BE(4) !== crc32c(view, 8, view.length)) {
    return undefined;
  }
  const reader = new SectionReader(view);
  const count = view.readUInt32BE(36);
  for (let i = 0; i < count; i++) {
    if (!reader.readSection()) {
      return undefined;
    }
  }
  if (reader.at !== view.length || reader.bodyBytes !== peeked.bodyBytes) {
    return undefined;
  }
  return {
    ...peeked,
    durableSequence: getUint64(view, 24),
    definitions: reader.definitions,
    sections: reader.sections,
  };
}

class SectionReader {
  readonly definitions = new Map<number, PartitionId>();
  readonly sections: FrameSection[] = [];
  at = FRAME_FIXED_BYTES;
  bodyBytes = 0;
  readonly #view: Buffer;
  /** The latest definition's topic, and the position of its bytes. */
  #topic = '';
  #topicId = '';
  #topicAt = 0;
  #topicEnd = 0;

  constructor(view: Buffer) {
    this.#view = view;
  }

  /** Reads one section. Returns false if it is truncated or invalid. */
  readSection(): boolean {
    const view = this.#view;
    if (!this.#has(SECTION_FIXED_BYTES)) return false;
    const kind = view.readUInt8(this.at);
    const defined = view.readUInt8(this.at + 1) === FLAG_DEFINED;
    const nameBytes = view.readUInt16BE(this.at + 2);
    const walNumber = view.readUInt32BE(this.at + 4);
    this.at += SECTION_FIXED_BYTES;
    if (defined) {
      if (!this.#has(DEFINITION_FIXED_BYTES + nameBytes)) return false;
      const partition = view.readInt32BE(this.at);
      this.#readTopic(this.at + 4, this.at + DEFINITION_FIXED_BYTES + nameBytes);
      this.definitions.set(walNumber, { topic: this.#topic, topicId: this.#topicId, partition });
      this.at += DEFINITION_FIXED_BYTES + nameBytes;
    }
    switch (kind) {
      case KIND_BATCHES: {
        const batches = this.#batches();
        if (batches === undefined) return false;
        for (const batch of batches) this.bodyBytes += batch.length;
        this.sections.push({ kind: 'batches', walNumber, batches });
        return true;
      }
      case KIND_START: {
        if (!this.#has(8)) return false;
        this.sections.push({ kind: 'start', walNumber, startOffset: getUint64(view, this.at) });
        this.at += 8;
        return true;
      }
      case KIND_SEGMENT: {
        if (!this.#has(16)) return false;
        const segmentBase = getUint64(view, this.at);
        const position = getUint64(view, this.at + 8);
        this.at += 16;
        const batches = this.#batches();
        if (batches === undefined) return false;
        this.sections.push({ kind: 'segment', walNumber, segmentBase, position, batches });
        return true;
      }
      default:
        return false;
    }
  }

  /** Consecutive partitions of a topic share its strings, which saves much of a large frame's time. */
  #readTopic(start: number, end: number): void {
    const view = this.#view;
    let isSame = end - start === this.#topicEnd - this.#topicAt;
    for (let i = 0; isSame && i < end - start; i++) isSame = view[start + i] === view[this.#topicAt + i];
    if (isSame) return;
    this.#topicAt = start;
    this.#topicEnd = end;
    this.#topicId = view.toString('base64url', start, start + 16);
    this.#topic = view.toString('utf8', start + 16, end);
  }

  #batches(): FrameBatchEntry[] | undefined {
    const view = this.#view;
    if (!this.#has(4)) return undefined;
    const count = view.readUInt32BE(this.at);
    this.at += 4;
    if (!this.#has(count * BATCH_ENTRY_BYTES)) return undefined;
    const batches = new Array<FrameBatchEntry>(count);
    for (let i = 0; i < count; i++) {
      const at = this.at;
      const baseOffset = getUint64(view, at);
      const length = view.readUInt32BE(at + 12);
      if (length < RECORD_BATCH_OVERHEAD) return undefined;
      batches[i] = {
        baseOffset,
        lastOffset: baseOffset + view.readInt32BE(at + 8),
        length,
        leaderEpoch: view.readInt32BE(at + 16),
        crc: view.readUInt32BE(at + 20),
        beginsSegment: view.readUInt8(at + 24) === FLAG_BEGINS_SEGMENT,
      };
      this.at += BATCH_ENTRY_BYTES;
    }
    return batches;
  }

  #has(bytes: number): boolean {
    return this.at + bytes <= this.#view.length;
  }
}

function putUint64(target: Buffer, at: number, value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, `${value} is not a valid uint64`);
  target.writeUInt32BE(Math.floor(value / TWO_TO_32), at);
  return target.writeUInt32BE(value % TWO_TO_32, at + 4);
}

function getUint64(view: Buffer, at: number): number {
  const high = view.readUInt32BE(at);
  // V8 stores the result of the multiplication as a heap object, even if it is small.
  return high === 0 ? view.readUInt32BE(at + 4) : high * TWO_TO_32 + view.readUInt32BE(at + 4);
}
