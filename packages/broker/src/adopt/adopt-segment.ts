// Imports one Kafka segment. Verifies every batch while copying or hard-linking the `.log` file. The indexes
// are rebuilt during the same scan, so Kafka's need not be trusted.
//
// Invariants:
// - Every batch in the target was valid when it was read.
// - The source is never modified.
import type { Disk, DiskFile } from '@moldau/runtime';
import { readFileIfExists } from '@moldau/runtime/small-files.ts';
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';
import type { BatchFailure } from '@moldau/protocol/records/check-batch.ts';
import { scanBatches } from '../log/batch-scan.ts';
import type { LeaderEpochCache } from '../log/leader-epochs.ts';
import { OffsetIndex } from '../log/local/segment/offset-index.ts';
import { offsetName } from '../log/local/partition/partition-files.ts';
import { SegmentProgress } from '../log/local/segment/segment-progress.ts';
import { TimeIndex } from '../log/local/segment/time-index.ts';
import { encodeAborted } from '../log/local/segment/transaction-index.ts';
import { AdoptError } from './adopt-error.ts';
import { decodeTransactionIndex, type TransactionScan } from './transaction-scan.ts';

/** State accumulated across the segments of a partition. */
export interface PartitionScan {
  /** The minimum base offset of the next batch. */
  nextOffset: number;
  /** True if an offset gap was found. */
  gaps: boolean;
  maxProducerId: number;
  batches: number;
  readonly epochs: LeaderEpochCache;
  readonly transactions: TransactionScan;
}

export interface SegmentSource {
  readonly disk: Disk;
  readonly directory: string;
  readonly baseOffset: number;
  readonly indexIntervalBytes: number;
  /** Called with the number of bytes read. */
  readonly progress: (bytes: number) => void;
}

export interface AdoptedSegment {
  /** Total size of the valid batches. */
  readonly size: number;
  readonly fileSize: number;
  readonly problem: BatchFailure | undefined;
}

/**
 * @param to the target directory, or undefined for a dry run
 * @throws DiskError, or AdoptError `UNSUPPORTED` or `DAMAGED`
 */
export async function adoptSegment(
  source: SegmentSource,
  scan: PartitionScan,
  to: string | undefined,
  mode: 'copy' | 'link',
): Promise<AdoptedSegment> {
  const { disk, directory, baseOffset } = source;
  const name = offsetName(baseOffset);
  const path = `${directory}/${name}.log`;
  const file = await disk.open(path, { mode: 'read' });
  const copy =
    to !== undefined && mode === 'copy' ? await disk.open(`${to}/${name}.log`, { mode: 'create' }) : undefined;
  const writer = copy === undefined ? undefined : new BufferedWriter(copy);
  try {
    const fileSize = await file.size();
    const indexes = new IndexBuilder(baseOffset, source.indexIntervalBytes);
    const { position: size, problem } = await scanBatches(file, async (bytes, at, position, length) => {
      checkOrder(scan, batchBaseOffset(bytes, at), path, position);
      updateScan(scan, bytes, at);
      indexes.batch(bytes, at, position, length);
      await writer?.add(bytes.subarray(at, at + length));
      source.progress(length);
    });
    await writer?.flush();
    if (problem === 'old-magic') {
      throw new AdoptError(
        'UNSUPPORTED',
        `${path} has a batch in message format v0 or v1 at byte ${size}, which Kafka 4 and Moldau ` + 'cannot read. Copy the topic to a new one with a Kafka 3 client (log.message.format.version ' + '3.0), then adopt that.',
      );
    }
    await copy?.sync();
    if (to !== undefined && mode === 'link') {
      // Only the active segment can have an invalid tail, and it is never linked.
      if (problem === undefined) await link(disk, path, `${to}/${name}.log`);
    }
    if (to !== undefined) {
      await indexes.write(disk, `${to}/${name}`);
      const stored = await readFileIfExists(disk, `${directory}/${name}.txnindex`);
      const aborted = scan.transactions.drainAborted(
        decodeTransactionIndex(stored ?? new Uint8Array(0), baseOffset),
        scan.nextOffset,
      );
      if (aborted.length > 0) await writeSynced(disk, `${to}/${name}.txnindex`, encodeAborted(aborted));
    }
    return { size, fileSize, problem };
  } finally {
    await closeAll(file, copy);
  }
}

async function link(disk: Disk, from: string, to: string): Promise<void> {
  try {
    await disk.link(from, to);
  } catch (error) {
    throw new AdoptError(
      'TARGET',
      `Cannot hard-link ${from} into the data directory (${(error as Error).message}). Both must be ` + 'on the same file system, and you need permission to link. Use --copy instead.',
      { cause: error },
    );
  }
  // The file's data may be only in the page cache.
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
      `${path}: the batch at byte ${position} starts at offset ${offset}, but the previous batch ` + `ended at ${scan.nextOffset - 1}. The files belong to different logs. Restore the directory ` + 'from a backup or another replica.',
    );
  }
  if (offset > scan.nextOffset) scan.gaps = true;
}

function updateScan(scan: PartitionScan, bytes: Uint8Array, at: number): void {
  scan.nextOffset = batchLastOffset(bytes, at) + 1;
  scan.batches += 1;
  scan.epochs.assign(batchLeaderEpoch(bytes, at), batchBaseOffset(bytes, at));
  scan.maxProducerId = Math.max(scan.maxProducerId, batchProducerId(bytes, at));
  scan.transactions.batch(bytes, at);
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

  /** The caller may reuse `chunk` once this resolves. */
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
  readonly #interval: number;
  readonly #progress = new SegmentProgress();
  readonly #offsets = new OffsetIndex();
  readonly #times = new TimeIndex();

  constructor(baseOffset: number, interval: number) {
    this.#baseOffset = baseOffset;
    this.#interval = interval;
  }

  batch(bytes: Uint8Array, at: number, position: number, length: number): void {
    const baseOffset = batchBaseOffset(bytes, at);
    const lastOffset = batchLastOffset(bytes, at);
    const maxTimestamp = batchMaxTimestamp(bytes, at);
    if (this.#progress.advance({ baseOffset, lastOffset, maxTimestamp }, length, this.#interval)) {
      this.#offsets.append(lastOffset - this.#baseOffset, position);
      this.#addTime();
    }
  }

  async write(disk: Disk, stem: string): Promise<void> {
    this.#addTime();
    await writeSynced(disk, `${stem}.index`, this.#offsets.encode(0));
    await writeSynced(disk, `${stem}.timeindex`, this.#times.encode(0));
  }

  #addTime(): void {
    this.#times.append(this.#progress.maxTimestamp, this.#progress.maxTimestampOffset - this.#baseOffset);
  }
}
