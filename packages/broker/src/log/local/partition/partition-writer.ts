// Writes one partition's batches to its segments.
//
// - A flush writes batches that are already durable in the WAL, in large, unsynced writes.
// - A direct write stores and syncs a large commit in the segment instead of the WAL. It takes effect only
//   when the whole group commit succeeds.
//
// Invariants:
// - A file is created only for durable batches, so discarded batches never leave a file.
// - Uncommitted bytes at the end of a segment are truncated before the segment is finished.
import assert from 'node:assert/strict';

import type { AppendedBatch } from '../../partition-log.ts';
import { isCorruption } from './damage.ts';
import type { DirectTarget, DirectWrite } from '../wal/group-commit.ts';
import type { LogState } from './log-state.ts';
import { METADATA_FILE, encodePartitionMetadata } from './partition-files.ts';
import type { Segment } from '../segment/segment.ts';
import { writeFileUnsynced } from '@moldau/runtime/small-files.ts';

/** The maximum number of buffers per write (IOV_MAX). */
const FLUSH_BATCHES = 1024;
/** A direct write is not used for more batches than this, including the unflushed ones. */
const DIRECT_BATCHES = 4096;
/** The size of one flush write. It may be exceeded by one batch. */
const FLUSH_BYTES = 8 * 1024 * 1024;

export class PartitionWriter {
  /** True if the partition directory exists. */
  directoryCreated: boolean;
  /** True once a checkpoint has synced the parent directory. */
  directoryDurable: boolean;
  readonly #log: LogState;
  #checkpointRequested = false;

  constructor(log: LogState, directoryDurable: boolean) {
    this.#log = log;
    this.directoryCreated = directoryDurable;
    this.directoryDurable = directoryDurable;
  }

  /** Writes the durable batches. The caller must hold the I/O mutex. */
  async flush(): Promise<void> {
    const { tail } = this.#log;
    while (tail.written < tail.durable && !this.#log.removed) {
      const first = tail.at(tail.written);
      const segment = this.#log.segments.find(first.baseOffset);
      assert(segment !== undefined, `no segment of ${this.#log.directory} for offset ${first.baseOffset}`);
      const next = this.#log.segments.after(segment);
      const batches: AppendedBatch[] = [];
      let bytes = 0;
      for (
        let i = tail.written;
        i < tail.durable && batches.length < FLUSH_BATCHES && bytes < FLUSH_BYTES;
        i++
      ) {
        const batch = tail.at(i);
        if (next !== undefined && batch.baseOffset >= next.baseOffset) break;
        batches.push(batch);
        bytes += batch.bytes.length;
      }
      await this.finishBefore(segment);
      if (!segment.created) await this.#prepareDirectory();
      await segment.write(batches, this.#log.config.indexIntervalBytes);
      this.#log.newSegments.delete(segment.baseOffset);
      tail.written += batches.length;
      this.#log.context.memory.written(bytes);
      await segment.indexes.write(false);
    }
  }

  /** Truncates the segments before `segment` and completes their indexes. */
  async finishBefore(segment: Segment): Promise<void> {
    for (const earlier of this.#log.segments.unfinishedBefore(segment)) {
      if (!earlier.created) continue;
      await earlier.trim();
      await earlier.indexes.write(true);
      earlier.finished = true;
    }
  }

  directTarget(from: number): DirectTarget | undefined {
    const { tail } = this.#log;
    if (this.#log.offlineError !== undefined) return undefined;
    const segment = this.#log.segments.active!;
    const first = tail.at(Math.min(tail.written, from));
    if (first.baseOffset < segment.baseOffset || tail.end - tail.written > DIRECT_BATCHES) return undefined;
    if (!segment.entryDurable || !this.directoryDurable) {
      // Files are created only for durable batches, and these could still be discarded.
      this.#requestCheckpoint();
      return undefined;
    }
    let bytes = 0;
    for (let i = from; i < tail.end; i++) bytes += tail.at(i).bytes.length;
    return { segmentBase: segment.baseOffset, position: segment.planned.size - bytes };
  }

  /**
   * Requests a checkpoint that makes the active segment's file durable, so that the next large commit can be
   * written directly.
   */
  #requestCheckpoint(): void {
    if (this.#checkpointRequested) return;
    this.#checkpointRequested = true;
    this.#log.context
      .awaitCheckpoint(this.#log.member)
      .catch(() => {})
      .finally(() => {
        this.#checkpointRequested = false;
      });
  }

  async writeDirect(upTo: number, target: DirectTarget): Promise<DirectWrite> {
    const unlock = await this.#log.io.acquire();
    const segment = this.#log.segments.find(target.segmentBase)!;
    const { tail } = this.#log;
    const batches: AppendedBatch[] = [];
    let bytes = 0;
    for (let i = tail.written; i < upTo; i++) {
      batches.push(tail.at(i));
      bytes += tail.at(i).bytes.length;
    }
    const abandon = (): void => {
      segment.abandonWrite();
      unlock();
    };
    try {
      await this.finishBefore(segment);
      await segment.prepareToWrite();
      if (this.#log.context.config.durability === 'fsync') await segment.writeUncommittedDurably(batches);
      else await segment.writeUncommitted(batches);
    } catch (error) {
      abandon();
      throw isCorruption(error) ? this.#log.takeOffline(error) : error;
    }
    const commit = (): void => {
      segment.commitWrite(batches, this.#log.config.indexIntervalBytes);
      // The segment is fully synced. No flush can have written to it, because this write holds the I/O mutex.
      if (this.#log.context.config.durability === 'fsync') segment.dirty = false;
      this.#log.newSegments.delete(segment.baseOffset);
      tail.written = upTo;
      this.#log.context.memory.written(bytes);
      unlock();
    };
    return { commit, abandon };
  }

  async #prepareDirectory(): Promise<void> {
    this.#log.directoryChanged = true;
    if (this.directoryCreated) return;
    const { disk } = this.#log.context;
    await disk.makeDirectory(this.#log.directory);
    await writeFileUnsynced(disk, `${this.#log.directory}/${METADATA_FILE}`, encodePartitionMetadata(this.#log.id));
    this.directoryCreated = true;
  }
}
