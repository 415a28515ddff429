// Resynchronizes a scan after a corrupt region.
import type { DiskFile } from '@moldau/runtime';
import { RECORD_BATCH_OVERHEAD, batchBaseOffset } from '@moldau/protocol/records/batch-header.ts';
import { checkBatchHeader } from '@moldau/protocol/records/check-batch.ts';
import { scanBatches } from './batch-scan.ts';

/** How far to search for the next valid batch. */
const RESYNC_BYTES = 64 * 1024 * 1024;
const RESYNC_BLOCK_BYTES = 1024 * 1024;

/**
 * Returns the position of the first valid batch at or after `from`, or undefined if there is none within
 * `RESYNC_BYTES`.
 */
export async function findNextValidBatch(
  file: DiskFile,
  from: number,
  size: number,
  minOffset: number,
): Promise<number | undefined> {
  const end = Math.min(size, from + RESYNC_BYTES);
  const block = new Uint8Array(RESYNC_BLOCK_BYTES);
  for (let blockStart = from; blockStart < end; blockStart += RESYNC_BLOCK_BYTES - RECORD_BATCH_OVERHEAD) {
    const bytesRead = await file.read(block, blockStart);
    for (let at = 0; at + RECORD_BATCH_OVERHEAD <= bytesRead; at++) {
      if (
        checkBatchHeader(block, at, Infinity, 'log') === undefined ||
        mayExtendPastBlock(block, at, blockStart, size)
      ) {
        if (batchBaseOffset(block, at) < minOffset) continue;
        const first = await scanBatches(file, () => false, blockStart + at, size);
        if (first.position > blockStart + at) return blockStart + at;
      }
    }
    if (bytesRead < RESYNC_BLOCK_BYTES) return undefined;
  }
  return undefined;
}

/** Returns true if the header describes a plausible batch that extends past the end of the block. */
function mayExtendPastBlock(block: Uint8Array, at: number, blockStart: number, size: number): boolean {
  const length = 12 + new DataView(block.buffer, block.byteOffset + at).getInt32(8);
  return (
    block[at + 16] === 2 &&
    length >= RECORD_BATCH_OVERHEAD &&
    at + length > block.length &&
    blockStart + at + length <= size
  );
}
