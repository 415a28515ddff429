// Copies one partition to another storage engine, and computes the digest that verifies the copy. Every batch
// keeps its bytes, offset and leader epoch.
//
//   source            [ 40..44 ]         [ 50..59 ][ 60 ]    compacted, start offset 42
//   target   [ empty ][ 40..44 ][ empty ][ 50..59 ][ 60 ]    then everything before 42 is deleted
//
// Appends must be contiguous, so compaction gaps are filled with empty batches. An interrupted copy resumes
// at the target's end offset.
//
// Invariant: nothing else writes to the source or the target during the copy.
import { createHash } from 'node:crypto';
import type { Partition } from '@moldau/broker/local-storage';
import {
  type AppendedBatch,
  emptyBatches,
  type EpochEntry,
  isEmptyBatch,
  type PartitionLog,
} from '@moldau/broker/storage';
import {
  batchBaseOffset,
  batchEnd,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
} from '@moldau/protocol/records';
import { MigrateError } from './migrate-error.ts';

/** The maximum number of bytes to request in one read. */
const READ_BYTES = 4 * 1024 * 1024;

/** The maximum number of bytes to append to a partition before waiting for them to become durable. */
const MAX_IN_FLIGHT_BYTES = 16 * 1024 * 1024;

/** @throws LogError or MigrateError */
export async function copyPartition(
  source: PartitionLog,
  target: Partition,
  progress: (bytes: number) => void,
): Promise<void> {
  const epochs = listEpochs(source);
  const { log } = target;
  let inFlightBytes = 0;
  const add = async (batch: AppendedBatch): Promise<void> => {
    target.importBatch(batch);
    inFlightBytes += batch.bytes.length;
    if (inFlightBytes < MAX_IN_FLIGHT_BYTES) return;
    await awaitDurable(target);
    inFlightBytes = 0;
  };
  const fillGapUpTo = async (to: number): Promise<void> => {
    while (log.endOffset < to) {
      const { epoch, end } = epochAt(epochs, log.endOffset);
      for (const batch of emptyBatches(log.endOffset, Math.min(end, to), epoch)) await add(batch);
    }
  };
  for await (const batch of readBatches(source, log.endOffset)) {
    await fillGapUpTo(batch.baseOffset);
    await add(batch);
    progress(batch.bytes.length);
  }
  await fillGapUpTo(source.durableEndOffset);
  await awaitDurable(target);
  if (source.startOffset > log.startOffset) await log.deleteBefore(source.startOffset);
}

/**
 * Returns the leader epoch at `offset`, and the offset at which that epoch ends. Offsets before the first
 * epoch are assigned to the first epoch. That is harmless, because those offsets are deleted after the copy.
 */
function epochAt(epochs: readonly EpochEntry[], offset: number): { epoch: number; end: number } {
  const next = epochs.findIndex(({ startOffset }, i) => i > 0 && startOffset > offset);
  const current = next === -1 ? epochs.at(-1) : epochs[next - 1];
  return { epoch: current?.epoch ?? 0, end: next === -1 ? Infinity : epochs[next]!.startOffset };
}

async function awaitDurable(target: Partition): Promise<void> {
  const { log, id } = target;
  const wanted = log.endOffset;
  await target.drain();
  if (log.durableEndOffset >= wanted) return;
  throw new MigrateError(
    'INVALID_TARGET',
    `Cannot write ${id.topic}-${id.partition} beyond offset ${log.durableEndOffset}. Run the ` +
      'migration again to resume.',
  );
}

/**
 * A digest of a partition that does not depend on the storage engine. It covers the offsets, the epochs and
 * the bytes of every batch.
 */
export interface PartitionDigest {
  /** SHA-256 of the offsets, the epochs and all batches except the empty ones that fill gaps. */
  readonly checksum: string;
  readonly startOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
}

/**
 * @param visit called for every batch that is included in the digest
 * @throws LogError
 */
export async function computeDigest(
  log: PartitionLog,
  visit: (batch: AppendedBatch) => void = () => {},
): Promise<PartitionDigest> {
  const { startOffset, durableEndOffset: endOffset } = log;
  const hash = createHash('sha256');
  // A log without records may or may not remember the epoch of its last deleted record.
  const epochs = listEpochs(log).filter((entry) => entry.startOffset < endOffset);
  hash.update(JSON.stringify([startOffset, endOffset, epochs]));
  let bytes = 0;
  for await (const batch of readBatches(log, startOffset)) {
    if (isEmptyBatch(batch.bytes, 0)) continue;
    hash.update(batch.bytes);
    bytes += batch.bytes.length;
    visit(batch);
  }
  return { checksum: hash.digest('hex'), startOffset, endOffset, bytes };
}

/**
 * Yields the batches, starting with the batch that contains `from`.
 * @throws LogError `CORRUPT`, `IO` or `OFFLINE`
 */
async function* readBatches(log: PartitionLog, from: number): AsyncGenerator<AppendedBatch> {
  let offset = Math.max(from, log.startOffset);
  const upToOffset = log.durableEndOffset;
  if (log.offlineError !== undefined) throw log.offlineError;
  while (offset < upToOffset) {
    const { buffers } = await log.read(offset, {
      maxBytes: READ_BYTES,
      atLeastOneBatch: true,
      upToOffset,
    });
    // An empty read means that compaction has removed all remaining offsets.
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
function listEpochs(log: PartitionLog): EpochEntry[] {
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
