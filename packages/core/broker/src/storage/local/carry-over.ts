// CarriedOverBatches speeds up crash recovery when many partitions have data in the WAL.
//
// Flushing one partition to its segments takes a few ms, so thousands of partitions would take minutes.
// Instead, recovery rewrites all unflushed batches as one frame in a new WAL file, which frees the old files.
// Each log takes its batches from that frame when it is opened, as if they had just been committed.
//
// Invariants:
// - The frame is durable before the checkpoint that points to it. That checkpoint records this, so that
//   recovery does not take a corrupt frame for a torn write.
// - Checkpoints keep the frame until every log has taken its batches.
import { type Disk, makeDurableDirectory } from '@moldau/runtime';
import type { LogObserver } from '../partition-log.ts';
import { Tail } from '../tail.ts';
import type { CheckpointMember } from './checkpointer.ts';
import type { CarriedBatch, HeldPartition } from './held-batches.ts';
import type { LocalPartitionLog } from './partition/local-partition-log.ts';
import { WAL_DIRECTORY, type WalFile, walFileName } from './wal/wal-files.ts';
import { FrameWriter } from './wal/wal-frame.ts';

export class CarriedOverBatches implements CheckpointMember {
  readonly tail = new Tail();
  readonly isInaccessible = false;
  /** The size of all batches in the frame. */
  readonly bytes: number;
  readonly #sequence: number;
  /** The batches that no log has taken yet, by partition key. */
  readonly #batches: Map<string, HeldPartition>;

  /** @param sequence the sequence number of the frame */
  constructor(sequence: number, partitions: Map<string, HeldPartition>) {
    this.#sequence = sequence;
    this.#batches = partitions;
    this.bytes = partitions.values().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * The sequence number of the carry-over frame, or 0 once every log has taken its batches. A nonzero value
   * makes checkpoints keep the frame. After a log has taken its batches, its own `dirtyFrom` protects the
   * frame.
   */
  get dirtyFrom(): number {
    return this.#batches.size === 0 ? 0 : this.#sequence;
  }

  /** Hands a newly opened log the batches that it does not have yet. An offline log has no observer. */
  applyTo(key: string, log: LocalPartitionLog, observer: LogObserver | undefined): void {
    for (const batch of this.#batches.get(key)?.batches ?? []) {
      if (batch.baseOffset < log.endOffset) continue;
      observer?.replay(batch.bytes, 0);
      addDurableBatch(log, batch, this.#sequence);
    }
    this.#batches.delete(key);
  }

  /** Drops the batches of a removed partition. */
  drop(key: string): void {
    this.#batches.delete(key);
  }

  // These methods do nothing, because only open logs can be flushed to segments.
  async flush(): Promise<void> {}
  async sync(): Promise<void> {}
  deferRecovery(): void {}
  onCheckpointed(): void {}
}

/**
 * Durably writes the partitions' batches as the first frame of a new WAL file.
 * @throws DiskError
 */
export async function writeCarryOverFrame(
  disk: Disk,
  storeDirectory: string,
  partitions: Iterable<HeldPartition>,
  { sequence, epoch, fileNumber }: { sequence: number; epoch: number; fileNumber: number },
): Promise<WalFile> {
  const frame = new FrameWriter();
  // Pass 0 as the durable sequence number, so that the new frame does not confirm any earlier frame as
  // durable. The last earlier frame might be torn. If the process crashes before the next checkpoint, the
  // next recovery must still treat that frame as a torn write and not as corruption.
  frame.begin(sequence, 0, epoch);
  let walNumber = 0;
  for (const { id, batches } of partitions) {
    frame.beginBatchSection({ id, walNumber: walNumber++, definedInEpoch: 0 });
    for (const batch of batches) frame.batch(batch, batch.beginsSegment);
  }
  const { buffers, byteLength } = frame.finish();
  const directory = `${storeDirectory}/${WAL_DIRECTORY}`;
  await makeDurableDirectory(disk, directory);
  const path = `${directory}/${walFileName(fileNumber)}`;
  const file = await disk.open(path, { mode: 'create' });
  await file.writeDurably(buffers, 0);
  await disk.syncDirectory(directory);
  return { path, file, capacity: byteLength, epoch, end: byteLength, lastSequence: sequence };
}

/** Adds a batch from WAL frame `sequence` to the log's in-memory batches and marks it durable. */
export function addDurableBatch(log: LocalPartitionLog, batch: CarriedBatch, sequence: number): void {
  const { state, tail } = log;
  if (batch.beginsSegment || (state.segments.active?.finished ?? true)) state.beginSegment();
  state.add([batch]);
  tail.taken = tail.end;
  log.committed(tail.end, undefined, sequence);
}
