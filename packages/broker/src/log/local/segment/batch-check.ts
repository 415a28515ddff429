import {
  BATCH_MAGIC,
  batchBaseOffset,
  batchComputedCrc,
  batchCrc,
  batchLastOffset,
  batchLeaderEpoch,
  batchMagic,
  batchSizeInBytes,
} from '@moldau/protocol/records/batch-header.ts';

import type { FrameBatchEntry } from '../wal/wal-frame.ts';

/** Returns true if the batch at `at` is intact and matches the WAL frame's entry. */
export function matchesFrameEntry(bytes: Uint8Array, at: number, entry: FrameBatchEntry): boolean {
  return (
    at + entry.length <= bytes.length &&
    batchSizeInBytes(bytes, at) === entry.length &&
    batchMagic(bytes, at) === BATCH_MAGIC &&
    batchBaseOffset(bytes, at) === entry.baseOffset &&
    batchLastOffset(bytes, at) === entry.lastOffset &&
    batchLeaderEpoch(bytes, at) === entry.leaderEpoch &&
    batchCrc(bytes, at) === entry.crc &&
    batchComputedCrc(bytes, at) === entry.crc
  );
}
