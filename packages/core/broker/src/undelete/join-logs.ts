// Appends the batches of another log to a partition that no client can use.
//
// Invariant: the end of the target tells how far a copy has come, so any leader can continue it.
import { ErrorCode } from '@moldau/protocol';
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import {
  batchBaseOffset,
  batchEnd,
  batchIsControl,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchPositions,
  setBatchBaseOffset,
  setBatchLeaderEpoch,
} from '@moldau/protocol/records';
import type { AppendResult } from '../partition/append-result.ts';
import type { Partition } from '../partition/partition.ts';
import { emptyBatches } from '../storage/batches.ts';
import { LogError } from '../storage/partition-log.ts';

export interface JoinTarget {
  readonly partition: Partition;
  readonly leaderEpoch: number;
}

const READ_BYTES = 4 << 20;
const MAX_TRAILING_MARKERS = 100;

/**
 * Appends the batches, which must follow the end of the target, and fills the gaps up to `end`.
 * @param chunks each has complete batches, which are changed in place
 * @throws LogError
 */
export async function joinLogs(
  { partition, leaderEpoch: currentEpoch }: JoinTarget,
  chunks: AsyncIterable<Uint8Array>,
  { shift, end }: Pick<Junction, 'shift' | 'end'>,
): Promise<void> {
  const { log } = partition;
  const fillTo = (offset: number): void => {
    for (const filler of emptyBatches(log.endOffset, offset, log.latestEpoch ?? 0))
      partition.appendCopy(filler, currentEpoch);
  };
  for await (const chunk of chunks) {
    for (const at of batchPositions(chunk)) {
      const bytes = chunk.subarray(at, batchEnd(chunk, at));
      const baseOffset = batchBaseOffset(bytes, 0) + shift;
      const lastOffset = batchLastOffset(bytes, 0) + shift;
      if (lastOffset < log.endOffset) continue;
      const leaderEpoch = Math.max(batchLeaderEpoch(bytes, 0), log.latestEpoch ?? 0);
      setBatchBaseOffset(bytes, 0, baseOffset);
      setBatchLeaderEpoch(bytes, 0, leaderEpoch);
      fillTo(baseOffset);
      const maxTimestamp = batchMaxTimestamp(bytes, 0);
      partition.appendCopy({ bytes, baseOffset, lastOffset, leaderEpoch, maxTimestamp }, currentEpoch);
    }
    await flush(partition);
  }
  fillTo(end);
  await flush(partition);
}

/** @throws LogError if a commit has failed. A filler would otherwise take the place of its batches. */
export async function flush(partition: Partition): Promise<void> {
  const { endOffset } = partition.log;
  await partition.drain();
  if (partition.highWatermark < endOffset || partition.closed)
    throw new LogError('UNAVAILABLE', `${partition.id.topic}-${partition.id.partition} cannot be written.`);
}

/** Yields copies of the batches from `from` on. */
export async function* readChunks(source: Partition, from: number): AsyncGenerator<Uint8Array> {
  for (let offset = Math.max(from, source.logStartOffset); offset < source.highWatermark;) {
    const chunk = await readChunk(source, offset, READ_BYTES);
    if (chunk.length === 0) return;
    for (const at of batchPositions(chunk)) offset = batchLastOffset(chunk, at) + 1;
    yield chunk;
  }
}

/** Returns where the successor's records will be, if they are appended now. */
export async function findJunction(target: Partition, successor: Partition): Promise<Junction> {
  const start = target.highWatermark;
  const lowest = Math.max(target.logStartOffset, start - MAX_TRAILING_MARKERS);
  let recordsEnd = start;
  for (; recordsEnd > lowest; recordsEnd--) {
    const last = await readChunk(target, recordsEnd - 1, 1);
    if (last.length > 0 && !batchIsControl(last, 0)) break;
  }
  // The log start offset can be inside a batch.
  const { logStartOffset, highWatermark } = successor;
  const first = logStartOffset < highWatermark ? await readChunk(successor, logStartOffset, 1) : undefined;
  const shift = start - Math.min(logStartOffset, first?.length ? batchBaseOffset(first, 0) : Infinity);
  return { recordsEnd, start, end: highWatermark + shift, shift };
}

/**
 * Writes the markers that the partition has missed while it was deleted.
 * @param isCommitted returns undefined for a transaction that is still open
 */
export async function endTransactions(
  { partition, leaderEpoch }: JoinTarget,
  isCommitted: (producerId: number) => boolean | undefined,
): Promise<void> {
  const open = [...partition.producers.entries()].filter(([, entry]) => entry.transactionFirstOffset >= 0);
  for (const [producerId, entry] of open) {
    const committed = isCommitted(producerId);
    if (committed === undefined) continue;
    const coordinatorEpoch = Math.max(entry.coordinatorEpoch, 0);
    const marker = {
      producerId,
      producerEpoch: entry.epoch,
      coordinatorEpoch,
      committed,
      transactionVersion: 0,
    };
    const { error, message } = await new Promise<AppendResult>((done) =>
      partition.appendMarker(marker, leaderEpoch, done),
    );
    if (error !== ErrorCode.NONE)
      throw new LogError('UNAVAILABLE', `A transaction cannot be ended. ${message}`);
  }
}

async function readChunk(source: Partition, offset: number, maxBytes: number): Promise<Uint8Array> {
  const limits = { maxBytes, atLeastOneBatch: true, upToOffset: source.highWatermark };
  const { buffers, memory = [] } = await source.read(offset, limits);
  const bytes = Buffer.concat(buffers);
  for (const buffer of memory) buffer.release();
  return bytes;
}
