// Rebuilds a partition's state on open: restores the latest snapshot and replays the batches after it.
import { batchBaseOffset, batchLeaderEpoch } from '@moldau/protocol/records/batch-header.ts';

import type { LeaderEpochs } from '../leader-epochs.ts';
import { LogError, type LogObserver } from '../partition-log.ts';
import type { OpenedPartition } from './sequencer.ts';
import type { StoredBatches, StoredPiece } from './stored-batches.ts';

/**
 * Returns the number of bytes read.
 * @throws LogError `CORRUPT` or `IO`
 */
export async function replay(
  stored: StoredBatches,
  log: { readonly epochs: LeaderEpochs },
  opened: OpenedPartition,
  observer: LogObserver,
): Promise<number> {
  const { number, startOffset, nextOffset, snapshot } = opened;
  let offset = startOffset;
  if (snapshot !== undefined && observer.restore(snapshot.content, snapshot.offset)) {
    offset = Math.max(offset, snapshot.offset);
  } else {
    observer.restore(undefined, startOffset);
    log.epochs.truncateFromEnd(startOffset);
  }
  let bytes = 0;
  let before: StoredPiece | undefined;
  while (offset < nextOffset) {
    const piece = await stored.read(number, offset, before);
    if (piece === undefined)
      throw new LogError(
        'CORRUPT',
        `Log ${number} has no data from offset ${offset} on, but its end offset is ${nextOffset}.`,
      );
    for (const at of piece.starts) {
      // A follower can see batches committed after it opened the log. It replays those when it catches up.
      if (batchBaseOffset(piece.bytes, at) >= nextOffset) break;
      log.epochs.assign(batchLeaderEpoch(piece.bytes, at), batchBaseOffset(piece.bytes, at));
      observer.replay(piece.bytes, at);
    }
    bytes += piece.byteLength;
    offset = piece.toOffset;
    before = piece;
  }
  return bytes;
}
