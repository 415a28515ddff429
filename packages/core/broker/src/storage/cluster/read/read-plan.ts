// Decides which rows to look up and which ranges to download next, given the state of all read streams.
// `ReadScheduler` makes a new plan for each turn of the event loop, and performs the I/O.
//
// A reader is a client connection. It has one stream for each partition that it reads from storage. Readers
// divide the memory fairly, and each gets at most its window (read-window.ts).
//
//   0 ............................ 3/4 ............... 7/8 ................. 1   of the memory limit
//     any stream may read ahead        only to join a        only for a reader
//                                      request of another    that is waiting
//                                      stream
//
// The streams of a reader take turns. When objects mix small rows of many partitions, a stream yields its
// turn to one that will need the same object soon but must read an older object first. All streams therefore
// advance together, and each object is read once.
import { InternalLimit } from '@moldau/primitives';
import { type ClusterLogConfig, READ_LIMITS } from '../config.ts';
import type { RowRequest } from '../sequencer/sequencer.ts';
import { type ByteRange, coalesce, type CoalescedRange, type RangeDownloader } from './range-downloader.ts';
import type { PieceRange, ReadStream } from './read-stream.ts';
import { fairLimit, type ReadWindow } from './read-window.ts';

// These fractions apply to both the memory and the number of downloads.
const READ_AHEAD_FRACTION = 3 / 4;
const JOIN_FRACTION = 7 / 8;
/**
 * The part of the memory for requests that combine several ranges. Their buffers are needed only while they
 * are in flight. A larger burst would overflow the buffer pool, and new buffers cause major garbage
 * collections.
 */
const COMBINED_FRACTION = 1 / 3;

/** A stream that has not been read for this long stops reading ahead. */
const IDLE_MS = 2000;
/** A stream may hold this multiple of an equal part of its reader's window. */
const STREAM_SLACK = 4;
/** Smaller pieces are too expensive to download separately. */
const SMALL_PIECE_BYTES = new InternalLimit('cluster.small-piece-bytes', 256 * 1024, [1, 1000]);
/** Limits the search for the oldest object that is needed. */
const MAX_STEPS_BACK = new InternalLimit('cluster.steps-back', 16, [1]);

/** More rows are looked up when a stream has fewer than this many left. */
const LOW_ROWS = new InternalLimit('cluster.low-rows', 8);
// Parsing a PostgreSQL response blocks the event loop, so these limits keep each response small.
const MAX_STREAMS_PER_LOOKUP = new InternalLimit('cluster.lookup-streams', 64);
const MAX_ROWS_PER_LOOKUP = new InternalLimit('cluster.lookup-rows', 2048);
const MAX_INLINE_BYTES_PER_LOOKUP = new InternalLimit('cluster.lookup-bytes', 1024 * 1024, [1, 2000]);

export type ReadConfig = Pick<ClusterLogConfig, 'readCacheBytes' | 'firstReadBytes' | 'readAheadBytes'>;

export interface Reader {
  /** The reader's streams, in the order in which they take turns. */
  readonly streams: Set<ScheduledStream>;
  readonly window: ReadWindow;
  /** The number of downloads in flight. */
  downloads: number;
}

export interface ScheduledStream {
  readonly state: ReadStream;
  readonly reader: Reader;
  /** When the reader last asked for the stream's data. */
  readonly usedMs: number;
  /** True while a read waits for this stream. */
  readonly isAwaited: boolean;
  /**
   * - `running`: a lookup is in flight.
   * - `deferred`: a lookup ahead of the reader found nothing, so the next one waits until the stream is
   *   empty.
   * - `ended`: nothing more is stored, or the lookup failed.
   */
  lookup: 'possible' | 'running' | 'deferred' | 'ended';
  /** Orders the streams whose last lookup reached its limit of inline bytes. 0 for the others. */
  inlineTurn: number;
}

export interface PlannedPiece extends ByteRange {
  readonly stream: ScheduledStream;
  readonly range: PieceRange;
}

export interface PlannedDownload {
  readonly object: string;
  /** The reader on whose behalf the requests are sent. */
  readonly reader: Reader;
  readonly requests: readonly CoalescedRange<PlannedPiece>[];
}

export interface PlannedLookup extends RowRequest {
  readonly stream: ScheduledStream;
}

/** The memory use and the limits of one reader. */
interface Allocation {
  /** The streams that are not idle. */
  readonly active: ScheduledStream[];
  activeBytes: number;
  totalBytes: number;
  readonly windowBytes: number;
  limitBytes: number;
  /** The streams that could read ahead, in the order of their turns. Computed on first use. */
  candidates: ScheduledStream[] | undefined;
}

/** Returns true if the stream cannot deliver its next batch without a new request. */
const isStarved = ({ state }: ScheduledStream): boolean =>
  state.pendingBytes === 0 && state.chunk === undefined && !state.isReady && state.failure === undefined;

const isBlocking = (stream: ScheduledStream): boolean => stream.isAwaited && isStarved(stream);

export class ReadPlan {
  /** The memory that all streams and downloads use. */
  usedBytes: number;
  readonly #config: ReadConfig;
  readonly #maxBytes: number;
  #downloads: number;
  #combinedBytes: number;
  readonly #nowMs: number;
  readonly #allocations = new Map<Reader, Allocation>();
  readonly #active: ScheduledStream[] = [];
  #blocking: ScheduledStream[];

  constructor(
    config: ReadConfig,
    readers: Iterable<Reader>,
    inFlight: Pick<RangeDownloader, 'requests' | 'bytes' | 'combinedBytes'>,
    nowMs: number,
  ) {
    this.#config = config;
    this.#maxBytes = config.readCacheBytes;
    this.#downloads = inFlight.requests;
    this.#combinedBytes = inFlight.combinedBytes;
    this.#nowMs = nowMs;
    let usedBytes = inFlight.bytes;
    const windows: number[] = [];
    for (const reader of readers) {
      const windowBytes = Math.max(config.firstReadBytes, reader.window.bytes(nowMs));
      const allocation: Allocation = {
        active: [],
        activeBytes: 0,
        totalBytes: 0,
        windowBytes,
        limitBytes: 0,
        candidates: undefined,
      };
      for (const stream of reader.streams) {
        const { bufferedBytes, pendingBytes } = stream.state;
        usedBytes += bufferedBytes;
        allocation.totalBytes += bufferedBytes + pendingBytes;
        if (this.#isIdle(stream)) continue;
        allocation.activeBytes += bufferedBytes + pendingBytes;
        allocation.active.push(stream);
        this.#active.push(stream);
      }
      if (allocation.active.length > 0) windows.push(windowBytes);
      this.#allocations.set(reader, allocation);
    }
    const limit = fairLimit(windows, this.#maxBytes * READ_AHEAD_FRACTION);
    for (const allocation of this.#allocations.values())
      allocation.limitBytes = Math.min(allocation.windowBytes, limit);
    this.usedBytes = usedBytes;
    this.#blocking = this.#active.filter(isBlocking).sort((a, b) => a.usedMs - b.usedMs);
  }

  /** Returns the streams to close, because a waiting reader needs their memory. */
  evictions(): readonly ScheduledStream[] {
    const readAheadBytes = this.#maxBytes * READ_AHEAD_FRACTION;
    if (this.usedBytes < readAheadBytes || this.#blocking.length === 0) return [];
    const equalBytes = readAheadBytes / this.#allocations.size;
    const unused: ScheduledStream[] = [];
    const others: ScheduledStream[] = [];
    for (const [reader, { totalBytes, windowBytes }] of this.#allocations) {
      const hasSlowedDown = totalBytes > STREAM_SLACK * windowBytes + this.#maxBytes / 4;
      for (const stream of reader.streams) {
        if (stream.isAwaited || stream.state.bufferedBytes === 0) continue;
        const isUnused = totalBytes >= equalBytes && (hasSlowedDown || this.#isIdle(stream));
        (isUnused ? unused : others).push(stream);
      }
    }
    // Data that a reader is still using is evicted only if no memory at all is left.
    const [candidates, targetBytes] =
      unused.length > 0 ? [unused, readAheadBytes / 2] : [others, this.#maxBytes];
    let usedBytes = this.usedBytes;
    return candidates
      .sort((a, b) => a.usedMs - b.usedMs)
      .filter(({ state }) => (usedBytes -= state.bufferedBytes) + state.bufferedBytes >= targetBytes);
  }

  /** Returns the row lookups for one query. */
  nextLookups(): readonly PlannedLookup[] {
    const priority = (stream: ScheduledStream): number =>
      stream.state.queuedRows > 0 ? 2 : stream.isAwaited ? 0 : 1;
    const streams = this.#active
      .filter((stream) => this.#needsRows(stream))
      // An object holds partitions in the order of their log IDs.
      .sort(
        (a, b) =>
          priority(a) - priority(b) ||
          a.inlineTurn - b.inlineTurn ||
          a.state.source.logId - b.state.source.logId,
      )
      .slice(0, MAX_STREAMS_PER_LOOKUP.value);
    // The inline rows of the lookups in flight are not counted yet, so they must fit into the reserved
    // memory.
    const reservedBytes = (this.#maxBytes * (1 - JOIN_FRACTION)) / READ_LIMITS.lookups.value;
    const inlineBytes = Math.min(MAX_INLINE_BYTES_PER_LOOKUP.value, reservedBytes);
    return streams.map((stream) => {
      const { state } = stream;
      const streamBytes = state.isSequential ? this.#streamLimit(stream) : this.#config.firstReadBytes;
      return {
        stream,
        logId: state.source.logId,
        offset: state.lookupOffset,
        maxRows: Math.ceil(MAX_ROWS_PER_LOOKUP.value / streams.length),
        maxBytes: Math.ceil(streamBytes),
        maxInlineBytes: Math.ceil(inlineBytes / streams.length),
        isReadAhead: !state.isEmpty,
      };
    });
  }

  /** Returns the next requests, which all read one object. */
  nextDownload(): PlannedDownload | undefined {
    const blocking = this.#blocking.filter(({ state }) => state.nextRow !== undefined);
    if (blocking.length > 0) {
      // A single batch can be larger than the limit.
      const isAllowed = this.#isBelow(1) || this.#downloads === 0;
      return isAllowed ? this.#planDownload(this.#choose(blocking)) : undefined;
    }
    if (!this.#isBelow(JOIN_FRACTION) || this.#combinedBytes >= this.#maxBytes * COMBINED_FRACTION)
      return undefined;
    const hasRoom = this.#isBelow(READ_AHEAD_FRACTION);
    const usage = ([reader, { activeBytes }]: [Reader, Allocation]): number =>
      activeBytes / this.#maxBytes + reader.downloads / READ_LIMITS.downloads.value;
    const readers = [...this.#allocations]
      // A reader's fetches do not wait while other partitions return data. If none of its streams can deliver
      // a batch, the reader may exceed its limit, because the next batch can be larger than that limit.
      .filter(
        ([, { active, activeBytes, limitBytes }]) =>
          (hasRoom && activeBytes < limitBytes) || active.every(isStarved),
      )
      .sort((a, b) => usage(a) - usage(b));
    for (const [, allocation] of readers) {
      allocation.candidates ??= this.#findCandidates(allocation.active);
      if (allocation.candidates.length > 0) return this.#planDownload(this.#choose(allocation.candidates));
    }
    return undefined;
  }

  /** Updates the plan after the requests of `nextDownload` have been sent. */
  started({ requests }: PlannedDownload): void {
    const served = new Set<ScheduledStream>();
    for (const { length, ranges } of requests) {
      this.usedBytes += length;
      this.#downloads += 1;
      if (ranges.length > 1) this.#combinedBytes += length;
      for (const { stream, range } of ranges) {
        this.#allocation(stream).activeBytes += range.length;
        served.add(stream);
      }
    }
    this.#blocking = this.#blocking.filter((stream) => !served.has(stream));
    for (const [reader, streams] of Map.groupBy(served, (stream) => stream.reader)) {
      const allocation = this.#allocations.get(reader)!;
      const waiting = allocation.candidates?.filter((stream) => !served.has(stream));
      allocation.candidates = waiting?.concat(this.#findCandidates(streams));
    }
  }

  #findCandidates(streams: readonly ScheduledStream[]): ScheduledStream[] {
    // Wait until the first rows of all new streams are known, because they may be in the same objects.
    if (streams.some(({ state, lookup }) => lookup === 'running' && state.isEmpty && !state.hasAdvanced))
      return [];
    return streams.filter((stream) => this.#hasRowToLoad(stream) && this.#wantsMore(stream));
  }

  /** Chooses among streams that are in the order of their turns. */
  #choose(streams: readonly ScheduledStream[]): ScheduledStream {
    // Finish a row without an index first. Its last piece stays in memory until the next piece has arrived.
    const unfinished = streams.find(({ state }) => state.endsWithinBatch);
    if (unfinished !== undefined) return unfinished;
    let chosen = streams[0]!;
    for (let step = 0; step < MAX_STEPS_BACK.value; step++) {
      const { object, length } = chosen.state.nextRow!;
      if (length >= SMALL_PIECE_BYTES.value) break;
      const lagging = streams.find(({ state }) => state.needsLater(object!, LOW_ROWS.value));
      if (lagging === undefined) break;
      chosen = lagging;
    }
    return chosen;
  }

  /** Plans the next piece of `first`, together with the pieces of other streams in the same object. */
  #planDownload(first: ScheduledStream): PlannedDownload {
    const object = first.state.nextRow!.object!;
    const pieces: PlannedPiece[] = [];
    for (const stream of this.#active) {
      if (stream.state.nextRow?.object !== object) continue;
      const joins = this.#hasRowToLoad(stream) && this.#mayJoin(stream, stream.reader === first.reader);
      if (stream !== first && !joins && !isBlocking(stream)) continue;
      const range = stream.state.nextRange(this.#pieceBytes(stream));
      pieces.push({ stream, range, position: range.row.position + range.position, length: range.length });
    }
    const all = coalesce(pieces, this.#config.readAheadBytes);
    const own = all.find(({ ranges }) => ranges.some(({ stream }) => stream === first))!;
    const requests = [own];
    let usedBytes = this.usedBytes + own.length;
    for (const request of all) {
      // Small pieces that are left behind now would each need their own request later.
      if (request === own || request.length >= request.ranges.length * SMALL_PIECE_BYTES.value) continue;
      usedBytes += request.length;
      if (!this.#isBelow(JOIN_FRACTION, usedBytes, this.#downloads + requests.length)) break;
      requests.push(request);
    }
    return { object, reader: first.reader, requests };
  }

  #needsRows(stream: ScheduledStream): boolean {
    const { state, lookup } = stream;
    if (lookup === 'running' || lookup === 'ended' || state.queuedRows >= LOW_ROWS.value) return false;
    if (state.queuedRows === 0 && isBlocking(stream)) return true;
    if (state.lookupOffset >= state.source.storedEnd || (lookup === 'deferred' && !state.isEmpty))
      return false;
    const lowBytes = state.isSequential ? this.#streamLimit(stream) / 2 : 1;
    // A lookup needs memory like a download does, because it returns the bytes of inline rows.
    return state.queuedBytes < lowBytes && this.#mayJoin(stream, false);
  }

  #hasRowToLoad({ state }: ScheduledStream): boolean {
    return (state.nextRow?.baseOffset ?? Infinity) < state.source.storedEnd;
  }

  /** Returns true if the stream may exceed its reader's limit to take part in a request. */
  #mayJoin(stream: ScheduledStream, isOwnRequest: boolean): boolean {
    const { activeBytes, limitBytes } = this.#allocation(stream);
    const hasRoom = this.usedBytes < this.#maxBytes * JOIN_FRACTION;
    return hasRoom && (isOwnRequest || activeBytes < 2 * limitBytes) && this.#wantsMore(stream);
  }

  #wantsMore(stream: ScheduledStream): boolean {
    const { state } = stream;
    if (!state.isSequential && state.requestedBytes >= this.#config.firstReadBytes * 0.75)
      return !state.hasAdvanced && isStarved(stream);
    return state.bufferedBytes + state.pendingBytes < this.#streamLimit(stream) || isStarved(stream);
  }

  #streamLimit(stream: ScheduledStream): number {
    const { limitBytes, active } = this.#allocation(stream);
    return Math.max(this.#config.firstReadBytes / 4, (STREAM_SLACK * limitBytes) / active.length);
  }

  #pieceBytes(stream: ScheduledStream): number {
    const { firstReadBytes, readAheadBytes } = this.#config;
    const { isSequential, requestedBytes } = stream.state;
    const firstBytes = requestedBytes < firstReadBytes ? firstReadBytes - requestedBytes : firstReadBytes;
    const bytes = Math.min(isSequential ? Infinity : firstBytes, this.#allocation(stream).limitBytes);
    return Math.ceil(Math.min(readAheadBytes, Math.max(firstReadBytes / 4, bytes)));
  }

  #isBelow(fraction: number, usedBytes = this.usedBytes, downloads = this.#downloads): boolean {
    return usedBytes < this.#maxBytes * fraction && downloads < READ_LIMITS.downloads.value * fraction;
  }

  #isIdle({ isAwaited, usedMs }: ScheduledStream): boolean {
    return !isAwaited && this.#nowMs - usedMs >= IDLE_MS;
  }

  #allocation({ reader }: ScheduledStream): Allocation {
    return this.#allocations.get(reader)!;
  }
}
