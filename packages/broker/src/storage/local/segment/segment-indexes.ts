// A segment's two sparse indexes, kept in memory while the segment is written or read. Both get an entry
// every `index.interval.bytes`.
//
//   .index       relative last offset of a batch -> its position
//   .timeindex   largest timestamp so far        -> its offset
//
// The files are written without fsync when the segment is finished, at a clean shutdown, and every
// `INDEX_WRITE_ENTRIES` entries.
//
// Invariants:
// - Missing or invalid entries are rebuilt from the `.log` file.
// - An entry is trusted only if the batch that it points to matches.
import assert from 'node:assert/strict';
import { batchLastOffset } from '@moldau/protocol/records';
import { type Disk, readFileIfExists } from '@moldau/runtime';
import { recordsMaxTimestamp } from '../../batches.ts';
import { LogError } from '../../partition-log.ts';
import {
  type IndexEntry,
  OFFSET_INDEX_ENTRY_BYTES,
  OffsetIndex,
  TIME_INDEX_ENTRY_BYTES,
  TimeIndex,
} from './index-files.ts';
import { SegmentProgress } from './segment-progress.ts';
import { type ScannedSegment, type ScanPosition, scanSegment } from './segment-scan.ts';

/** The index files of the active segment are written after this many new entries. */
const INDEX_WRITE_ENTRIES = 512;
/** The default of `log.index.interval.bytes`. Used for rebuilds, which do not know the topic's config. */
const DEFAULT_INDEX_INTERVAL_BYTES = 4096;

/** The view of a segment that its indexes need. */
interface IndexedSegment extends ScannedSegment {
  readonly written: SegmentProgress;
  /** True if the `.log` file exists. */
  readonly created: boolean;
  path(kind: '.index' | '.timeindex'): string;
}

export class SegmentIndexes {
  readonly #segment: IndexedSegment;
  readonly #disk: Disk;
  #offsets: OffsetIndex | undefined;
  #times: TimeIndex | undefined;
  #loading: Promise<void> | undefined;
  /**
   * The number of entries already in the `.index` file. `#storedTimes` is the same count for `.timeindex`.
   */
  #storedOffsets = 0;
  #storedTimes = 0;

  /** @param isNewSegment true if the segment has no files to load yet */
  constructor(segment: IndexedSegment, disk: Disk, isNewSegment: boolean) {
    this.#segment = segment;
    this.#disk = disk;
    if (isNewSegment) {
      this.#offsets = new OffsetIndex();
      this.#times = new TimeIndex();
    }
  }

  load(): Promise<void> {
    if (this.#offsets !== undefined && this.#loading === undefined) return Promise.resolve();
    this.#loading ??= this.#load().finally(() => {
      this.#loading = undefined;
    });
    return this.#loading;
  }

  /** Returns where to start scanning for the batch that contains `offset`. */
  async locate(offset: number): Promise<ScanPosition> {
    // Reading from the start of the file needs no index. A sequential read of small segments therefore opens
    // no index files.
    if (offset <= this.#segment.baseOffset) return this.#toScanPosition(undefined);
    await this.load();
    return this.#toScanPosition(this.#offsets?.lookup(offset - this.#segment.baseOffset));
  }

  /** Returns where to start scanning for the first batch whose max timestamp is at least `timestamp`. */
  async locateTime(timestamp: number): Promise<ScanPosition> {
    await this.load();
    return this.#toScanPosition(this.#offsets?.lookup(this.#times?.lookup(timestamp) ?? 0));
  }

  /** Indexes the batch at `position`. The segment's `written` state must already include that batch. */
  add(lastOffset: number, position: number): void {
    const { baseOffset, written } = this.#segment;
    this.#offsets!.append(lastOffset - baseOffset, position);
    this.#times!.append(written.maxTimestamp, written.maxTimestampOffset - baseOffset);
  }

  /**
   * Writes the new entries to the index files once there are `INDEX_WRITE_ENTRIES` of them. If `force` is
   * true, first adds the segment's largest timestamp to the time index, and then writes all new entries,
   * however few.
   */
  async write(force: boolean): Promise<void> {
    const offsetIndex = this.#offsets;
    const timeIndex = this.#times;
    if (offsetIndex === undefined || timeIndex === undefined || !this.#segment.created) return;
    if (force) {
      timeIndex.append(
        this.#segment.written.maxTimestamp,
        this.#segment.written.maxTimestampOffset - this.#segment.baseOffset,
      );
    } else if (offsetIndex.count - this.#storedOffsets < INDEX_WRITE_ENTRIES) {
      return;
    }
    const entries = offsetIndex.count;
    const times = timeIndex.count;
    await this.#extend(
      '.index',
      offsetIndex.encode(this.#storedOffsets),
      this.#storedOffsets * OFFSET_INDEX_ENTRY_BYTES,
    );
    await this.#extend(
      '.timeindex',
      timeIndex.encode(this.#storedTimes),
      this.#storedTimes * TIME_INDEX_ENTRY_BYTES,
    );
    this.#storedOffsets = entries;
    this.#storedTimes = times;
  }

  /** Fsyncs both index files. */
  async sync(): Promise<void> {
    for (const kind of ['.index', '.timeindex'] as const) {
      const file = await this.#disk.open(this.#segment.path(kind), { mode: 'create' });
      try {
        await file.sync();
      } finally {
        await file.close();
      }
    }
  }

  /** Frees the in-memory indexes, unless they are being loaded. They are reloaded on demand. */
  drop(): void {
    if (this.#loading !== undefined) return;
    this.#offsets = undefined;
    this.#times = undefined;
  }

  /** Rebuilds both indexes from the `.log` file. */
  async rebuild(): Promise<void> {
    this.#offsets = new OffsetIndex();
    this.#times = new TimeIndex();
    this.#storedOffsets = 0;
    this.#storedTimes = 0;
    await this.#indexFrom(this.#toScanPosition(undefined));
  }

  #toScanPosition(entry: IndexEntry | undefined): ScanPosition {
    if (entry === undefined)
      return { position: 0, lastOffset: undefined, baseOffset: this.#segment.baseOffset };
    return {
      position: entry.position,
      lastOffset: this.#segment.baseOffset + entry.relativeOffset,
      baseOffset: undefined,
    };
  }

  async #load(): Promise<void> {
    const size = this.#segment.written.size;
    const storedOffsets =
      (await readFileIfExists(this.#disk, this.#segment.path('.index'))) ?? new Uint8Array(0);
    const storedTimes =
      (await readFileIfExists(this.#disk, this.#segment.path('.timeindex'))) ?? new Uint8Array(0);
    const offsetIndex = OffsetIndex.decode(storedOffsets, size);
    const timeIndex = TimeIndex.decode(storedTimes);
    const valid =
      timeIndex !== undefined &&
      offsetIndex.count * OFFSET_INDEX_ENTRY_BYTES === storedOffsets.length &&
      (offsetIndex.count === 0 || timeIndex.count > 0 || this.#segment.written.maxTimestamp < 0);
    if (!valid) {
      await this.rebuild();
      return;
    }
    const maxTimestampUnknown = this.#segment.written.maxTimestamp < 0;
    try {
      this.#offsets = offsetIndex;
      this.#times = timeIndex;
      this.#storedOffsets = offsetIndex.count;
      this.#storedTimes = timeIndex.count;
      await this.#indexFrom(this.#toScanPosition(offsetIndex.last));
      // The index files are not synced, so after a power failure the time index may be shorter than the
      // offset index.
      if (maxTimestampUnknown) await this.#findLargestFrom(timeIndex.last?.relativeOffset ?? 0);
    } catch (error) {
      if (!(error instanceof LogError) || offsetIndex.count === 0) throw error;
      await this.rebuild();
    }
  }

  /**
   * Scans from `from`, which is an indexed batch or the start of the file, to the end of the segment. Adds
   * the missing index entries.
   */
  async #indexFrom(from: ScanPosition): Promise<void> {
    const timeIndex = this.#times!;
    const progress = new SegmentProgress();
    progress.size = from.position;
    if (from.position > 0) {
      progress.maxTimestamp = timeIndex.last?.timestamp ?? -1;
      progress.maxTimestampOffset = (timeIndex.last?.relativeOffset ?? -1) + this.#segment.baseOffset;
    }
    await scanSegment(this.#segment, {
      from,
      verify: false,
      onBatch: (bytes, at, batchPosition, size) => {
        const last = batchLastOffset(bytes, at);
        const batch = { baseOffset: last, lastOffset: last, maxTimestamp: recordsMaxTimestamp(bytes, at) };
        if (progress.advance(batch, size, DEFAULT_INDEX_INTERVAL_BYTES)) {
          this.#offsets!.append(last - this.#segment.baseOffset, batchPosition);
          timeIndex.append(progress.maxTimestamp, progress.maxTimestampOffset - this.#segment.baseOffset);
        }
      },
    });
    assert.equal(progress.size, this.#segment.written.size);
    if (progress.maxTimestamp > this.#segment.written.maxTimestamp) {
      this.#segment.written.maxTimestamp = progress.maxTimestamp;
      this.#segment.written.maxTimestampOffset = progress.maxTimestampOffset;
    }
    this.#segment.written.bytesSinceIndex = progress.bytesSinceIndex;
  }

  /**
   * Scans the batches after the last time index entry, and raises the segment's `written.maxTimestamp` if one
   * of them has a larger timestamp.
   */
  async #findLargestFrom(relativeOffset: number): Promise<void> {
    const { written } = this.#segment;
    await scanSegment(this.#segment, {
      from: this.#toScanPosition(this.#offsets!.lookup(relativeOffset)),
      verify: false,
      onBatch: (bytes, at) => {
        const timestamp = recordsMaxTimestamp(bytes, at);
        if (timestamp <= written.maxTimestamp) return;
        written.maxTimestamp = timestamp;
        written.maxTimestampOffset = batchLastOffset(bytes, at);
      },
    });
  }

  async #extend(kind: '.index' | '.timeindex', bytes: Uint8Array, position: number): Promise<void> {
    const file = await this.#disk.open(this.#segment.path(kind), { mode: 'create' });
    try {
      await file.truncate(position);
      if (bytes.length > 0) await file.write([bytes], position);
    } finally {
      await file.close();
    }
  }
}
