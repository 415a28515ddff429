// Scans a file of record batches and fully validates each batch. Used to read logs that another program
// wrote.
//   [batch][batch][batch]...garbage
//                        ^ the scan stops here and reports why
//
// Invariants:
// - Invalid file content is reported in the result and never causes an exception.
// - Memory use is limited to one read block (`BLOCK_BYTES`) or the largest batch in the file, whichever is
//   larger.
import { crc32 } from 'node:zlib';
import {
  batchBaseOffset,
  type BatchFailure,
  batchSizeInBytes,
  BatchVerifier,
  checkBatchHeader,
  checkStoredBatch,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import type { DiskFile } from '@moldau/runtime';

const BLOCK_BYTES = 1024 * 1024;
/** No broker accepts a batch this large, so a larger length field indicates corruption. */
const MAX_BATCH_BYTES = 512 * 1024 * 1024;

/**
 * Receives one valid batch, which starts at index `at` of `bytes` and at `position` in the file. `bytes` is
 * reused after the call. Return false to stop after this batch.
 */
export type BatchVisitor = (
  bytes: Uint8Array,
  at: number,
  position: number,
  size: number,
) => boolean | void | Promise<boolean | void>;

export interface ScanResult {
  /** The file position after the last valid batch. */
  readonly position: number;
  /**
   * Why the bytes at `position` are invalid. Undefined if the scan reached the end or the visitor stopped it.
   */
  readonly problem: BatchFailure | undefined;
}

/**
 * Visits the batches in the byte range [from, to). Errors from the visitor propagate.
 * @throws DiskError
 */
export async function scanBatches(
  file: DiskFile,
  visit: BatchVisitor,
  from = 0,
  to: number = Infinity,
): Promise<ScanResult> {
  const end = Math.min(to, await file.size());
  let block = new Uint8Array(Math.max(RECORD_BATCH_OVERHEAD, Math.min(BLOCK_BYTES, end - from)));
  let blockStart = from;
  let blockEnd = from;
  let position = from;
  let verifier = new BatchVerifier(block.subarray(0, 0));
  while (position < end) {
    const isBuffered = (bytes: number): boolean => position + bytes <= blockEnd;
    const fill = async (bytes: number): Promise<void> => {
      if (bytes > block.length) block = new Uint8Array(bytes);
      blockStart = position;
      blockEnd = position;
      while (blockEnd < Math.min(end, position + block.length)) {
        const target = block.subarray(blockEnd - position, Math.min(block.length, end - position));
        const bytesRead = await file.read(target, blockEnd);
        if (bytesRead === 0) break;
        blockEnd += bytesRead;
      }
      verifier = new BatchVerifier(block.subarray(0, blockEnd - blockStart));
    };
    if (!isBuffered(RECORD_BATCH_OVERHEAD)) await fill(RECORD_BATCH_OVERHEAD);
    if (isBuffered(RECORD_BATCH_OVERHEAD)) {
      const size = batchSizeInBytes(block, position - blockStart);
      if (size > MAX_BATCH_BYTES) return { position, problem: 'length-out-of-bounds' };
      if (size > 0 && position + size <= end && !isBuffered(size)) await fill(size);
    }
    const at = position - blockStart;
    const problem = checkStoredBatch(verifier, at);
    if (problem === 'old-magic' && !isLegacyMessage(block.subarray(at, blockEnd - blockStart))) {
      return { position, problem: 'length-out-of-bounds' };
    }
    if (problem !== undefined) return { position, problem };
    const size = batchSizeInBytes(block, at);
    position += size;
    if ((await visit(block, at, position - size, size)) === false) break;
  }
  return { position, problem: undefined };
}

const LEGACY_CRC_OFFSET = 12;
const LEGACY_MAGIC_OFFSET = 16;

/**
 * Returns true if `bytes` starts with a v0 or v1 message. Only the checksum distinguishes such a message from
 * the zeros left by a power failure.
 */
function isLegacyMessage(bytes: Uint8Array): boolean {
  const size = batchSizeInBytes(bytes, 0);
  if (size <= LEGACY_MAGIC_OFFSET || size > bytes.length) return false;
  const stored = new DataView(bytes.buffer, bytes.byteOffset + LEGACY_CRC_OFFSET).getUint32(0);
  return stored === crc32(bytes.subarray(LEGACY_MAGIC_OFFSET, size));
}

/** Returns a human-readable description of the failure. */
export function describeBatchFailure(failure: BatchFailure): string {
  return FAILURE_DESCRIPTIONS[failure] ?? `invalid batch (${failure})`;
}

const FAILURE_DESCRIPTIONS: Partial<Record<BatchFailure, string>> = {
  'too-short': 'the file ends in the middle of a batch',
  'old-magic': 'the batch uses message format v0 or v1',
  'crc-mismatch': 'batch checksum mismatch',
  'length-out-of-bounds': 'invalid batch length',
  'unknown-magic': 'unknown batch format',
};

/** How far `findNextValidBatch` searches, in bytes. */
const RESYNC_BYTES = 64 * 1024 * 1024;
const RESYNC_BLOCK_BYTES = 1024 * 1024;

/**
 * Finds where a scan can resume after a corrupt region. Returns the position of the first valid batch at or
 * after `from` whose base offset is at least `minOffset`. Returns undefined if there is none within
 * `RESYNC_BYTES`.
 */
export async function findNextValidBatch(
  file: DiskFile,
  from: number,
  fileSize: number,
  minOffset: number,
): Promise<number | undefined> {
  const end = Math.min(fileSize, from + RESYNC_BYTES);
  const block = new Uint8Array(RESYNC_BLOCK_BYTES);
  for (let blockStart = from; blockStart < end; blockStart += RESYNC_BLOCK_BYTES - RECORD_BATCH_OVERHEAD) {
    const bytesRead = await file.read(block, blockStart);
    for (let at = 0; at + RECORD_BATCH_OVERHEAD <= bytesRead; at++) {
      if (
        checkBatchHeader(block, at, Infinity, 'log') === undefined ||
        mayExtendPastBlock(block, at, blockStart, fileSize)
      ) {
        if (batchBaseOffset(block, at) < minOffset) continue;
        const first = await scanBatches(file, () => false, blockStart + at, fileSize);
        if (first.position > blockStart + at) return blockStart + at;
      }
    }
    if (bytesRead < RESYNC_BLOCK_BYTES) return undefined;
  }
  return undefined;
}

/** Returns true if the header describes a plausible batch that extends past the end of the block. */
function mayExtendPastBlock(block: Uint8Array, at: number, blockStart: number, fileSize: number): boolean {
  const length = 12 + new DataView(block.buffer, block.byteOffset + at).getInt32(8);
  return (
    block[at + 16] === 2 &&
    length >= RECORD_BATCH_OVERHEAD &&
    at + length > block.length &&
    blockStart + at + length <= fileSize
  );
}
