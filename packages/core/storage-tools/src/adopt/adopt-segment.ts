// `adoptSegment` imports one Kafka segment. It verifies every batch while copying or hard-linking the `.log`
// file. The indexes are rebuilt during the same scan, so we do not have to trust Kafka's index files.
//
// Invariants:
// - Every batch in the target was valid when it was read.
// - Aborted transactions are sorted by the offset of their abort marker.
import {
  ABORTED_ENTRY_BYTES,
  type AbortedTransaction,
  decodeAborted,
  encodeAborted,
  encodeAbortedChecksums,
  type LeaderEpochCache,
  OffsetIndex,
  offsetName,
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

/** State accumulated across the segments of a partition. */
export interface PartitionScan {
  /** The minimum base offset of the next batch. */
  nextOffset: number;
  /** True if an offset gap was found. */
  hasGaps: boolean;
  maxProducerId: number;
  batches: number;
  /** The highest timestamp of the first segment that has one. Retention deletes that segment first. */
  firstSegmentMs: number | undefined;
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

export interface AdoptedSegment {
  /** Total size of the valid batches. */
  readonly size: number;
  readonly fileSize: number;
  readonly problem: BatchFailure | undefined;
}

/**
 * Imports the segment.
 * @param targetDirectory the partition's new directory, or undefined for a dry run
 * @throws DiskError, or AdoptError `UNSUPPORTED` or `CORRUPT_SOURCE`
 */
export async function adoptSegment(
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
    if (indexes.maxTimestamp >= 0) scan.firstSegmentMs ??= indexes.maxTimestamp;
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
      if (aborted.length > 0) {
        const entries = encodeAborted(aborted);
        await writeSynced(disk, `${targetDirectory}/${name}.txnindex`, entries);
        await writeSynced(disk, `${targetDirectory}/${name}.txncrc`, encodeAbortedChecksums(entries));
      }
    }
    return { size, fileSize, problem };
  } finally {
    await closeAll(file, copy);
  }
}

/**
 * Finds the aborted and open transactions of a partition while its batches are scanned.
 *
 * It merges its results with Kafka's `.txnindex` files, because neither is complete. The files can lack
 * entries after a crash. The scan cannot see the start of a transaction that began before the first remaining
 * batch.
 */
export class TransactionScan {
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
      'INVALID_TARGET',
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
      'CORRUPT_SOURCE',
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
export function noteProducerId(scan: PartitionScan, producerId: number): void {
  if (producerId !== SCHEMA_REGISTRY_PRODUCER_ID)
    scan.maxProducerId = Math.max(scan.maxProducerId, producerId);
}

async function closeAll(...files: readonly (DiskFile | undefined)[]): Promise<void> {
  for (const file of files) await file?.close();
}

export async function writeSynced(disk: Disk, path: string, content: Uint8Array): Promise<void> {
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

  get maxTimestamp(): number {
    return this.#progress.maxTimestamp;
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
