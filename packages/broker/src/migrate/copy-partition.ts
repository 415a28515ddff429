// Copies one partition to another engine. Every batch keeps its bytes, offset and leader epoch.
//
//   source            [ 40..44 ]      [ 50..59 ][ 60 ]       compacted, start offset 42
//   target   [ empty ][ 40..44 ][ e ][ 50..59 ][ 60 ]        then everything before 42 is deleted
//
// Appends must be contiguous, so compaction gaps are filled with empty batches. An interrupted copy resumes
// at the target's end offset.
//
// Invariants: nothing else writes to the source or the target during the copy.
import type { EpochEntry } from '../log/leader-epochs.ts';
import { emptyBatches } from '../log/empty-batches.ts';
import type { AppendedBatch, PartitionLog } from '../log/partition-log.ts';
import type { Partition } from '../partition/partition.ts';
import { MigrateError } from './migrate-error.ts';
import { listEpochs, readBatches } from './read-batches.ts';

/** The maximum size of a partition's batches that are not yet durable. */
const IN_FLIGHT_BYTES = 16 * 1024 * 1024;

/** @throws LogError or MigrateError */
export async function copyPartition(
  source: PartitionLog,
  target: Partition,
  progress: (bytes: number) => void,
): Promise<void> {
  const epochs = listEpochs(source);
  const { log } = target;
  let inFlight = 0;
  const add = async (batch: AppendedBatch): Promise<void> => {
    target.importBatch(batch);
    inFlight += batch.bytes.length;
    if (inFlight < IN_FLIGHT_BYTES) return;
    await awaitDurable(target);
    inFlight = 0;
  };
  const fill = async (to: number): Promise<void> => {
    while (log.endOffset < to) {
      const { epoch, end } = epochAt(epochs, log.endOffset);
      for (const batch of emptyBatches(log.endOffset, Math.min(end, to), epoch)) await add(batch);
    }
  };
  for await (const batch of readBatches(source, log.endOffset)) {
    await fill(batch.baseOffset);
    await add(batch);
    progress(batch.bytes.length);
  }
  await fill(source.durableEndOffset);
  await awaitDurable(target);
  if (source.startOffset > log.startOffset) await log.deleteBefore(source.startOffset);
}

/**
 * Returns the epoch at `offset` and its end offset. Offsets before the first epoch use that epoch, as they
 * are deleted afterwards.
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
    'TARGET',
    `Cannot write ${id.topic}-${id.partition} beyond offset ${log.durableEndOffset}. Run the ` + 'migration again to resume.',
  );
}
