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
// - A load or a rebuild takes effect only once it is complete. One that fails changes nothing.
import { batchLastOffset } from '@moldau/protocol/records';
import { type Disk, DiskError, readFileIfExists } from '@moldau/runtime';
import { recordsMaxTimestamp } from '../../batches.ts';
import { LogError } from '../../partition-log.ts';
import {
  type IndexEntry,
  OFFSET_INDEX_ENTRY_BYTES,
  OffsetIndex,
  TIME_INDEX_ENTRY_BYTES,
  type TimeEntry,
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
    const from = await this.locateUnverified(offset);
    if (await this.#matches(from, undefined)) return from;
    await this.rebuild();
    return this.locateUnverified(offset);
  }

  /** Like `locate`, but saves a read. If the scan fails, the caller must call `rebuild` and retry. */
  async locateUnverified(offset: number): Promise<ScanPosition> {
    // Reading from the start of the file needs no index. A sequential read of small segments therefore opens
    // no index files.
    if (offset <= this.#segment.baseOffset) return this.#toScanPosition(undefined);
    await this.load();
    return this.#toScanPosition(this.#offsets?.lookup(offset - this.#segment.baseOffset));
  }

  /** Returns where to start scanning for the first batch whose max timestamp is at least `timestamp`. */
  async locateTime(timestamp: number): Promise<ScanPosition> {
    await this.load();
    const entry = this.#times?.lookup(timestamp);
    const from = this.#locateEntry(this.#offsets, entry);
    if (await this.#matches(from, entry)) return from;
    await this.rebuild();
    return this.#locateEntry(this.#offsets, this.#times?.lookup(timestamp));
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
    // A rebuild has replaced the indexes during the write, so the next write replaces the files.
    if (this.#offsets !== offsetIndex) return;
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
  rebuild(): Promise<void> {
    return this.#complete(new OffsetIndex(), new TimeIndex());
  }

  #locateEntry(offsets: OffsetIndex | undefined, entry: TimeEntry | undefined): ScanPosition {
    return this.#toScanPosition(entry && offsets?.lookup(entry.relativeOffset));
  }

  /** Returns true if the expected batch is at `from`, and if the batch that `entry` points to matches it. */
  async #matches(from: ScanPosition, entry: TimeEntry | undefined): Promise<boolean> {
    if (from.position === 0 && entry === undefined) return true;
    let matches = entry === undefined;
    try {
      await scanSegment(this.#segment, {
        from,
        verify: false,
        onBatch: (bytes, at) => {
          if (entry === undefined) return false;
          const offset = batchLastOffset(bytes, at) - this.#segment.baseOffset;
          matches = offset === entry.relativeOffset && recordsMaxTimestamp(bytes, at) === entry.timestamp;
          return offset < entry.relativeOffset;
        },
      });
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      return false;
    }
    return matches;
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
    const { written } = this.#segment;
    const storedOffsets = await this.#readFile('.index');
    const offsets = OffsetIndex.decode(storedOffsets, written.size);
    const times = TimeIndex.decode(await this.#readFile('.timeindex'));
    const valid =
      times !== undefined &&
      offsets.count * OFFSET_INDEX_ENTRY_BYTES === storedOffsets.length &&
      (offsets.count === 0 || times.count > 0 || written.maxTimestamp < 0) &&
      (await this.#matches(this.#locateEntry(offsets, times.last), times.last));
    if (!valid) return this.rebuild();
    try {
      return await this.#complete(offsets, times);
    } catch (error) {
      if (!(error instanceof LogError) || offsets.count === 0) throw error;
      return this.rebuild();
    }
  }

  /** Returns no bytes if the file is missing. Retention or compaction can rename it at any time. */
  async #readFile(kind: '.index' | '.timeindex'): Promise<Uint8Array> {
    try {
      return (await readFileIfExists(this.#disk, this.#segment.path(kind))) ?? new Uint8Array(0);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'NOT_FOUND') throw error;
      return new Uint8Array(0);
    }
  }

  /** Adds the entries that the stored indexes lack, and then starts to use these indexes. */
  async #complete(offsets: OffsetIndex, times: TimeIndex): Promise<void> {
    const { baseOffset, written } = this.#segment;
    const stored = [offsets.count, times.count] as const;
    let from = this.#toScanPosition(offsets.last);
    const progress = new SegmentProgress();
    progress.size = from.position;
    if (from.position > 0) {
      progress.maxTimestamp = times.last?.timestamp ?? -1;
      progress.maxTimestampOffset = (times.last?.relativeOffset ?? -1) + baseOffset;
      // The index files are not synced, so after a power failure the time index may be shorter than the
      // offset index.
      if (written.maxTimestamp < 0 || written.maxTimestamp > progress.maxTimestamp)
        await this.#findLargest(this.#locateEntry(offsets, times.last), progress);
    }
    // The active segment can grow during a scan.
    while (progress.size < written.size) {
      await scanSegment(this.#segment, {
        from,
        verify: false,
        onBatch: (bytes, at, position, size) => {
          const last = batchLastOffset(bytes, at);
          const batch = { baseOffset: last, lastOffset: last, maxTimestamp: recordsMaxTimestamp(bytes, at) };
          if (progress.advance(batch, size, DEFAULT_INDEX_INTERVAL_BYTES)) {
            offsets.append(last - baseOffset, position);
            times.append(progress.maxTimestamp, progress.maxTimestampOffset - baseOffset);
          }
        },
      });
      from = { position: progress.size, lastOffset: undefined, baseOffset: undefined };
    }
    if (progress.maxTimestamp > written.maxTimestamp) {
      written.maxTimestamp = progress.maxTimestamp;
      written.maxTimestampOffset = progress.maxTimestampOffset;
    }
    written.bytesSinceIndex = progress.bytesSinceIndex;
    this.#offsets = offsets;
    this.#times = times;
    [this.#storedOffsets, this.#storedTimes] = stored;
  }

  /** Raises the largest timestamp of `progress` to that of the batches between `from` and `progress.size`. */
  async #findLargest(from: ScanPosition, progress: SegmentProgress): Promise<void> {
    await scanSegment(this.#segment, {
      from,
      verify: false,
      onBatch: (bytes, at, position) => {
        if (position >= progress.size) return false;
        const timestamp = recordsMaxTimestamp(bytes, at);
        if (timestamp > progress.maxTimestamp) {
          progress.maxTimestamp = timestamp;
          progress.maxTimestampOffset = batchLastOffset(bytes, at);
        }
        return true;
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
