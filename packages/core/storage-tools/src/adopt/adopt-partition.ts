// Imports ("adopts") one Kafka partition (the source) into a Moldau data directory (the target), and builds
// the partition's entry for Moldau's checkpoint file.
//   *.log                            copied or hard-linked. Moldau appends only to new segments
//   *.index *.timeindex *.txnindex   rebuilt from the batches
//   *.snapshot                       the two newest that are readable and not beyond the log end are copied
//   leader-epoch-checkpoint          the epochs up to the log end are copied
//   *.cleaned *.deleted ...          skipped
//
// If Kafka shut down cleanly, the import fails at an invalid batch, or if the log ends before the recorded
// end offset. After an unclean shutdown, the imported log is truncated at the first invalid batch, as in
// Kafka's own recovery. If that batch is below the recovery point, the import fails instead.
// Invariants:
// - The source is never modified.
// - All written files and directory entries are synced before `adoptPartition` resolves.
import {
  decodeProducerSnapshot,
  describeBatchFailure,
  encodePartitionMetadata,
  type EpochEntry,
  EPOCHS_FILE,
  LeaderEpochCache,
  METADATA_FILE,
  offsetName,
  parseOffsetName,
  type PartitionCheckpoint,
  type PartitionId,
} from '@moldau/broker/storage';
import { type Disk, readFileIfExists } from '@moldau/runtime';
import { AdoptError } from './adopt-error.ts';
import { parseEpochsFile } from './kafka-log-dir.ts';
import {
  TransactionScan,
  type PartitionScan,
  type AdoptedSegment,
  adoptSegment,
  noteProducerId,
  writeSynced,
} from './adopt-segment.ts';

const KEPT_SNAPSHOTS = 2;

export interface PartitionToAdopt {
  readonly id: PartitionId;
  readonly directory: string;
  /**
   * The log start offset, from `log-start-offset-checkpoint`. Defaults to the base offset of the first
   * segment.
   */
  readonly startOffset: number | undefined;
  /**
   * The offset up to which the log was durable, if recorded. After a clean shutdown, this is the log end
   * offset.
   */
  readonly recoveryPoint: number | undefined;
  /** The offset up to which the log was compacted, from `cleaner-offset-checkpoint`. */
  readonly cleanedTo: number | undefined;
  /** True if Kafka shut down cleanly. */
  readonly clean: boolean;
  /**
   * True if offset gaps between segments are allowed, because the topic is compacted or `--allow-gaps` is
   * set.
   */
  readonly mayHaveGaps: boolean;
  readonly indexIntervalBytes: number;
}

export interface AdoptTarget {
  readonly disk: Disk;
  /** The target directory, or undefined for a dry run. */
  readonly directory: string | undefined;
  readonly link: boolean;
  readonly progress: (bytes: number) => void;
}

export interface AdoptedPartition {
  readonly checkpoint: PartitionCheckpoint;
  /** The highest producer ID in the batches and producer snapshots, or -1 if there is none. */
  readonly maxProducerId: number;
  /** The highest timestamp of the oldest segment that has one. */
  readonly firstSegmentMs: number | undefined;
  readonly notices: readonly string[];
}

/** @throws DiskError, or AdoptError `CORRUPT_SOURCE`, `UNSUPPORTED` or `INVALID_TARGET` */
export async function adoptPartition(
  source: PartitionToAdopt,
  target: AdoptTarget,
): Promise<AdoptedPartition> {
  const { disk } = target;
  const names = (await disk.list(source.directory)).map((entry) => entry.name);
  const unfinished = names.find((name) => name.endsWith('.swap'));
  if (unfinished !== undefined) {
    throw new AdoptError(
      'CORRUPT_SOURCE',
      `${source.directory}/${unfinished}: Kafka crashed while installing a compacted segment. Start ` +
        'Kafka once to finish that, then shut it down cleanly.',
    );
  }
  const baseOffsets = names
    .map(parseOffsetName)
    .filter((parsed) => parsed?.suffix === 'log')
    .map((parsed) => parsed!.offset)
    .sort((a, b) => a - b);
  if (target.directory !== undefined && baseOffsets.length > 0) await disk.makeDirectory(target.directory);
  const importer = new PartitionImporter(source, target, baseOffsets);
  await importer.importSegments();
  const snapshots = await adoptSnapshots(source, target, names, importer);
  const checkpoint = await importer.finish(snapshots);
  const { maxProducerId, firstSegmentMs } = importer.scan;
  return { checkpoint, maxProducerId, firstSegmentMs, notices: importer.notices };
}

class PartitionImporter {
  readonly notices: string[] = [];
  readonly scan: PartitionScan;
  readonly #source: PartitionToAdopt;
  readonly #target: AdoptTarget;
  readonly #baseOffsets: readonly number[];
  #size = 0;
  #startOffset: number;

  constructor(source: PartitionToAdopt, target: AdoptTarget, baseOffsets: readonly number[]) {
    this.#source = source;
    this.#target = target;
    this.#baseOffsets = baseOffsets;
    const first = baseOffsets[0] ?? 0;
    this.#startOffset = Math.max(first, source.startOffset ?? first);
    this.scan = {
      nextOffset: first,
      hasGaps: false,
      maxProducerId: -1,
      batches: 0,
      firstSegmentMs: undefined,
      epochs: new LeaderEpochCache(),
      transactions: new TransactionScan(),
    };
  }

  get startOffset(): number {
    return this.#startOffset;
  }

  async importSegments(): Promise<void> {
    const { clean, recoveryPoint = 0, directory, startOffset } = this.#source;
    for (const [i, baseOffset] of this.#baseOffsets.entries()) {
      this.#checkContiguous(baseOffset);
      const last = i === this.#baseOffsets.length - 1;
      const segment = await adoptSegment(
        {
          disk: this.#target.disk,
          directory,
          baseOffset,
          indexIntervalBytes: this.#source.indexIntervalBytes,
          progress: this.#target.progress,
        },
        this.scan,
        this.#target.directory,
        // Never link the active segment, because Kafka would append to it if restarted.
        this.#target.link && !last ? 'link' : 'copy',
      );
      this.#size += segment.size;
      if (segment.size === 0) await this.#removeEmpty(baseOffset);
      if (segment.problem !== undefined) {
        await this.#handleInvalidBatch(baseOffset, segment, i);
        break;
      }
    }
    const end = this.scan.nextOffset;
    if (clean && this.#source.recoveryPoint !== undefined && end < recoveryPoint) {
      throw this.#corruptionError(
        `${directory} ends at offset ${end}, but Kafka recorded ${recoveryPoint} as the end offset at ` +
          'shutdown, so a segment is missing',
      );
    }
    if ((startOffset ?? 0) > end) {
      throw this.#corruptionError(
        `${directory} ends at offset ${end}, which is below the log start offset ${startOffset} that ` +
          'Kafka recorded',
      );
    }
  }

  /**
   * Handles an invalid batch in the segment at `index`. Truncation is acceptable only after an unclean
   * shutdown, and only at or above the recovery point. Otherwise this throws.
   */
  async #handleInvalidBatch(baseOffset: number, segment: AdoptedSegment, index: number): Promise<void> {
    const { clean, recoveryPoint, directory } = this.#source;
    const path = `${directory}/${offsetName(baseOffset)}.log`;
    const problem = `${path} is corrupt at byte ${segment.size}: ${describeBatchFailure(segment.problem!)}`;
    const end = this.scan.nextOffset;
    if (clean) throw this.#corruptionError(`${problem}, although Kafka shut down cleanly`);
    if (end < (recoveryPoint ?? 0)) {
      throw this.#corruptionError(
        `${problem}. This is at offset ${end}, below the recovery point ${recoveryPoint}`,
      );
    }
    const laterCount = this.#baseOffsets.length - 1 - index;
    const laterSegments = laterCount > 0 ? `, and ${laterCount} later segments are skipped` : '';
    this.notices.push(
      `${path}: ${describeBatchFailure(segment.problem!)}. The adopted copy is truncated at byte ` +
        `${segment.size} of ${segment.fileSize} (offset ${end})${laterSegments}. Kafka did not shut ` +
        'down cleanly, and its own recovery would do the same.',
    );
  }

  /**
   * Removes the target files of an empty segment, because Moldau itself creates a segment's files only when
   * it writes the first batch.
   */
  async #removeEmpty(baseOffset: number): Promise<void> {
    const { disk, directory } = this.#target;
    if (directory === undefined) return;
    for (const suffix of ['.log', '.index', '.timeindex', '.txnindex']) {
      await disk.remove(`${directory}/${offsetName(baseOffset)}${suffix}`);
    }
  }

  #checkContiguous(baseOffset: number): void {
    const { directory, mayHaveGaps } = this.#source;
    const end = this.scan.nextOffset;
    const path = `${directory}/${offsetName(baseOffset)}.log`;
    if (baseOffset < end) {
      throw this.#corruptionError(
        `${path} starts at offset ${baseOffset}, but the previous segment ends at ${end}`,
      );
    }
    if (baseOffset === end) return;
    if (!mayHaveGaps) {
      throw new AdoptError(
        'CORRUPT_SOURCE',
        `A segment is missing: ${path} starts at offset ${baseOffset}, but the previous segment ends ` +
          `at ${end}, and the topic is not compacted. Restore the missing file, or use --allow-gaps if ` +
          'the topic used to be compacted.',
      );
    }
    this.scan.hasGaps = true;
    this.scan.nextOffset = baseOffset;
  }

  #corruptionError(problem: string): AdoptError {
    return new AdoptError(
      'CORRUPT_SOURCE',
      `${problem}. Nothing was adopted. Restore the partition directory from a backup or another ` +
        'replica, or select other topics with --topic.',
    );
  }

  async finish(snapshot: PartitionCheckpoint['snapshot']): Promise<PartitionCheckpoint> {
    const { id, cleanedTo } = this.#source;
    const { disk, directory } = this.#target;
    const endOffset = this.scan.nextOffset;
    const epochs = new LeaderEpochCache(await this.#epochs(endOffset));
    epochs.truncateFromEnd(endOffset);
    epochs.truncateFromStart(this.#startOffset);
    if (directory !== undefined && this.#baseOffsets.length > 0) {
      await writeSynced(disk, `${directory}/${METADATA_FILE}`, encodePartitionMetadata(id));
      await writeSynced(disk, `${directory}/${EPOCHS_FILE}`, epochs.encode());
      await disk.syncDirectory(directory);
    }
    for (const [producerId, offset] of this.scan.transactions.open) {
      this.notices.push(
        `${id.topic}-${id.partition}: producer ${producerId} has an open transaction from offset ` +
          `${offset}. read_committed consumers stop there until it ends.`,
      );
    }
    return {
      id,
      startOffset: this.#startOffset,
      endOffset,
      sizeInBytes: this.#size,
      active: undefined,
      epochs: epochs.entries,
      snapshot,
      ...(this.scan.hasGaps || cleanedTo !== undefined
        ? {
            compaction: {
              cleanedTo: Math.min(Math.max(cleanedTo ?? 0, this.#startOffset), endOffset),
              gapsBelow: this.scan.hasGaps ? endOffset : 0,
            },
          }
        : {}),
    };
  }

  /**
   * Returns the partition's leader epochs. Uses Kafka's `leader-epoch-checkpoint` if that file is valid and
   * its last epoch before `endOffset` is at least the last epoch in the batches. Otherwise derives the epochs
   * from the batches.
   */
  async #epochs(endOffset: number): Promise<readonly EpochEntry[]> {
    const fromBatches = this.scan.epochs.entries;
    const content = await readFileIfExists(this.#target.disk, `${this.#source.directory}/${EPOCHS_FILE}`);
    const stored = content === undefined ? undefined : parseEpochsFile(content);
    const kept = stored?.filter((entry) => entry.startOffset < endOffset);
    const agrees =
      fromBatches.at(-1) === undefined || (kept?.at(-1)?.epoch ?? -1) >= fromBatches.at(-1)!.epoch;
    return kept !== undefined && agrees ? kept : fromBatches;
  }
}

/**
 * Copies the newest producer snapshots. Returns the checkpoint's reference to the newest one that was copied.
 */
async function adoptSnapshots(
  source: PartitionToAdopt,
  target: AdoptTarget,
  names: readonly string[],
  importer: PartitionImporter,
): Promise<PartitionCheckpoint['snapshot']> {
  const offsets = names
    .map(parseOffsetName)
    .filter((parsed) => parsed?.suffix === 'snapshot' && parsed.offset <= importer.scan.nextOffset)
    .map((parsed) => parsed!.offset)
    .sort((a, b) => b - a);
  let newest: PartitionCheckpoint['snapshot'];
  let kept = 0;
  for (const offset of offsets) {
    if (kept === KEPT_SNAPSHOTS || offset < importer.startOffset) break;
    const name = `${offsetName(offset)}.snapshot`;
    const content = await readFileIfExists(target.disk, `${source.directory}/${name}`);
    const producers = content === undefined ? undefined : decodeProducerSnapshot(content);
    if (content === undefined || producers === undefined) {
      importer.notices.push(
        `${source.directory}/${name} is unreadable. The producer state will be rebuilt from the log.`,
      );
      continue;
    }
    for (const producerId of producers.keys()) noteProducerId(importer.scan, producerId);
    if (target.directory !== undefined)
      await writeSynced(target.disk, `${target.directory}/${name}`, content);
    newest ??= { offset, stored: true };
    kept += 1;
  }
  return newest;
}
