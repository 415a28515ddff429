// Imports one Kafka partition and builds its checkpoint entry.
//
//   *.log                            copied or linked, and sealed; appends start a new segment
//   *.index *.timeindex *.txnindex   rebuilt from the batches
//   *.snapshot                       the two newest that are readable and not beyond the log end
//   leader-epoch-checkpoint          the epochs up to the log end
//   *.cleaned *.deleted ...          skipped
//
// After a clean shutdown of Kafka, any invalid byte or unexpected end offset is corruption. After an unclean
// shutdown, the log is truncated at the first invalid batch, as in Kafka's own recovery, but never below the
// recovery point.
//
// Invariants:
// - The source is never modified.
// - All written files and directory entries are synced before the promise resolves.
import type { Disk } from '@moldau/runtime';
import { readFileIfExists } from '@moldau/runtime/small-files.ts';
import { describeBatchFailure } from '../log/batch-scan.ts';
import type { PartitionCheckpoint } from '../log/local/checkpoint-file.ts';
import { LeaderEpochCache, type EpochEntry } from '../log/leader-epochs.ts';
import {
  EPOCHS_FILE,
  METADATA_FILE,
  encodePartitionMetadata,
  offsetName,
  parseOffsetName,
} from '../log/local/partition/partition-files.ts';
import type { PartitionId } from '../log/partition-log.ts';
import { decodeProducerSnapshot } from '../partition/producer-snapshot.ts';
import { AdoptError } from './adopt-error.ts';
import { adoptSegment, writeSynced, type AdoptedSegment, type PartitionScan } from './adopt-segment.ts';
import { parseEpochsFile } from './kafka-text-files.ts';
import { TransactionScan } from './transaction-scan.ts';

const KEPT_SNAPSHOTS = 2;

export interface PartitionToAdopt {
  readonly id: PartitionId;
  readonly directory: string;
  /** From `log-start-offset-checkpoint`. Defaults to the base offset of the first segment. */
  readonly startOffset: number | undefined;
  /**
   * The offset up to which the log was durable, if recorded. After a clean shutdown, this is the log end
   * offset.
   */
  readonly recoveryPoint: number | undefined;
  /** From `cleaner-offset-checkpoint`. */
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
  /** -1 if no batch has a producer ID. */
  readonly maxProducerId: number;
  readonly notices: readonly string[];
}

/** @throws DiskError, or AdoptError `DAMAGED`, `UNSUPPORTED` or `TARGET` */
export async function adoptPartition(source: PartitionToAdopt, target: AdoptTarget): Promise<AdoptedPartition> {
  const { disk } = target;
  const names = (await disk.list(source.directory)).map((entry) => entry.name);
  const unfinished = names.find((name) => name.endsWith('.swap'));
  if (unfinished !== undefined) {
    throw new AdoptError(
      'DAMAGED',
      `${source.directory}/${unfinished}: Kafka crashed while installing a compacted segment. Start ` + 'Kafka once to finish that, then shut it down cleanly.',
    );
  }
  const bases = names
    .map(parseOffsetName)
    .filter((parsed) => parsed?.suffix === 'log')
    .map((parsed) => parsed!.offset)
    .sort((a, b) => a - b);
  if (target.directory !== undefined && bases.length > 0) await disk.makeDirectory(target.directory);
  const importer = new PartitionImporter(source, target, bases);
  await importer.importSegments();
  const snapshots = await adoptSnapshots(source, target, names, importer);
  const checkpoint = await importer.finish(snapshots);
  return { checkpoint, maxProducerId: importer.scan.maxProducerId, notices: importer.notices };
}

class PartitionImporter {
  readonly notices: string[] = [];
  readonly scan: PartitionScan;
  readonly #source: PartitionToAdopt;
  readonly #target: AdoptTarget;
  readonly #bases: readonly number[];
  #size = 0;
  #startOffset: number;

  constructor(source: PartitionToAdopt, target: AdoptTarget, bases: readonly number[]) {
    this.#source = source;
    this.#target = target;
    this.#bases = bases;
    const first = bases[0] ?? 0;
    this.#startOffset = Math.max(first, source.startOffset ?? first);
    this.scan = {
      nextOffset: first,
      gaps: false,
      maxProducerId: -1,
      batches: 0,
      epochs: new LeaderEpochCache(),
      transactions: new TransactionScan(),
    };
  }

  get startOffset(): number {
    return this.#startOffset;
  }

  async importSegments(): Promise<void> {
    const { clean, recoveryPoint = 0, directory, startOffset } = this.#source;
    for (const [i, base] of this.#bases.entries()) {
      this.#checkFollows(base);
      const last = i === this.#bases.length - 1;
      const segment = await adoptSegment(
        {
          disk: this.#target.disk,
          directory,
          baseOffset: base,
          indexIntervalBytes: this.#source.indexIntervalBytes,
          progress: this.#target.progress,
        },
        this.scan,
        this.#target.directory,
        // Never link the active segment, because Kafka would append to it if restarted.
        this.#target.link && !last ? 'link' : 'copy',
      );
      this.#size += segment.size;
      if (segment.size === 0) await this.#removeEmpty(base);
      if (segment.problem !== undefined) {
        await this.#truncateAt(base, segment, i);
        break;
      }
    }
    const end = this.scan.nextOffset;
    if (clean && this.#source.recoveryPoint !== undefined && end < recoveryPoint) {
      throw this.#corruptionError(
        `${directory} ends at offset ${end}, but Kafka recorded ${recoveryPoint} at shutdown, so a ` + 'segment is missing',
      );
    }
    if ((startOffset ?? 0) > end) {
      throw this.#corruptionError(`${directory} ends at offset ${end}, but Kafka recorded the start offset ${startOffset}`);
    }
  }

  /**
   * Handles an invalid batch in segment `index`. It is acceptable only after an unclean shutdown and above
   * the recovery point.
   */
  async #truncateAt(base: number, segment: AdoptedSegment, index: number): Promise<void> {
    const { clean, recoveryPoint, directory } = this.#source;
    const path = `${directory}/${offsetName(base)}.log`;
    const problem = `${path} is corrupt at byte ${segment.size}: ${describeBatchFailure(segment.problem!)}`;
    const end = this.scan.nextOffset;
    if (clean) throw this.#corruptionError(`${problem}, although Kafka shut down cleanly`);
    if (end < (recoveryPoint ?? 0)) {
      throw this.#corruptionError(
        `${problem}. This is at offset ${end}, below the recovery point ${recoveryPoint}`,
      );
    }
    const later = this.#bases.length - 1 - index;
    const laterSegments = later > 0 ? ` and ${later} later segments` : '';
    this.notices.push(
      `${path}: truncated at byte ${segment.size} of ${segment.fileSize}${laterSegments} (offset ${end}): ` + `${describeBatchFailure(segment.problem!)}. Kafka did not shut down cleanly, and its own recovery would ` + 'do the same.',
    );
  }

  /** Moldau creates a segment's files with its first batch, so empty segments are not kept. */
  async #removeEmpty(base: number): Promise<void> {
    const { disk, directory } = this.#target;
    if (directory === undefined) return;
    for (const suffix of ['.log', '.index', '.timeindex', '.txnindex']) {
      await disk.remove(`${directory}/${offsetName(base)}${suffix}`);
    }
  }

  #checkFollows(base: number): void {
    const { directory, mayHaveGaps } = this.#source;
    const end = this.scan.nextOffset;
    const path = `${directory}/${offsetName(base)}.log`;
    if (base < end) {
      throw this.#corruptionError(
        `${path} starts at offset ${base}, but the previous segment ends at ${end}`,
      );
    }
    if (base === end) return;
    if (!mayHaveGaps) {
      throw new AdoptError(
        'DAMAGED',
        `A segment is missing: ${path} follows offset ${end}, and the topic is not compacted. Restore ` + 'the file, or use --allow-gaps if the topic used to be compacted.',
      );
    }
    this.scan.gaps = true;
    this.scan.nextOffset = base;
  }

  #corruptionError(problem: string): AdoptError {
    return new AdoptError(
      'DAMAGED',
      `${problem}. Nothing was adopted. Restore the partition directory from a backup or another ` + 'replica, or select other topics with --topic.',
    );
  }

  async finish(snapshot: PartitionCheckpoint['snapshot']): Promise<PartitionCheckpoint> {
    const { id, cleanedTo } = this.#source;
    const { disk, directory } = this.#target;
    const endOffset = this.scan.nextOffset;
    const epochs = new LeaderEpochCache(await this.#epochs(endOffset));
    epochs.truncateFromEnd(endOffset);
    epochs.truncateFromStart(this.#startOffset);
    if (directory !== undefined && this.#bases.length > 0) {
      await writeSynced(disk, `${directory}/${METADATA_FILE}`, encodePartitionMetadata(id));
      await writeSynced(disk, `${directory}/${EPOCHS_FILE}`, epochs.encode());
      await disk.syncDirectory(directory);
    }
    for (const [producerId, offset] of this.scan.transactions.open) {
      this.notices.push(
        `${id.topic}-${id.partition}: producer ${producerId} has an open transaction from offset ` + `${offset}. read_committed consumers stop there until it ends.`,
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
      ...(this.scan.gaps || cleanedTo !== undefined
        ? {
            compaction: {
              cleanedTo: Math.min(Math.max(cleanedTo ?? 0, this.#startOffset), endOffset),
              gapsBelow: this.scan.gaps ? endOffset : 0,
            },
          }
        : {}),
    };
  }

  /** Uses Kafka's epoch file if it agrees with the batches. Otherwise derives the epochs from the batches. */
  async #epochs(endOffset: number): Promise<readonly EpochEntry[]> {
    const seen = this.scan.epochs.entries;
    const content = await readFileIfExists(this.#target.disk, `${this.#source.directory}/${EPOCHS_FILE}`);
    const stored = content === undefined ? undefined : parseEpochsFile(content);
    const kept = stored?.filter((entry) => entry.startOffset < endOffset);
    const agrees = seen.at(-1) === undefined || (kept?.at(-1)?.epoch ?? -1) >= seen.at(-1)!.epoch;
    return kept !== undefined && agrees ? kept : seen;
  }
}

/** Copies the newest producer snapshots and returns the newest one for the checkpoint. */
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
    for (const producerId of producers.keys()) {
      importer.scan.maxProducerId = Math.max(importer.scan.maxProducerId, producerId);
    }
    if (target.directory !== undefined) await writeSynced(target.disk, `${target.directory}/${name}`, content);
    newest ??= { offset, stored: true };
    kept += 1;
  }
  return newest;
}
