// Writes the surviving batches of one or more segments to a `.log.cleaned` file, in large blocks.
//
// Invariants: once `finish` resolves, the file contents are durable. The directory entries are not yet.
import { DiskError } from '@moldau/runtime';
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch } from '@moldau/protocol/records/batch-header.ts';

import type { AbortedTransaction } from '../../aborted-transaction.ts';
import type { AppendedBatch } from '../../partition-log.ts';
import { recordsMaxTimestamp } from '../../batch-check.ts';
import type { LogState } from '../partition/log-state.ts';
import { Segment } from '../segment/segment.ts';
import { SegmentProgress } from '../segment/segment-progress.ts';
import { writeAborted } from '../segment/transaction-index-file.ts';

const BLOCK_BYTES = 1024 * 1024;
/** The maximum number of buffers per write (IOV_MAX). */
const BLOCK_BATCHES = 1024;

export class CleanedSegmentWriter {
  readonly segment: Segment;
  /** True if a batch was removed or rewritten. */
  changed = false;
  /** The aborted transactions that consumers still need. */
  readonly aborted: AbortedTransaction[] = [];
  readonly #log: LogState;
  #block = new Uint8Array(0);
  #used = 0;
  #batches: AppendedBatch[] = [];

  constructor(log: LogState, baseOffset: number) {
    this.#log = log;
    this.segment = Segment.cleaned(log.context.files, log.directory, baseOffset);
  }

  /** Total size of the batches added so far. */
  get size(): number {
    return this.segment.written.size + this.#used;
  }

  /** Appends a copy of the batch at `at`. */
  async add(bytes: Uint8Array, at: number, size: number): Promise<void> {
    if (this.#used + size > this.#block.length || this.#batches.length === BLOCK_BATCHES) {
      await this.#write();
      if (size > this.#block.length) this.#block = new Uint8Array(Math.max(size, BLOCK_BYTES));
    }
    const copy = this.#block.subarray(this.#used, this.#used + size);
    copy.set(bytes.subarray(at, at + size));
    this.#used += size;
    this.#batches.push({
      bytes: copy,
      baseOffset: batchBaseOffset(copy, 0),
      lastOffset: batchLastOffset(copy, 0),
      leaderEpoch: batchLeaderEpoch(copy, 0),
      maxTimestamp: recordsMaxTimestamp(copy, 0),
    });
  }

  async finish(): Promise<void> {
    const { segment } = this;
    await this.#write();
    this.#block = new Uint8Array(0);
    await this.#guarded(async () => {
      // Create the file even if it is empty. An empty segment stays until it is merged with a neighbor.
      await segment.prepareToWrite();
      if (this.aborted.length > 0) await writeAborted(segment, 0, this.aborted);
      await segment.indexes.write(true);
      await segment.indexes.sync();
      segment.log.dirty = true;
      await segment.sync();
    });
    segment.planned = new SegmentProgress(segment.written);
    segment.finished = true;
    segment.dropIndexes();
  }

  /** Deletes the unused files. If that fails, the next directory scan deletes them. */
  async remove(): Promise<void> {
    await this.segment.destroy().catch(() => {});
  }

  async #write(): Promise<void> {
    if (this.#batches.length === 0) return;
    await this.#guarded(() => this.segment.write(this.#batches, this.#log.config.indexIntervalBytes));
    this.#batches = [];
    this.#used = 0;
  }

  /** A full disk only aborts the compaction. Any other write error fails the engine. */
  async #guarded(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (error instanceof DiskError && error.code === 'NO_SPACE') throw error;
      if (this.#log.removed || this.#log.closed) throw error;
      throw this.#log.context.writeFailed(error);
    }
  }
}
