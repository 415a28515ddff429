// Speeds up crash recovery when many partitions have data in the WAL.
//
// Flushing one partition to its segments takes a few ms, so thousands of partitions would take minutes.
// Instead, recovery rewrites all unflushed batches as one frame in a new WAL file, which frees the old files.
// Each log takes its batches from that frame when it is opened, as if they had just been committed.
//
// Invariants:
// - The frame is durable before the checkpoint that points to it.
// - Checkpoints keep the frame until every log has taken its batches.
import type { Disk } from '@moldau/runtime';
import { makeDurableDirectory } from '@moldau/runtime/small-files.ts';

import type { AppendedBatch, LogObserver } from '../partition-log.ts';
import { Tail } from '../tail.ts';
import type { CheckpointMember } from './checkpointer.ts';
import type { LocalPartitionLog } from './partition/local-partition-log.ts';
import { addDurableBatch } from './partition/recover-partition.ts';
import { WAL_DIRECTORY, walFileName, type WalFile } from './wal/wal-files.ts';
import { FrameWriter } from './wal/wal-frame.ts';

interface CarriedBatch {
  readonly batch: AppendedBatch;
  readonly beginsSegment: boolean;
}

export class CarriedOverBatches implements CheckpointMember {
  readonly tail = new Tail();
  readonly #sequence: number;
  /** By partition key. */
  readonly #batches: Map<string, readonly CarriedBatch[]>;

  /** @param sequence the sequence number of the frame */
  constructor(sequence: number, logs: ReadonlyMap<string, LocalPartitionLog>) {
    this.#sequence = sequence;
    this.#batches = new Map(logs.entries().map(([key, log]) => [key, unflushedBatches(log)]));
  }

  /** Keeps the frame needed while some logs are still unopened. Open logs report their own position. */
  get dirtyFrom(): number {
    return this.#batches.size === 0 ? 0 : this.#sequence;
  }

  /** Hands a newly opened log its batches. */
  applyTo(key: string, log: LocalPartitionLog, observer: LogObserver): void {
    for (const { batch, beginsSegment } of this.#batches.get(key) ?? []) {
      observer.replay(batch.bytes, 0);
      addDurableBatch(log, batch, beginsSegment, this.#sequence);
    }
    this.#batches.delete(key);
  }

  /** Drops the batches of a removed partition. */
  drop(key: string): void {
    this.#batches.delete(key);
  }

  // Only open logs can be flushed to segments.
  async flush(): Promise<void> {}
  async sync(): Promise<void> {}
  onCheckpointed(): void {}
}

function unflushedBatches({ tail, state }: LocalPartitionLog): CarriedBatch[] {
  const batches: CarriedBatch[] = [];
  for (let i = tail.written; i < tail.end; i++) {
    const batch = tail.at(i);
    batches.push({ batch, beginsSegment: state.newSegments.has(batch.baseOffset) });
  }
  return batches;
}

/**
 * Durably writes the logs' unflushed batches as the first frame of a new WAL file.
 * @throws DiskError
 */
export async function writeCarryOverFrame(
  disk: Disk,
  storeDirectory: string,
  logs: Iterable<LocalPartitionLog>,
  { sequence, epoch, fileNumber }: { sequence: number; epoch: number; fileNumber: number },
): Promise<WalFile> {
  const frame = new FrameWriter();
  // The frame confirms no earlier frame as durable. Until the next checkpoint, another recovery must truncate
  // the same torn tail.
  frame.begin(sequence, 0, epoch);
  for (const log of logs) {
    frame.batches(log);
    for (const { batch, beginsSegment } of unflushedBatches(log)) frame.batch(batch, beginsSegment);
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
