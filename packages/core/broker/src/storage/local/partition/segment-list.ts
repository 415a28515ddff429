// The segments of one partition, oldest first. At startup only the active segment is known, from the
// checkpoint. Older segments are listed on demand, so startup time does not depend on the amount of data.
//
// Invariants:
// - Base offsets increase. The last segment is the active one.
// - A segment that this list has rolled gets no further batches, even if the next batch is discarded.
// - A segment file that a crash has left behind is removed before a later segment is created.
// - No scan runs after `detach`.
import { binarySearch, forEachConcurrent } from '@moldau/primitives';
import { LogError } from '../../partition-log.ts';
import type { PartitionCheckpoint } from '../checkpoint-file.ts';
import { finishSwaps } from '../compaction/swap-record.ts';
import type { FilePool } from '../segment/file-pool.ts';
import { offsetName, parseOffsetName } from './partition-files.ts';
import { Segment } from '../segment/segment.ts';
import { SegmentProgress } from '../segment/segment-progress.ts';
import type { Tail } from '../../tail.ts';

/**
 * The number of directory entries that are processed concurrently. A directory can hold tens of thousands of
 * files.
 */
const SCAN_CONCURRENCY = 16;
const SEGMENT_SUFFIX = /^(?:log|index|timeindex|txnindex|txncrc)$/;

interface SegmentListOwner {
  /** Called once all segments are loaded. */
  onSegmentsLoaded(): void;
}

export class SegmentList {
  readonly #files: FilePool;
  readonly directory: string;
  #segments: Segment[] = [];
  /** True if the directory may hold older segments that have not been loaded. */
  #mayHaveOlderSegments: boolean;
  #loading: Promise<void> | undefined;
  #isDetached = false;

  /**
   * The end offset in the checkpoint from which the log was opened. Segment files that start at or after it
   * and are not in this list are left over from a crash.
   */
  readonly #checkpointEnd: number;
  /** The base offset of the active segment in that checkpoint, or its end offset if it has none. */
  readonly #checkpointBase: number;
  /** The names of the files that can be left over from a crash. Undefined until the directory is listed. */
  #leftovers: Set<string> | undefined;
  /** Segments that start below this offset may have offset gaps. */
  readonly #gapsBelow: number;
  readonly #owner: SegmentListOwner | undefined;

  constructor(
    files: FilePool,
    directory: string,
    checkpoint: Pick<PartitionCheckpoint, 'active' | 'endOffset' | 'compaction'>,
    owner?: SegmentListOwner,
  ) {
    this.#owner = owner;
    const { active } = checkpoint;
    this.#files = files;
    this.directory = directory;
    this.#checkpointEnd = checkpoint.endOffset;
    this.#checkpointBase = active?.baseOffset ?? checkpoint.endOffset;
    this.#mayHaveOlderSegments = checkpoint.endOffset > 0;
    this.#gapsBelow = checkpoint.compaction?.gapsBelow ?? 0;
    if (active !== undefined)
      this.#segments = [new Segment(files, directory, active.baseOffset, active.progress)];
  }

  /** The segments that have been loaded so far, oldest first. */
  get known(): readonly Segment[] {
    return this.#segments;
  }

  get active(): Segment | undefined {
    return this.#segments.at(-1);
  }

  begin(baseOffset: number): Segment {
    const segment = new Segment(this.#files, this.directory, baseOffset);
    // The first push would reserve 17 slots, although most of many partitions have a single segment.
    if (this.#segments.length === 0) this.#segments = [segment];
    else this.#segments.push(segment);
    return segment;
  }

  /** Returns the known segment that contains `offset`. */
  find(offset: number): Segment | undefined {
    return this.#segments[this.#countUpTo(offset) - 1];
  }

  after(segment: Segment): Segment | undefined {
    return this.#segments[this.#countUpTo(segment.baseOffset)];
  }

  /** Returns the segments before `segment` that have not been finished. */
  unfinishedBefore(segment: Segment): readonly Segment[] {
    const found: Segment[] = [];
    for (let i = this.#countUpTo(segment.baseOffset) - 2; i >= 0 && !this.#segments[i]!.finished; i--)
      found.push(this.#segments[i]!);
    return found.reverse();
  }

  /** Counts the segments that start at or before `offset`. */
  #countUpTo(offset: number): number {
    return binarySearch(0, this.#segments.length, (index) => this.#segments[index]!.baseOffset <= offset);
  }

  /** Replaces consecutive segments with their compacted version. */
  replace(replaced: readonly Segment[], segment: Segment): void {
    const at = this.#segments.indexOf(replaced[0]!);
    this.#segments = [...this.#segments.slice(0, at), segment, ...this.#segments.slice(at + replaced.length)];
  }

  /**
   * Drops the unwritten segments that start after `offset`. One that starts at `offset` stays, because a
   * checkpoint may already have omitted the segment before it.
   */
  truncate(offset: number): void {
    this.#segments = this.#segments.filter(
      (segment) => segment.baseOffset <= offset || segment.written.size > 0,
    );
  }

  /**
   * Recomputes each segment's `planned` state, which includes unflushed batches, after batches were
   * discarded.
   */
  replan(tail: Tail, indexIntervalBytes: number): void {
    for (const segment of this.#segments) segment.planned = new SegmentProgress(segment.written);
    for (let i = tail.written; i < tail.end; i++) {
      const batch = tail.at(i);
      this.find(batch.baseOffset)!.planned.advance(batch, batch.bytes.length, indexIntervalBytes);
    }
  }

  remove(segment: Segment): void {
    this.#segments =
      this.#segments[0] === segment
        ? this.#segments.slice(1)
        : this.#segments.filter((other) => other !== segment);
  }

  /**
   * Removes the files of unknown segments between the checkpoint's active segment and `segment`. An
   * interrupted recovery leaves them if a power failure loses their frames. Once a checkpoint names a later
   * segment, they would pass for part of the log. The caller must sync the directory before that checkpoint.
   */
  async removeLeftoversBefore({ baseOffset }: Segment): Promise<void> {
    // A scan that began before this segment can be removing a leftover of the same name.
    await this.#loading?.catch(() => {});
    if (baseOffset <= this.#checkpointBase) return;
    const { disk } = this.#files;
    const offsetOf = (name: string): number => parseOffsetName(name)!.offset;
    const isUnknown = (offset: number): boolean => this.find(offset)?.baseOffset !== offset;
    this.#leftovers ??= new Set(
      (await disk.list(this.directory))
        .map(({ name }) => name)
        .filter((name) => SEGMENT_SUFFIX.test(parseOffsetName(name)?.suffix ?? ''))
        .filter((name) => offsetOf(name) >= this.#checkpointBase && isUnknown(offsetOf(name))),
    );
    for (const name of this.#leftovers) {
      if (offsetOf(name) >= baseOffset) continue;
      if (isUnknown(offsetOf(name))) await disk.remove(`${this.directory}/${name}`);
      this.#leftovers.delete(name);
    }
  }

  /** Makes the names of the segments' files durable. */
  syncDirectory(): Promise<void> {
    return this.#files.disk.syncDirectory(this.directory);
  }

  /**
   * Waits for a running scan, and makes `load` fail. Another log can get the same directory, so neither a
   * scan nor the repair of a transaction index may change it afterwards.
   */
  async detach(): Promise<void> {
    this.#isDetached = true;
    await this.#loading?.catch(() => {});
  }

  /**
   * Loads all segments. Also deletes files left by removed segments or a crash.
   * @throws DiskError, or LogError `CLOSED` after `detach`
   */
  load(): Promise<readonly Segment[]> {
    if (this.#isDetached)
      return Promise.reject(new LogError('CLOSED', `The log ${this.directory} is closed.`));
    if (!this.#mayHaveOlderSegments) return Promise.resolve(this.#segments);
    this.#loading ??= this.#loadOlder().finally(() => {
      this.#loading = undefined;
    });
    return this.#loading.then(() => this.#segments);
  }

  async #loadOlder(): Promise<void> {
    const { disk } = this.#files;
    const firstKnown = Math.min(this.#segments[0]?.baseOffset ?? Infinity, this.#checkpointEnd);
    const olderSegments: Segment[] = [];
    const withTransactionIndex = new Set<number>();
    const withChecksums = new Set<number>();
    if (!(await disk.exists(this.directory))) {
      this.#mayHaveOlderSegments = false;
      return;
    }
    await finishSwaps(disk, this.directory);
    // A killed process can have removed a swap file without a sync. If a power failure restored that file
    // after the segments have changed again, recovery would report corruption.
    if (this.#gapsBelow > 0) await this.syncDirectory();
    await forEachConcurrent(await disk.list(this.directory), SCAN_CONCURRENCY, async (entry) => {
      const parsed = parseOffsetName(entry.name);
      if (parsed === undefined) return;
      // Check for each file whether its segment is in the list, because a new segment can start during the
      // scan.
      const known = this.find(parsed.offset)?.baseOffset === parsed.offset;
      if (parsed.suffix.endsWith('.deleted')) {
        await disk.remove(`${this.directory}/${entry.name}`);
      } else if (parsed.suffix === 'txnindex' && (known || parsed.offset < firstKnown)) {
        withTransactionIndex.add(parsed.offset);
      } else if (parsed.suffix === 'txncrc' && (known || parsed.offset < firstKnown)) {
        withChecksums.add(parsed.offset);
      } else if (parsed.suffix === 'log' && parsed.offset < firstKnown) {
        const segment = await Segment.sealed(this.#files, this.directory, parsed.offset);
        segment.compacted = parsed.offset < this.#gapsBelow;
        olderSegments.push(segment);
      } else if (parsed.offset >= firstKnown && !known && parsed.suffix !== 'snapshot') {
        await disk.remove(`${this.directory}/${entry.name}`);
      }
    });
    // A crash can leave the checksums of an index that was being created or deleted.
    for (const offset of withChecksums.difference(withTransactionIndex)) {
      await disk.remove(`${this.directory}/${offsetName(offset)}.txncrc`);
      withChecksums.delete(offset);
    }
    olderSegments.sort((a, b) => a.baseOffset - b.baseOffset);
    this.#segments = [...olderSegments, ...this.#segments];
    for (const segment of this.#segments) {
      segment.hasTxnIndex ??= withTransactionIndex.has(segment.baseOffset);
      segment.hasTxnChecksums = withChecksums.has(segment.baseOffset);
    }
    this.#mayHaveOlderSegments = false;
    this.#owner?.onSegmentsLoaded();
  }
}
