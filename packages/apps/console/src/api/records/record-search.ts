// Searches several partitions, forwards or backwards, and merges the matches by timestamp.
//
// Kafka can only read forwards, so each partition is read in windows of offsets that grow while they are
// small. A match is released when no other partition can still have one that comes before it:
//
//   partition 0   [ unread           | window | released ]      backwards, newest first
//   partition 1   [ unread  |    window    |    released ]
//
// Invariants:
// - The matches of one partition are released in offset order. Across partitions, the order is exact if the
//   timestamps within each partition ascend.
// - The cursor covers exactly the matches that have not been released, so a search that continues from it
//   neither repeats nor misses a record.
// - A skipped record is counted when the cursor passes it, so reading it twice does not count it twice.
// - At most MAX_BUFFERED_MATCHES matches, or one per partition, are held in memory.
import type { RecordPreview, SearchProgress } from './record-contract.ts';
import type { OffsetRange, Select, TopicReader } from './topic-reader.ts';

const MAX_BUFFERED_MATCHES = 5000;
const MAX_PARTITIONS_PER_ROUND = 64;
const MAX_WINDOW_OFFSETS = 100_000;
/** A window grows until it holds about this many bytes. */
const WINDOW_BYTES = 4 * 1024 * 1024;
const PROGRESS_INTERVAL_MS = 250;

/** The state of one partition. `start` and `end` are the unread offsets. */
interface Lane {
  readonly partition: number;
  start: number;
  end: number;
  windowOffsets: number;
  /** The matches that are not yet released, in the order of release. */
  matches: RecordPreview[];
  /** The offsets of the skipped records that are not yet counted. */
  skipped: number[];
  /** The timestamp at the edge of the unread offsets. Undefined before the first record. */
  edgeTimestamp: number | undefined;
}

interface SearchOptions {
  readonly ranges: readonly OffsetRange[];
  readonly isBackward: boolean;
  readonly limit: number;
  /** Returns the preview of a match, or the offset of a skipped record. */
  readonly select: Select<RecordPreview | number>;
}

type Progress = Omit<SearchProgress, 'skippedRecords'> & { readonly records: RecordPreview[] };

export const countOffsets = (ranges: readonly OffsetRange[]): number =>
  ranges.reduce((sum, { start, end }) => sum + end - start, 0);

const contains = ({ start, end }: OffsetRange, offset: number): boolean => offset >= start && offset < end;

export class RecordSearch {
  readonly #reader: Pick<TopicReader, 'read' | 'clock'>;
  readonly #options: SearchOptions;
  readonly #lanes: readonly Lane[];
  readonly #maxLaneMatches: number;
  #released: RecordPreview[] = [];
  #releasedCount = 0;
  #scanned = 0;
  #skipped = 0;
  #reportedAt: number;

  constructor(reader: Pick<TopicReader, 'read' | 'clock'>, options: SearchOptions) {
    this.#reader = reader;
    this.#options = options;
    const ranges = options.ranges.filter(({ start, end }) => start < end);
    const windowOffsets = Math.min(options.limit, Math.ceil((2 * options.limit) / ranges.length));
    this.#lanes = ranges.map((range) => ({
      ...range,
      windowOffsets,
      matches: [],
      skipped: [],
      edgeTimestamp: undefined,
    }));
    this.#maxLaneMatches = Math.min(options.limit, Math.ceil(MAX_BUFFERED_MATCHES / ranges.length));
    this.#reportedAt = reader.clock.monotonic();
  }

  /** Yields the new matches and the progress a few times per second, and once at the end. */
  async *run(): AsyncGenerator<Progress> {
    while (this.#releasedCount < this.#options.limit) {
      let first: Lane | undefined;
      for (const lane of this.#lanes)
        if (this.#rank(lane) < (first === undefined ? Infinity : this.#rank(first))) first = lane;
      if (first === undefined) break;
      const match = first.matches.shift();
      if (match === undefined) {
        yield* this.#readWindows();
      } else {
        this.#released.push(match);
        this.#releasedCount += 1;
      }
    }
    yield this.#progress();
  }

  /** The lane with the lowest rank is next. An unread lane has -Infinity, and a finished one Infinity. */
  #rank({ matches, start, end, edgeTimestamp }: Lane): number {
    if (matches.length === 0 && start >= end) return Infinity;
    const timestamp = matches[0]?.timestamp ?? edgeTimestamp;
    if (timestamp === undefined) return -Infinity;
    return this.#options.isBackward ? -timestamp : timestamp;
  }

  /** Reads the next window of the lanes that have no matches. */
  async *#readWindows(): AsyncGenerator<Progress> {
    const { isBackward, select } = this.#options;
    const lanes = this.#lanes
      .filter(({ matches, start, end }) => matches.length === 0 && start < end)
      .sort((a, b) => this.#rank(a) - this.#rank(b) || 0)
      .slice(0, MAX_PARTITIONS_PER_ROUND);
    const windows = new Map(
      lanes.map((lane) => {
        const { partition, start, end, windowOffsets } = lane;
        const range = isBackward
          ? { start: Math.max(start, end - windowOffsets), end }
          : { start, end: Math.min(end, start + windowOffsets) };
        const found = { matches: [] as RecordPreview[], skipped: [] as number[], isFull: false, bytes: 0 };
        return [partition, { lane, partition, ...range, ...found, edge: undefined as number | undefined }];
      }),
    );
    const slices = this.#reader.read([...windows.values()], (record) => {
      const window = windows.get(record.partition)!;
      if (!isBackward || window.edge === undefined) window.edge = record.timestamp;
      return !isBackward && window.isFull ? undefined : select(record);
    });
    for await (const slice of slices) {
      if (slice !== undefined) {
        const window = windows.get(slice.partition)!;
        this.#scanned += slice.records;
        window.bytes += slice.bytes;
        for (const item of slice.items)
          if (typeof item === 'number') window.skipped.push(item);
          else window.matches.push(item);
        const excess = window.matches.length - this.#maxLaneMatches;
        if (excess > 0) {
          window.matches.splice(isBackward ? 0 : -excess, excess);
          window.isFull = true;
        }
      }
      if (this.#reader.clock.monotonic() - this.#reportedAt >= PROGRESS_INTERVAL_MS) yield this.#progress();
    }
    for (const { lane, start, end, matches, skipped, isFull, bytes, edge } of windows.values()) {
      lane.matches = isBackward ? matches.reverse() : matches;
      // The matches that did not fit are read again later.
      const last = isFull ? lane.matches.at(-1) : undefined;
      if (isBackward) lane.end = last?.offset ?? start;
      else lane.start = last === undefined ? end : last.offset + 1;
      lane.skipped = lane.skipped.concat(skipped.filter((offset) => !contains(lane, offset)));
      lane.edgeTimestamp = last?.timestamp ?? edge ?? lane.edgeTimestamp;
      const growth = isFull ? 0.25 : Math.min(4, WINDOW_BYTES / bytes);
      lane.windowOffsets = Math.min(MAX_WINDOW_OFFSETS, Math.ceil(lane.windowOffsets * growth));
    }
  }

  #progress(): Progress {
    const ranges: OffsetRange[] = [];
    for (const lane of this.#lanes) {
      const { partition, start, end, matches, skipped } = lane;
      const [next] = matches;
      const rest = this.#options.isBackward
        ? { partition, start, end: next === undefined ? end : next.offset + 1 }
        : { partition, start: next?.offset ?? start, end };
      if (rest.start < rest.end) ranges.push(rest);
      lane.skipped = skipped.filter((offset) => contains(rest, offset));
      this.#skipped += skipped.length - lane.skipped.length;
    }
    const cursor = ranges.map(({ partition, start, end }) => `${partition}:${start}-${end}`).join() || null;
    const records = this.#released;
    this.#released = [];
    this.#reportedAt = this.#reader.clock.monotonic();
    return {
      records,
      scanned: this.#scanned,
      skipped: this.#skipped,
      remaining: countOffsets(ranges),
      cursor,
    };
  }
}

export function parseCursor(cursor: string): OffsetRange[] {
  return cursor.split(',').map((range) => {
    const [partition, start, end] = range.split(/[:-]/).map(Number);
    return { partition: partition!, start: start!, end: end! };
  });
}
