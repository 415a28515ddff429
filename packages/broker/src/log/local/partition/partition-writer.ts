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
import { isDamage } from './damage.ts';
import type { DirectTarget, DirectWrite } from '../wal/group-commit.ts';
import type { LogState } from './log-state.ts';
import { METADATA_FILE, encodePartitionMetadata } from './partition-files.ts';
import type { Segment } from '../segment/segment.ts';
import { writeHint } from '@moldau/runtime/small-files.ts';

/** The maximum number of buffers per write (IOV_MAX). */
const FLUSH_BATCHES = 1024;
/** A direct write is not used for more batches than this, including the unflushed ones. */
const DIRECT_BATCHES = 4096;
/** The size of one flush write. It may be exceeded by one batch. */
const FLUSH_BYTES = 8 * 1024 * 1024;

export class PartitionWriter {
  /** True if the partition directory exists. */
  folderMade: boolean;
  /** True once a checkpoint has synced the parent directory. */
  folderDurable: boolean;
  readonly #log: LogState;
  #settlingSoon = false;

  constructor(log: LogState, folderDurable: boolean) {
    this.#log = log;
    this.folderMade = folderDurable;
    this.folderDurable = folderDurable;
  }

  /** Writes the durable batches. The caller must hold the I/O mutex. */
  async flush(): Promise<void> {
    const { tail } = this.#log;
    while (tail.written < tail.durable && !this.#log.gone) {
      const first = tail.at(tail.written);
      const segment = this.#log.segments.find(first.baseOffset);
      assert(segment !== undefined, `no segment of ${this.#log.folder} for offset ${first.baseOffset}`);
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
      if (!segment.created) await this.#prepareFolder();
      await segment.write(batches, this.#log.config.indexIntervalBytes);
      this.#log.newSegments.delete(segment.baseOffset);
      tail.written += batches.length;
      this.#log.context.memory.written(bytes);
      await segment.indexes.write(false);
    }
  }

  /** Truncates the segments before `segment` and completes their indexes. */
  async finishBefore(segment: Segment): Promise<void> {
    for (const before of this.#log.segments.unfinishedBefore(segment)) {
      if (!before.created) continue;
      await before.trim();
      await before.indexes.write(true);
      before.finished = true;
    }
  }

  directTarget(from: number): DirectTarget | undefined {
    const { tail } = this.#log;
    if (this.#log.damage !== undefined) return undefined;
    const segment = this.#log.segments.active!;
    const first = tail.at(Math.min(tail.written, from));
    if (first.baseOffset < segment.baseOffset || tail.end - tail.written > DIRECT_BATCHES) return undefined;
    if (!segment.entryDurable || !this.folderDurable) {
      // Files are created only for durable batches, and these could still be discarded.
      this.#settleSoon();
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
  #settleSoon(): void {
    if (this.#settlingSoon) return;
    this.#settlingSoon = true;
    this.#log.context
      .checkpointed(this.#log.member)
      .catch(() => {})
      .finally(() => {
        this.#settlingSoon = false;
      });
  }

  async writeDirect(upTo: number, target: DirectTarget): Promise<DirectWrite> {
    const end = await this.#log.io.turn();
    const segment = this.#log.segments.find(target.segmentBase)!;
    const { tail } = this.#log;
    const batches: AppendedBatch[] = [];
    let bytes = 0;
    for (let i = tail.written; i < upTo; i++) {
      batches.push(tail.at(i));
      bytes += tail.at(i).bytes.length;
    }
    const abandon = (): void => {
      segment.abandonBehind();
      end();
    };
    try {
      await this.finishBefore(segment);
      await segment.prepareToWrite();
      if (this.#log.context.settings.durability === 'fsync') await segment.writeBehindDurably(batches);
      else await segment.writeBehind(batches);
    } catch (error) {
      abandon();
      throw isDamage(error) ? this.#log.takeOut(error) : error;
    }
    const commit = (): void => {
      segment.wrote(batches, this.#log.config.indexIntervalBytes);
      // The segment is fully synced. No flush can have written to it, because this write holds the I/O mutex.
      if (this.#log.context.settings.durability === 'fsync') segment.dirty = false;
      this.#log.newSegments.delete(segment.baseOffset);
      tail.written = upTo;
      this.#log.context.memory.written(bytes);
      end();
    };
    return { commit, abandon };
  }

  async #prepareFolder(): Promise<void> {
    this.#log.folderChanged = true;
    if (this.folderMade) return;
    const { disk } = this.#log.context;
    await disk.makeDirectory(this.#log.folder);
    await writeHint(disk, `${this.#log.folder}/${METADATA_FILE}`, encodePartitionMetadata(this.#log.id));
    this.folderMade = true;
  }
}
