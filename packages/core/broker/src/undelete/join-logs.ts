// Appends the batches of another log to a partition that no client can use.
//
// Invariant: the end of the target shows the progress of a copy, so any leader can continue it.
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
import { type AppendedBatch, LogError } from '../storage/partition-log.ts';

export interface JoinTarget {
  readonly partition: Partition;
  readonly leaderEpoch: number;
  /** The end of the appended batches. The log ends earlier after a failed commit, which is no gap to fill. */
  endOffset: number;
}

const READ_BYTES = 4 << 20;
const MAX_TRAILING_MARKERS = 100;

/**
 * Appends the batches of the successor that the target does not have yet.
 * @throws LogError
 */
export async function joinLogs(
  target: JoinTarget,
  successor: Partition,
  { shift, end }: Junction,
): Promise<void> {
  while (target.endOffset < end) {
    const chunk = await readChunk(
      successor,
      Math.max(target.endOffset - shift, successor.logStartOffset),
      READ_BYTES,
    );
    // Compaction can have removed the last batches.
    if (chunk.length === 0) fillTo(target, end);
    for (const at of batchPositions(chunk))
      appendBatch(target, chunk.subarray(at, batchEnd(chunk, at)), shift);
    await flush(target);
  }
}

/** Adds `shift` to the offsets of the batch, in place, and appends it. */
export function appendBatch(target: JoinTarget, bytes: Uint8Array, shift: number): void {
  const baseOffset = batchBaseOffset(bytes, 0) + shift;
  const lastOffset = batchLastOffset(bytes, 0) + shift;
  const leaderEpoch = Math.max(batchLeaderEpoch(bytes, 0), target.partition.log.latestEpoch ?? 0);
  setBatchBaseOffset(bytes, 0, baseOffset);
  setBatchLeaderEpoch(bytes, 0, leaderEpoch);
  fillTo(target, baseOffset);
  append(target, { bytes, baseOffset, lastOffset, leaderEpoch, maxTimestamp: batchMaxTimestamp(bytes, 0) });
}

export function fillTo(target: JoinTarget, offset: number): void {
  for (const filler of emptyBatches(target.endOffset, offset, target.partition.log.latestEpoch ?? 0))
    append(target, filler);
}

/** @throws LogError if a commit has failed */
export async function flush({ partition, endOffset }: JoinTarget): Promise<void> {
  await partition.drain();
  if (partition.highWatermark < endOffset || partition.closed) throw writeError(partition);
}

function append(target: JoinTarget, batch: AppendedBatch): void {
  if (target.partition.log.endOffset !== batch.baseOffset) throw writeError(target.partition);
  target.partition.appendCopy(batch, target.leaderEpoch);
  target.endOffset = batch.lastOffset + 1;
}

const writeError = ({ id }: Partition): LogError =>
  new LogError('UNAVAILABLE', `A write to ${id.topic}-${id.partition} has failed.`);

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
  target: JoinTarget,
  isCommitted: (producerId: number) => boolean | undefined,
): Promise<void> {
  const { partition, leaderEpoch } = target;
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
    target.endOffset += 1;
  }
}

async function readChunk(source: Partition, offset: number, maxBytes: number): Promise<Uint8Array> {
  const limits = { maxBytes, atLeastOneBatch: true, upToOffset: source.highWatermark };
  const { buffers, memory = [] } = await source.read(offset, limits);
  const bytes = Buffer.concat(buffers);
  for (const buffer of memory) buffer.release();
  return bytes;
}
