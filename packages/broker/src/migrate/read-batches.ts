// Reads a log's batches and epochs through the PartitionLog interface.
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
} from '@moldau/protocol/records/batch-header.ts';
import { batchEnd } from '@moldau/protocol/records/batch-positions.ts';
import type { EpochEntry } from '../log/leader-epochs.ts';
import type { AppendedBatch, PartitionLog } from '../log/partition-log.ts';

const READ_BYTES = 4 * 1024 * 1024;

/**
 * Yields the batches, starting with the batch that contains `from`.
 * @throws LogError `CORRUPT`, `IO` or `DAMAGED`
 */
export async function* readBatches(log: PartitionLog, from: number): AsyncGenerator<AppendedBatch> {
  let offset = Math.max(from, log.startOffset);
  const upToOffset = log.durableEndOffset;
  if (log.offlineError !== undefined) throw log.offlineError;
  while (offset < upToOffset) {
    const { buffers } = await log.read(offset, {
      maxBytes: READ_BYTES,
      atLeastOneBatch: true,
      upToOffset,
    });
    // Compaction removed the last offsets.
    if (buffers.length === 0) return;
    for (const buffer of buffers) {
      for (let at = 0; at < buffer.length;) {
        const end = batchEnd(buffer, at);
        const bytes = buffer.subarray(at, end);
        at = end;
        const lastOffset = batchLastOffset(bytes, 0);
        offset = lastOffset + 1;
        yield {
          bytes,
          baseOffset: batchBaseOffset(bytes, 0),
          lastOffset,
          leaderEpoch: batchLeaderEpoch(bytes, 0),
          maxTimestamp: batchMaxTimestamp(bytes, 0),
        };
      }
    }
  }
}

/**
 * Returns the log's epochs with their start offsets, oldest first. The first epoch starts at the log start
 * offset.
 */
export function listEpochs(log: PartitionLog): EpochEntry[] {
  const entries: EpochEntry[] = [];
  for (let epoch = log.latestEpoch; epoch !== undefined;) {
    // An epoch starts where the previous epoch ended.
    const previous = log.endOffsetForEpoch(epoch - 1);
    const startOffset = Math.max(previous?.endOffset ?? 0, log.startOffset);
    entries.unshift({ epoch, startOffset });
    epoch = startOffset > log.startOffset ? previous?.epoch : undefined;
  }
  return entries;
}
