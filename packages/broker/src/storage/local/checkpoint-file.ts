// The `checkpoint` file records the durable state of every partition's segments. It also records the first
// frame of the write-ahead log (WAL) that is still needed. A frame holds one group commit. Each checkpoint
// replaces the file atomically. Startup reads this one file, however many partitions there are.
//
//   moldau-log-checkpoint 1 <CRC-32C of the rest, 8 hex digits>\n
//   { "walSequence": ..., "walEpoch": ..., "partitions": [ ... ] }\n
//
// `log-start-offset-checkpoint` and `recovery-point-offset-checkpoint` are also written, in Kafka's format,
// for operators and Kafka's tools. The broker never reads them.
//
// Invariants:
// - All data that a partition's entry describes is durable before the checkpoint is written.
// - Frames below `walSequence` are not needed, except those that an entry lists in `deferred`.
import { type Disk, readFileIfExists, replaceFileAtomically, writeFileUnsynced } from '@moldau/runtime';

import { crc32c } from '@moldau/protocol/records';

import { LogError, type PartitionId } from '../partition-log.ts';
import type { EpochEntry } from '../leader-epoch-cache.ts';
import type { SegmentProgressState } from './segment/segment-progress.ts';

export interface PartitionCheckpoint {
  readonly id: PartitionId;
  readonly startOffset: number;
  /** The end offset of the durable data in the segments. */
  readonly endOffset: number;
  /** Total size of all segments. */
  readonly sizeInBytes: number;
  /** The active segment, or undefined if there are no segments. */
  readonly active: { readonly baseOffset: number; readonly progress: SegmentProgressState } | undefined;
  /** The entry count of the newest `.txnindex` file, if there is one. */
  readonly aborted?: AbortedMark | undefined;
  readonly epochs: readonly EpochEntry[];
  /**
   * The latest producer snapshot. `stored` is false if the producer state was empty, so that no snapshot file
   * was written.
   */
  readonly snapshot: { readonly offset: number; readonly stored: boolean } | undefined;
  /** Present if the log has ever been compacted. */
  readonly compaction?: CompactionMark | undefined;
  /** Why the partition is offline. It stays offline until an operator repairs it. */
  readonly damage?: string | undefined;
  /** Present if changes after this entry are only in the WAL, because the partition was inaccessible. */
  readonly deferred?: DeferredRecovery | undefined;
}

/** The part of a partition's recovery that the next startup has to retry. */
interface DeferredRecovery {
  /** The error that made the partition inaccessible. */
  readonly reason: string;
  readonly ranges: readonly WalRange[];
}

/** Consecutive WAL frames. Their files are not reused while a checkpoint entry refers to them. */
export interface WalRange {
  readonly fromSequence: number;
  /** The sequence number of the last frame. */
  readonly toSequence: number;
  /** The epoch of the oldest file. */
  readonly fromEpoch: number;
  /** File names in the WAL directory. */
  readonly files: readonly string[];
}

/** The number of entries in a segment's transaction index. */
export interface AbortedMark {
  readonly segment: number;
  readonly entries: number;
}

/** The compaction progress of a log. */
export interface CompactionMark {
  /** The offset below which the log is compacted. */
  readonly cleanedTo: number;
  /**
   * Offset gaps can occur only in segments that start below this offset. This value is made durable before a
   * compacted segment replaces the original segments.
   */
  readonly gapsBelow: number;
}

/** A removed partition that may still have frames in the WAL. */
export interface RemovedPartition {
  /** `<topic ID>-<partition>`. */
  readonly key: string;
  /** A WAL sequence number. Only frames below it can contain batches of the removed partition. */
  readonly sequence: number;
}

export interface Checkpoint {
  /** The sequence number of the first WAL frame that is still needed. */
  readonly walSequence: number;
  /**
   * The oldest WAL file epoch that is still in use. A WAL file gets a new epoch each time it is reused. Files
   * with an older epoch count as empty.
   */
  readonly walEpoch: number;
  /**
   * The sequence number of a carry-over frame that is still needed. The frame was durable before this
   * checkpoint. Recovery needs this proof, because no frame follows it until the next commit.
   */
  readonly carryOverSequence?: number | undefined;
  readonly partitions: readonly PartitionCheckpoint[];
  readonly removed: readonly RemovedPartition[];
}

const CHECKPOINT_FILE = 'checkpoint';
const FIRST_LINE = /^moldau-log-checkpoint 1 ([0-9a-f]{8})$/;

/**
 * Returns undefined if there is no checkpoint, as in a new store.
 * @throws LogError `CORRUPT`
 */
export async function readCheckpoint(disk: Disk, directory: string): Promise<Checkpoint | undefined> {
  const path = `${directory}/${CHECKPOINT_FILE}`;
  const content = await readFileIfExists(disk, path);
  if (content === undefined) return undefined;
  const lineEnd = content.indexOf(10);
  const crc = FIRST_LINE.exec(Buffer.from(content.subarray(0, Math.max(0, lineEnd))).toString('latin1'))?.[1];
  if (crc === undefined || Number.parseInt(crc, 16) !== crc32c(content, lineEnd + 1)) {
    throw new LogError(
      'CORRUPT',
      `${path} is corrupt (checksum mismatch). Nothing was changed. Restore the file from a backup ` +
        'of the data directory.',
    );
  }
  return JSON.parse(Buffer.from(content.subarray(lineEnd + 1)).toString('utf8')) as Checkpoint;
}

/** The checkpoint is durable when this resolves. */
export async function writeCheckpoint(disk: Disk, directory: string, checkpoint: Checkpoint): Promise<void> {
  const body = Buffer.from(`${JSON.stringify(checkpoint)}\n`);
  // New partition directories must be durable before a checkpoint refers to them.
  await disk.syncDirectory(directory);
  const crc = crc32c(body).toString(16).padStart(8, '0');
  await replaceFileAtomically(
    disk,
    `${directory}/${CHECKPOINT_FILE}`,
    Buffer.concat([Buffer.from(`moldau-log-checkpoint 1 ${crc}\n`), body]),
  );
  const stored = checkpoint.partitions.filter((partition) => partition.active !== undefined);
  await writeFileUnsynced(
    disk,
    `${directory}/log-start-offset-checkpoint`,
    offsetsFile(stored, (partition) => partition.startOffset),
  );
  await writeFileUnsynced(
    disk,
    `${directory}/recovery-point-offset-checkpoint`,
    offsetsFile(stored, (partition) => partition.endOffset),
  );
  await disk.syncDirectory(directory);
}

function offsetsFile(
  partitions: readonly PartitionCheckpoint[],
  offset: (partition: PartitionCheckpoint) => number,
): Uint8Array {
  const lines = partitions.map(
    (partition) => `${partition.id.topic} ${partition.id.partition} ${offset(partition)}\n`,
  );
  return Buffer.from(`0\n${lines.length}\n${lines.join('')}`);
}

/** Returns the names of the WAL files that the deferred recoveries of `partitions` need. */
export function retainedFileNames(partitions: Iterable<PartitionCheckpoint>): ReadonlySet<string> {
  const ranges = [...partitions].flatMap(({ deferred }) => deferred?.ranges ?? []);
  return new Set(ranges.flatMap(({ files }) => files));
}
