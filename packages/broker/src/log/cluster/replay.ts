// Rebuilds a partition's state on open: restores the latest snapshot and replays the batches after it.
import { batchBaseOffset, batchLeaderEpoch } from '@moldau/protocol/records/batch-header.ts';

import type { LeaderEpochCache } from '../leader-epochs.ts';
import { LogError, type LogObserver } from '../partition-log.ts';
import type { OpenedPartition } from './sequencer.ts';
import type { StoredBatches, StoredChunk } from './stored-batches.ts';

/**
 * Returns the number of bytes read.
 * @throws LogError `CORRUPT` or `IO`
 */
export async function replay(
  stored: StoredBatches,
  log: { readonly epochs: LeaderEpochCache },
  opened: OpenedPartition,
  observer: LogObserver,
): Promise<number> {
  const { logId, startOffset, nextOffset, snapshot } = opened;
  let offset = startOffset;
  if (snapshot !== undefined && observer.restore(snapshot.content, snapshot.offset)) {
    offset = Math.max(offset, snapshot.offset);
  } else {
    observer.restore(undefined, startOffset);
    log.epochs.truncateFromEnd(startOffset);
  }
  let bytes = 0;
  let previous: StoredChunk | undefined;
  while (offset < nextOffset) {
    const chunk = await stored.read(logId, offset, previous);
    if (chunk === undefined)
      throw new LogError(
        'CORRUPT',
        `Log ${logId} has no data from offset ${offset} on, but its end offset is ${nextOffset}.`,
      );
    for (const at of chunk.starts) {
      // A follower can see batches committed after it opened the log. It replays those when it catches up.
      if (batchBaseOffset(chunk.bytes, at) >= nextOffset) break;
      log.epochs.assign(batchLeaderEpoch(chunk.bytes, at), batchBaseOffset(chunk.bytes, at));
      observer.replay(chunk.bytes, at);
    }
    bytes += chunk.byteLength;
    offset = chunk.toOffset;
    previous = chunk;
  }
  return bytes;
}
