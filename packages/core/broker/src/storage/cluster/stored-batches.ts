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

/**
 * Reads consecutive ranges of a log through one stream. A stream for each range would read far beyond the end
 * of a small one.
 */
export class BatchCursor implements AsyncDisposable {
  readonly #chunks: AsyncGenerator<StoredChunk>;
  /** The unread part of the last chunk. */
  #rest: Pick<StoredChunk, 'bytes' | 'starts' | 'toOffset'>;

  constructor(stored: ReadScheduler, logId: number, from: number, end: number) {
    this.#chunks = readChunks(stored, logId, from, end);
    this.#rest = { bytes: new Uint8Array(0), starts: [], toOffset: from };
  }

  /**
   * Yields the next batches that start before `offset`.
   * @throws LogError `CORRUPT` or `IO`
   */
  async *readUpTo(offset: number): AsyncGenerator<Pick<StoredChunk, 'bytes' | 'starts'>> {
    for (;;) {
      const { bytes, starts, toOffset } = this.#rest;
      const wanted = starts.filter((at) => batchBaseOffset(bytes, at) < offset);
      this.#rest = { bytes, starts: starts.slice(wanted.length), toOffset };
      yield { bytes, starts: wanted };
      if (toOffset >= offset) return;
      const next = await this.#chunks.next();
      if (next.done === true) return;
      this.#rest = next.value;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return(undefined);
  }
}
