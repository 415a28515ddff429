// Reads ranges of stored batches for the broker itself: to rebuild producer state, to compact a log and to
// find a timestamp. These reads use read-ahead, but they do not fill the read cache.
import { batchBaseOffset, batchLeaderEpoch } from '@moldau/protocol/records';
import type { LeaderEpochCache } from '../leader-epoch-cache.ts';
import { LogError, type LogObserver } from '../partition-log.ts';
import type { OpenStream, ReadScheduler } from './read/read-scheduler.ts';
import type { StoredChunk } from './read/read-stream.ts';
import type { OpenedPartition } from './sequencer/sequencer.ts';

/**
 * Yields verified chunks until one reaches `end`, or until nothing more is stored. The caller owns a
 * reference to each chunk's buffer.
 * @throws LogError `CORRUPT` or `IO`
 */
export async function* readChunks(
  stored: ReadScheduler,
  logId: number,
  from: number,
  end: number,
): AsyncGenerator<StoredChunk> {
  let stream: OpenStream | undefined;
  try {
    for (let offset = from; offset < end;) {
      if (stream === undefined || !stored.isOpen(stream))
        stream = stored.open({ logId, storedEnd: end }, offset);
      stored.use(stream);
      stream.state.startRead(offset);
      const chunk = stored.poll(stream);
      if (chunk === undefined) {
        if (!(await stored.wait(stream))) return;
        continue;
      }
      chunk.memory?.retain();
      stored.release(stream);
      offset = chunk.toOffset;
      yield chunk;
    }
  } finally {
    if (stream !== undefined) stored.close(stream);
  }
}

/**
 * Rebuilds a partition's state when the partition is opened. Restores the latest producer snapshot, and
 * replays the batches after that snapshot. Returns the number of bytes read, and the offset that the state
 * has reached. For a follower, the snapshot can be after `nextOffset`, which excludes the journal.
 *
 * @throws LogError `CORRUPT` or `IO`
 */
export async function replay(
  stored: ReadScheduler,
  log: { readonly epochs: LeaderEpochCache },
  opened: OpenedPartition,
  observer: LogObserver,
): Promise<{ readonly bytes: number; readonly endOffset: number }> {
  const { logId, startOffset, nextOffset, snapshot } = opened;
  let offset = startOffset;
  if (snapshot !== undefined && observer.restore(snapshot.content, snapshot.offset)) {
    offset = Math.max(offset, snapshot.offset);
  } else {
    observer.restore(undefined, startOffset);
    log.epochs.truncateFromEnd(startOffset);
  }
  const endOffset = Math.max(offset, nextOffset);
  let bytes = 0;
  for await (const chunk of readChunks(stored, logId, offset, nextOffset)) {
    for (const at of chunk.starts) {
      // A follower can see batches committed after it opened the log. It replays those when it catches up.
      if (batchBaseOffset(chunk.bytes, at) >= nextOffset) break;
      log.epochs.assign(batchLeaderEpoch(chunk.bytes, at), batchBaseOffset(chunk.bytes, at));
      observer.replay(chunk.bytes, at);
    }
    bytes += chunk.byteLength;
    offset = chunk.toOffset;
  }
  if (offset < nextOffset)
    throw new LogError(
      'CORRUPT',
      `Log ${logId} has no data from offset ${offset} on, but its end offset is ${nextOffset}.`,
    );
  return { bytes, endOffset };
}
