// Scans the batches of a segment file.
import {
  batchBaseOffset,
  batchLastOffset,
  BatchVerifier,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';

import { LogError } from '../../partition-log.ts';
import { plausibleBatchSize } from '../../batches.ts';
import type { PooledFile } from './file-pool.ts';

/** The view of a segment that a scan needs. */
export interface ScannedSegment {
  readonly baseOffset: number;
  readonly log: PooledFile;
  readonly written: { readonly size: number };
  /**
   * Returns true if `offset` is a valid base offset for a batch, given that `expected` is the offset after
   * the previous batch.
   */
  isValidBaseOffset(expected: number | undefined, offset: number): boolean;
}

/** The start of a batch in a segment. */
export interface ScanPosition {
  readonly position: number;
  /**
   * The batch's last offset according to the index, used to detect a corrupt index. Undefined if this
   * position did not come from the index.
   */
  readonly lastOffset: number | undefined;
  /** The batch's expected base offset, if known. */
  readonly baseOffset: number | undefined;
}

export interface ScanOptions {
  readonly from: ScanPosition;
  /** If true, each batch is read in full and its CRC is verified. Otherwise only headers are read. */
  readonly verify: boolean;
  /**
   * Receives each batch in order. `bytes` is reused after the call. Return false to stop. A returned promise
   * is awaited.
   */
  readonly onBatch: (
    bytes: Uint8Array,
    at: number,
    position: number,
    size: number,
  ) => boolean | void | Promise<boolean | void>;
}

const BLOCK_BYTES = 256 * 1024;

/**
 * Scans to the end of the written data.
 * @throws LogError `CORRUPT`, with the position of the invalid batch
 */
export async function scanSegment(segment: ScannedSegment, options: ScanOptions): Promise<void> {
  const file = segment.log;
  const end = segment.written.size;
  let { position, baseOffset, lastOffset } = options.from;
  let block = new Uint8Array(Math.min(BLOCK_BYTES, Math.max(RECORD_BATCH_OVERHEAD, end - position)));
  let blockStart = 0;
  let blockEnd = 0;
  let verifier = new BatchVerifier(block.subarray(0, 0));
  const fill = async (bytes: number): Promise<void> => {
    if (bytes > block.length) block = new Uint8Array(bytes);
    blockStart = position;
    const bytesRead = await file.read(block.subarray(0, Math.min(block.length, end - position)), position);
    blockEnd = position + bytesRead;
    verifier = new BatchVerifier(block.subarray(0, bytesRead));
    if (bytesRead < bytes) throw corruptFileError(file, position, 'the file ends in the middle of a batch');
  };
  while (position < end) {
    if (position + RECORD_BATCH_OVERHEAD > blockEnd) await fill(RECORD_BATCH_OVERHEAD);
    const size = plausibleBatchSize(block, position - blockStart, baseOffset ?? segment.baseOffset);
    if (
      size === undefined ||
      position + size > end ||
      !segment.isValidBaseOffset(baseOffset, batchBaseOffset(block, position - blockStart))
    ) {
      throw corruptFileError(file, position, 'invalid batch header');
    }
    if (options.verify) {
      if (position + size > blockEnd) await fill(size);
      if (!verifier.hasValidCrc(position - blockStart))
        throw corruptFileError(file, position, 'batch checksum mismatch');
    }
    const last = batchLastOffset(block, position - blockStart);
    if (lastOffset !== undefined && last !== lastOffset)
      throw corruptFileError(file, position, 'the batch does not match the index');
    lastOffset = undefined;
    baseOffset = last + 1;
    const result = options.onBatch(block, position - blockStart, position, size);
    if ((result instanceof Promise ? await result : result) === false) return;
    position += size;
  }
}

export function corruptFileError(file: PooledFile, position: number, reason: string): LogError {
  return new LogError('CORRUPT', `${file.path} is corrupt at byte ${position}: ${reason}.`);
}
