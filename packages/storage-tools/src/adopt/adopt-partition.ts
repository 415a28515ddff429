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
  ABORTED_ENTRY_BYTES,
  type AbortedTransaction,
  decodeAborted,
  decodeProducerSnapshot,
  describeBatchFailure,
  encodeAborted,
  encodePartitionMetadata,
  type EpochEntry,
  EPOCHS_FILE,
  LeaderEpochCache,
  METADATA_FILE,
  OffsetIndex,
  offsetName,
  parseOffsetName,
  type PartitionCheckpoint,
  type PartitionId,
  readMarker,
  scanBatches,
  SegmentProgress,
  TimeIndex,
} from '@moldau/broker/storage';
import {
  batchBaseOffset,
  type BatchFailure,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerId,
  SCHEMA_REGISTRY_PRODUCER_ID,
} from '@moldau/protocol/records';
import { type Disk, type DiskFile, readFileIfExists } from '@moldau/runtime';
import { AdoptError } from './adopt-error.ts';
import { parseEpochsFile } from './kafka-log-dir.ts';

// TransactionScan finds the aborted and open transactions of a partition while its batches are scanned.
//
// It merges its results with Kafka's `.txnindex` files, because neither is complete. The files can lack
// entries after a crash. The scan cannot see the start of a transaction that began before the first remaining
// batch.
//
// Invariants: aborted transactions are sorted by the offset of their abort marker.

class TransactionScan {
  /** The first offset of each producer's open transaction. */
  readonly #open = new Map<number, number>();
  #aborted: AbortedTransaction[] = [];

  /** Maps the ID of each producer with an open transaction to the transaction's first offset. */
  get open(): ReadonlyMap<number, number> {
    return this.#open;
  }

  addBatch(bytes: Uint8Array, at: number): void {
    if (!batchIsTransactional(bytes, at)) return;
    const producerId = batchProducerId(bytes, at);
    const offset = batchBaseOffset(bytes, at);
    if (!batchIsControl(bytes, at)) {
      if (!this.#open.has(producerId)) this.#open.set(producerId, offset);
      return;
    }
    const marker = readMarker(bytes, at);
    const firstOffset = this.#open.get(producerId);
    if (marker === undefined) return;
    this.#open.delete(producerId);
    if (marker.committed || firstOffset === undefined) return;
    let lastStableOffset = offset + 1;
    for (const other of this.#open.values()) lastStableOffset = Math.min(lastStableOffset, other);
    this.#aborted.push({ producerId, firstOffset, lastOffset: offset, lastStableOffset });
  }

  /**
   * Merges the aborted transactions found since the last call with the `stored` entries from a `.txnindex`
   * file. Returns those whose abort marker is below `endOffset`.
   */
  drainAborted(stored: readonly AbortedTransaction[], endOffset: number): AbortedTransaction[] {
    const byMarker = new Map(stored.map((entry) => [entry.lastOffset, entry]));
    for (const entry of this.#aborted) {
      const known = byMarker.get(entry.lastOffset);
      // The `.txnindex` entry can have an earlier first offset, in a segment that has since been deleted.
      const firstOffset = Math.min(entry.firstOffset, known?.firstOffset ?? Infinity);
      byMarker.set(entry.lastOffset, { ...entry, firstOffset });
    }
    this.#aborted = [];
    return [...byMarker.values()]
      .filter((entry) => entry.lastOffset < endOffset)
      .sort((a, b) => a.lastOffset - b.lastOffset);
  }
}

/** Decodes a `.txnindex` file up to its first invalid entry. */
function decodeTransactionIndex(content: Uint8Array, baseOffset: number): AbortedTransaction[] {
  const entries: AbortedTransaction[] = [];
  for (let at = 0; at + ABORTED_ENTRY_BYTES <= content.length; at += ABORTED_ENTRY_BYTES) {
    const entry = decodeAborted(content, at, (entries.at(-1)?.lastOffset ?? baseOffset - 1) + 1);
    if (entry === undefined) break;
    entries.push(entry);
  }
  return entries;
}

// `adoptSegment` imports one Kafka segment. It verifies every batch while copying or hard-linking the `.log`
// file. The indexes are rebuilt during the same scan, so we do not have to trust Kafka's index files.
//
// Invariant: every batch in the target was valid when it was read.

/** State accumulated across the segments of a partition. */
interface PartitionScan {
  /** The minimum base offset of the next batch. */
  nextOffset: number;
  /** True if an offset gap was found. */
  hasGaps: boolean;
  maxProducerId: number;
  batches: number;
  readonly epochs: LeaderEpochCache;
  readonly transactions: TransactionScan;
}

interface SegmentSource {
  readonly disk: Disk;
  readonly directory: string;
  readonly baseOffset: number;
  readonly indexIntervalBytes: number;
  /** Reports progress. Called with the number of bytes read since the previous call. */
  readonly progress: (bytes: number) => void;
}

interface AdoptedSegment {
  /** Total size of the valid batches. */
  readonly size: number;
  readonly fileSize: number;
  readonly problem: BatchFailure | undefined;
}

/**
 * Imports the segment.
 * @param targetDirectory the partition's new directory, or undefined for a dry run
 * @throws DiskError, or AdoptError `UNSUPPORTED` or `DAMAGED`
 */
async function adoptSegment(
  source: SegmentSource,
  scan: PartitionScan,
  targetDirectory: string | undefined,
  mode: 'copy' | 'link',
): Promise<AdoptedSegment> {
  const { disk, directory, baseOffset } = source;
  const name = offsetName(baseOffset);
  const path = `${directory}/${name}.log`;
  const file = await disk.open(path, { mode: 'read' });
  const copy =
    targetDirectory !== undefined && mode === 'copy'
      ? await disk.open(`${targetDirectory}/${name}.log`, { mode: 'create' })
      : undefined;
  const writer = copy === undefined ? undefined : new BufferedWriter(copy);
  try {
    const fileSize = await file.size();
    const indexes = new IndexBuilder(baseOffset, source.indexIntervalBytes);
    const { position: size, problem } = await scanBatches(file, async (bytes, at, position, length) => {
      checkOrder(scan, batchBaseOffset(bytes, at), path, position);
      updateScan(scan, bytes, at);
      indexes.addBatch(bytes, at, position, length);
      await writer?.add(bytes.subarray(at, at + length));
      source.progress(length);
    });
    await writer?.flush();
    if (problem === 'old-magic') {
      throw new AdoptError(
        'UNSUPPORTED',
        `${path} has a batch in message format v0 or v1 at byte ${size}, which Kafka 4 and Moldau ` +
          'cannot read. Copy the records to a new topic with a Kafka 3 client ' +
          '(log.message.format.version 3.0), then adopt the new topic.',
      );
    }
    await copy?.sync();
    if (targetDirectory !== undefined && mode === 'link') {
      // A link would include the invalid tail, and truncating it would change Kafka's file.
      if (problem === undefined) await link(disk, path, `${targetDirectory}/${name}.log`);
      else await copyValidBatches(disk, file, `${targetDirectory}/${name}.log`);
    }
    if (targetDirectory !== undefined) {
      await indexes.write(disk, `${targetDirectory}/${name}`);
      const stored = await readFileIfExists(disk, `${directory}/${name}.txnindex`);
      const aborted = scan.transactions.drainAborted(
        decodeTransactionIndex(stored ?? new Uint8Array(0), baseOffset),
        scan.nextOffset,
      );
      if (aborted.length > 0)
        await writeSynced(disk, `${targetDirectory}/${name}.txnindex`, encodeAborted(aborted));
    }
    return { size, fileSize, problem };
  } finally {
    await closeAll(file, copy);
  }
}

/** Copies the batches that precede the first invalid one to a new file. */
async function copyValidBatches(disk: Disk, from: DiskFile, to: string): Promise<void> {
  const copy = await disk.open(to, { mode: 'create' });
  try {
    const writer = new BufferedWriter(copy);
    await scanBatches(from, (bytes, at, _, length) => writer.add(bytes.subarray(at, at + length)));
    await writer.flush();
    await copy.sync();
  } finally {
    await copy.close();
  }
}

async function link(disk: Disk, from: string, to: string): Promise<void> {
  try {
    await disk.link(from, to);
  } catch (error) {
    throw new AdoptError(
      'TARGET',
      `Cannot hard-link ${from} into the data directory (${(error as Error).message}). Both must be ` +
        'on the same file system, and you need permission to link. Use --copy instead.',
      { cause: error },
    );
  }
  // Sync the linked file, because its data might still be only in the page cache.
  const file = await disk.open(to, { mode: 'read' });
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

function checkOrder(scan: PartitionScan, offset: number, path: string, position: number): void {
  if (offset < scan.nextOffset) {
    throw new AdoptError(
      'DAMAGED',
      `${path}: the batch at byte ${position} starts at offset ${offset}, but the previous batch ` +
        `ended at ${scan.nextOffset - 1}. The files belong to different logs. Restore the directory ` +
        'from a backup or another replica.',
    );
  }
  if (offset > scan.nextOffset) scan.hasGaps = true;
}

function updateScan(scan: PartitionScan, bytes: Uint8Array, at: number): void {
  scan.nextOffset = batchLastOffset(bytes, at) + 1;
  scan.batches += 1;
  scan.epochs.assign(batchLeaderEpoch(bytes, at), batchBaseOffset(bytes, at));
  noteProducerId(scan, batchProducerId(bytes, at));
  scan.transactions.addBatch(bytes, at);
}

/** The schema registry's producer id is a constant, so it says nothing about the allocated ids. */
function noteProducerId(scan: PartitionScan, producerId: number): void {
  if (producerId !== SCHEMA_REGISTRY_PRODUCER_ID)
    scan.maxProducerId = Math.max(scan.maxProducerId, producerId);
}

async function closeAll(...files: readonly (DiskFile | undefined)[]): Promise<void> {
  for (const file of files) await file?.close();
}

async function writeSynced(disk: Disk, path: string, content: Uint8Array): Promise<void> {
  const file = await disk.open(path, { mode: 'create' });
  try {
    if (content.length > 0) await file.write([content], 0);
    await file.sync();
  } finally {
    await file.close();
  }
}

const WRITE_BUFFER_BYTES = 1024 * 1024;

/** Buffers sequential writes, so that small batches do not cost one system call each. */
class BufferedWriter {
  readonly #file: DiskFile;
  readonly #buffer = new Uint8Array(WRITE_BUFFER_BYTES);
  #buffered = 0;
  #position = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  /** Appends the bytes to the file. The caller can reuse `chunk` once the promise resolves. */
  async add(chunk: Uint8Array): Promise<void> {
    if (this.#buffered + chunk.length > WRITE_BUFFER_BYTES) await this.flush();
    if (chunk.length > WRITE_BUFFER_BYTES) {
      await this.#write(chunk);
    } else {
      this.#buffer.set(chunk, this.#buffered);
      this.#buffered += chunk.length;
    }
  }

  async flush(): Promise<void> {
    const buffered = this.#buffer.subarray(0, this.#buffered);
    this.#buffered = 0;
    if (buffered.length > 0) await this.#write(buffered);
  }

  async #write(chunk: Uint8Array): Promise<void> {
    await this.#file.write([chunk], this.#position);
    this.#position += chunk.length;
  }
}

/** Builds a segment's offset and time indexes as the broker would. */
class IndexBuilder {
  readonly #baseOffset: number;
  readonly #indexIntervalBytes: number;
  readonly #progress = new SegmentProgress();
  readonly #offsets = new OffsetIndex();
  readonly #times = new TimeIndex();

  constructor(baseOffset: number, indexIntervalBytes: number) {
    this.#baseOffset = baseOffset;
    this.#indexIntervalBytes = indexIntervalBytes;
  }

  addBatch(bytes: Uint8Array, at: number, position: number, length: number): void {
    const baseOffset = batchBaseOffset(bytes, at);
    const lastOffset = batchLastOffset(bytes, at);
    const maxTimestamp = batchMaxTimestamp(bytes, at);
    if (this.#progress.advance({ baseOffset, lastOffset, maxTimestamp }, length, this.#indexIntervalBytes)) {
      this.#offsets.append(lastOffset - this.#baseOffset, position);
      this.#appendTimeEntry();
    }
  }

  async write(disk: Disk, stem: string): Promise<void> {
    this.#appendTimeEntry();
    await writeSynced(disk, `${stem}.index`, this.#offsets.encode(0));
    await writeSynced(disk, `${stem}.timeindex`, this.#times.encode(0));
  }

  #appendTimeEntry(): void {
    this.#times.append(this.#progress.maxTimestamp, this.#progress.maxTimestampOffset - this.#baseOffset);
  }
}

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
  readonly notices: readonly string[];
}

/** @throws DiskError, or AdoptError `DAMAGED`, `UNSUPPORTED` or `TARGET` */
export async function adoptPartition(
  source: PartitionToAdopt,
  target: AdoptTarget,
): Promise<AdoptedPartition> {
  const { disk } = target;
  const names = (await disk.list(source.directory)).map((entry) => entry.name);
  const unfinished = names.find((name) => name.endsWith('.swap'));
  if (unfinished !== undefined) {
    throw new AdoptError(
      'DAMAGED',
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
  return { checkpoint, maxProducerId: importer.scan.maxProducerId, notices: importer.notices };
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
        'DAMAGED',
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
      'DAMAGED',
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
