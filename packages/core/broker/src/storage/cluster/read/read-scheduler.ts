// Performs the row lookups and downloads of all read streams of a process, as read-plan.ts decides.
//
// Invariants:
// - Reads use at most `READ_LIMITS.lookups` PostgreSQL connections and `READ_LIMITS.downloads` object storage
//   connections.
// - One turn of the event loop starts a limited number of downloads. That also limits the data that arrives
//   per turn, so other requests are served in between.
// - A stream that its reader has abandoned is closed after `READ_LIMITS.abandonedMs`.
import { InternalLimit } from '@moldau/primitives';
import { type Clock, ObjectStoreError, type Timer } from '@moldau/runtime';
import { BufferPool } from '../../buffer-pool.ts';
import { LogError, type StorageLogger } from '../../partition-log.ts';
import { DatabaseError } from '../../postgres/database.ts';
import { type ClusterLogConfig, READ_LIMITS } from '../config.ts';
import type { Sequencer } from '../sequencer/sequencer.ts';
import { type CoalescedRange, RangeDownloader, type RangeDownloaderDeps } from './range-downloader.ts';
import {
  type PlannedLookup,
  type PlannedPiece,
  type ReadConfig,
  type Reader,
  ReadPlan,
  type ScheduledStream,
} from './read-plan.ts';
import { type ReadFailure, ReadStream, type StoredChunk, type StreamSource } from './read-stream.ts';
import { fairLimit, ReadWindow } from './read-window.ts';
import { CorruptRowError, logBadRead } from './row-verification.ts';

const MAX_BYTES_PER_TURN = new InternalLimit('cluster.bytes-per-turn', 4 * 1024 * 1024, [1]);
const MAX_OBJECTS_PER_TURN = new InternalLimit('cluster.objects-per-turn', 16);
/**
 * A plan visits every stream. Unless a read is waiting, plans are at least this far apart for each stream, so
 * that planning takes a small part of the CPU time.
 */
const PLAN_INTERVAL_MS_PER_STREAM = 0.005;

export interface ReadSchedulerDeps extends RangeDownloaderDeps {
  readonly clock: Clock;
  readonly sequencer: Pick<Sequencer, 'rowsOfMany'>;
  readonly logger?: StorageLogger | undefined;
  readonly config: ReadConfig & Pick<ClusterLogConfig, 'readAttempts'>;
}

/** An open stream. Only the scheduler changes its fields. */
export interface OpenStream extends ScheduledStream {
  state: ReadStream;
  usedMs: number;
  isAwaited: boolean;
  /** Resolves when a request of the stream completes. Set while `isAwaited` is true. */
  progress: PromiseWithResolvers<void> | undefined;
  /** The number of failed attempts at the current offset. */
  failures: number;
  /** The error that the next `wait` throws. */
  error: unknown;
  readonly onClosed: (() => void) | undefined;
}

export class ReadScheduler {
  readonly #deps: ReadSchedulerDeps;
  readonly #pool: BufferPool;
  readonly #downloader: RangeDownloader;
  readonly #readersByKey = new WeakMap<object, Reader>();
  /** The readers that have open streams. */
  readonly #readers = new Set<Reader>();
  /** The open streams, least recently used first. */
  readonly #streams = new Set<OpenStream>();
  #lookups = 0;
  #inlineTurns = 0;
  #isStopped = false;
  #isScheduled = false;
  #planTimer: Timer | undefined;
  #plannedMs = -Infinity;
  #expiry: Timer | undefined;
  /** Called before memory is allocated, with the total that the streams will then use. */
  onMemoryNeeded: (bytes: number) => void = () => {};

  constructor(deps: ReadSchedulerDeps) {
    this.#deps = deps;
    this.#pool = new BufferPool(deps.config.readCacheBytes / 2);
    this.#downloader = new RangeDownloader(deps, this.#pool);
  }

  /** The memory that all streams and downloads use. */
  get bytes(): number {
    return this.#plan().usedBytes;
  }

  /**
   * Starts reading at `offset`. The scheduler may close the stream at any time between two turns of the event
   * loop.
   * @param readerKey identifies the reader. By default, the stream belongs to the broker itself.
   * @throws LogError `CLOSED` after `stop`
   */
  open(source: StreamSource, offset: number, readerKey: object = this, onClosed?: () => void): OpenStream {
    if (this.#isStopped) throw new LogError('CLOSED', 'The log store is closed.');
    let reader = this.#readersByKey.get(readerKey);
    if (reader === undefined) {
      reader = { streams: new Set(), window: new ReadWindow(), downloads: 0 };
      this.#readersByKey.set(readerKey, reader);
    }
    const stream: OpenStream = {
      state: new ReadStream(source, offset, this.#pool),
      reader,
      usedMs: 0,
      isAwaited: false,
      lookup: 'possible',
      inlineTurn: 0,
      progress: undefined,
      failures: 0,
      error: undefined,
      onClosed,
    };
    reader.streams.add(stream);
    this.#readers.add(reader);
    this.use(stream);
    this.#expiry ??= this.#deps.clock.setTimer(READ_LIMITS.abandonedMs, () => this.#expire());
    return stream;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Closes all streams, so that no further lookup or download starts. */
  stop(): void {
    this.#isStopped = true;
    for (const stream of this.#streams) this.close(stream);
  }

  /** Records that the reader still uses the open stream. */
  use(stream: OpenStream): void {
    stream.usedMs = this.#deps.clock.monotonic();
    this.#streams.delete(stream);
    this.#streams.add(stream);
    this.#schedule();
  }

  isOpen(stream: OpenStream): boolean {
    return this.#streams.has(stream);
  }

  /** Returns true if `poll` or `wait` will probably complete without I/O. */
  isReady({ state, error, lookup }: OpenStream): boolean {
    const hasEnded = lookup === 'ended' && state.isEmpty;
    return state.isReady || error !== undefined || hasEnded || state.failure !== undefined;
  }

  /**
   * Returns the next chunk if its bytes have arrived. The stream holds the chunk's buffer reference until the
   * next call or until `release`.
   */
  poll(stream: OpenStream): StoredChunk | undefined {
    const { state } = stream;
    if (stream.error !== undefined) return undefined;
    const { verifiedBytes } = state;
    try {
      const chunk = state.advance();
      const nowMs = this.#deps.clock.monotonic();
      stream.reader.window.consumed(state.verifiedBytes - verifiedBytes, nowMs, this.#downloader.latencyMs);
      if (chunk !== undefined) stream.failures = 0;
      else if (state.failure !== undefined) this.#retryOrFail(stream, state.failure);
      return chunk;
    } catch (error) {
      this.#retryOrFail(stream, { error, wasAwaited: true });
      return undefined;
    }
  }

  /**
   * Call this after `poll` has returned nothing. Resolves to true when it is worth polling again, or when the
   * stream has been closed. Resolves to false if nothing more is stored.
   * @throws LogError `CORRUPT` or `IO`
   */
  async wait(stream: OpenStream): Promise<boolean> {
    const { state, error } = stream;
    if (error !== undefined || (stream.lookup === 'ended' && state.isEmpty)) {
      this.close(stream);
      if (error !== undefined) throw error;
      return false;
    }
    state.releaseChunk();
    stream.isAwaited = true;
    stream.progress ??= Promise.withResolvers();
    this.#schedule(state.pendingBytes === 0);
    await stream.progress.promise;
    return true;
  }

  /** Records that the reader has read the stream's chunk to its end. */
  release(stream: OpenStream): void {
    const { state } = stream;
    state.releaseChunk();
    if (state.isEmpty && state.offset >= state.source.storedEnd) this.close(stream);
  }

  close(stream: OpenStream): void {
    if (!this.#streams.delete(stream)) return;
    const { reader } = stream;
    reader.streams.delete(stream);
    if (reader.streams.size === 0) this.#readers.delete(reader);
    stream.state.close();
    stream.onClosed?.();
    this.#wake(stream);
    if (this.#streams.size > 0) return;
    this.#expiry?.cancel();
    this.#expiry = undefined;
  }

  /**
   * Starts the stream again at its offset, with a new row lookup. A missing object has usually been replaced
   * by a merge, and bytes that fail verification may have been corrupted in transit.
   */
  #retryOrFail(stream: OpenStream, { error, wasAwaited }: ReadFailure): void {
    const { source, offset } = stream.state;
    const isMissing = error instanceof ObjectStoreError && error.code === 'NOT_FOUND';
    const isCorrupt = error instanceof CorruptRowError;
    stream.failures += 1;
    stream.state.close();
    stream.state = new ReadStream(source, offset, this.#pool);
    if ((isMissing || isCorrupt || !wasAwaited) && stream.failures < this.#deps.config.readAttempts) {
      if (isCorrupt) logBadRead(this.#deps.logger, source.logId, stream.failures, error);
      stream.lookup = 'possible';
    } else {
      stream.error = readError(source.logId, offset, error);
      stream.lookup = 'ended';
    }
    this.#wake(stream);
  }

  #wake(stream: OpenStream): void {
    if (stream.isAwaited && this.isOpen(stream)) this.use(stream);
    stream.progress?.resolve();
    stream.progress = undefined;
    stream.isAwaited = false;
    this.#schedule();
  }

  /** Plans in a later turn of the event loop, so that the plan sees all partitions of a fetch at once. */
  #schedule(isUrgent = false): void {
    if (this.#isScheduled || (this.#planTimer !== undefined && !isUrgent)) return;
    const { clock } = this.#deps;
    this.#planTimer?.cancel();
    this.#planTimer = undefined;
    const delayMs = this.#plannedMs + this.#streams.size * PLAN_INTERVAL_MS_PER_STREAM - clock.monotonic();
    if (!isUrgent && delayMs >= 1) {
      this.#planTimer = clock.setTimer(delayMs, () => this.#schedule(true));
      return;
    }
    this.#isScheduled = true;
    clock.defer(() => {
      this.#isScheduled = false;
      this.#plannedMs = clock.monotonic();
      this.#startRequests();
    });
  }

  #plan(): ReadPlan {
    return new ReadPlan(this.#deps.config, this.#readers, this.#downloader, this.#deps.clock.monotonic());
  }

  /** Closes excess streams of the readers that have the most, so that one client cannot evict others. */
  #closeExcessStreams(): void {
    if (this.#streams.size <= READ_LIMITS.streams.value) return;
    const counts = Array.from(this.#readers, ({ streams }) => streams.size);
    const limit = fairLimit(counts, READ_LIMITS.streams.value);
    for (const stream of this.#streams) {
      if (this.#streams.size <= READ_LIMITS.streams.value) break;
      if (!stream.isAwaited && stream.reader.streams.size > limit) this.close(stream);
    }
  }

  #startRequests(): void {
    this.#closeExcessStreams();
    let plan = this.#plan();
    const evictions = plan.evictions();
    for (const stream of evictions) this.close(stream as OpenStream);
    if (evictions.length > 0) plan = this.#plan();
    this.onMemoryNeeded(plan.usedBytes);
    this.#startLookups(plan);
    for (let count = 0, bytes = 0; ; count++) {
      if (bytes >= MAX_BYTES_PER_TURN.value || count === MAX_OBJECTS_PER_TURN.value) return this.#schedule();
      const download = plan.nextDownload();
      // The streams that have started downloads may now need more rows.
      if (download === undefined) return count > 0 ? this.#startLookups(plan) : undefined;
      const addedBytes = download.requests.reduce((sum, { length }) => sum + length, 0);
      this.onMemoryNeeded(plan.usedBytes + addedBytes);
      for (const request of download.requests) void this.#download(download.object, download.reader, request);
      plan.started(download);
      bytes += addedBytes;
    }
  }

  #startLookups(plan: ReadPlan): void {
    while (this.#lookups < READ_LIMITS.lookups.value) {
      const lookups = plan.nextLookups();
      if (lookups.length === 0) return;
      void this.#lookUp(lookups);
    }
  }

  async #lookUp(lookups: readonly PlannedLookup[]): Promise<void> {
    const states = lookups.map(({ stream }) => stream.state);
    for (const { stream } of lookups) stream.lookup = 'running';
    this.#lookups += 1;
    const [result] = await Promise.allSettled([this.#deps.sequencer.rowsOfMany(lookups)]);
    this.#lookups -= 1;
    this.#schedule(lookups.some(({ isReadAhead }) => !isReadAhead));
    for (const [i, lookup] of lookups.entries()) {
      const stream = lookup.stream as OpenStream;
      if (!this.isOpen(stream) || stream.state !== states[i]) continue;
      try {
        if (result.status === 'rejected') throw result.reason;
        const rows = result.value[i]!;
        if (rows === 'skipped') {
          stream.lookup = 'possible';
          continue;
        }
        stream.state.addRows(rows);
        const inlineBytes = rows.reduce((sum, { bytes }) => sum + (bytes?.length ?? 0), 0);
        stream.inlineTurn = inlineBytes >= lookup.maxInlineBytes ? ++this.#inlineTurns : 0;
        stream.lookup = rows.length > 0 ? 'possible' : lookup.isReadAhead ? 'deferred' : 'ended';
      } catch (error) {
        stream.state.lookupFailure = { error, wasAwaited: stream.isAwaited && !lookup.isReadAhead };
        stream.lookup = 'ended';
      }
      this.#wake(stream);
    }
  }

  async #download(object: string, reader: Reader, request: CoalescedRange<PlannedPiece>): Promise<void> {
    const pieces = request.ranges.map(({ stream, range }) => {
      const { state } = stream;
      const piece = state.request(range);
      stream.reader.streams.delete(stream);
      stream.reader.streams.add(stream);
      return { stream: stream as OpenStream, state, piece };
    });
    reader.downloads += 1;
    const [result] = await Promise.allSettled([this.#downloader.download(object, request)]);
    reader.downloads -= 1;
    for (const [i, { stream, state, piece }] of pieces.entries()) {
      if (result.status === 'fulfilled') state.complete(piece, result.value[i]!);
      else state.fail(piece, { error: result.reason, wasAwaited: stream.isAwaited });
      this.#wake(stream);
    }
  }

  #expire(): void {
    const { clock } = this.#deps;
    this.#expiry = undefined;
    for (const stream of this.#streams) {
      if (stream.isAwaited) continue;
      const remainingMs = stream.usedMs + READ_LIMITS.abandonedMs - clock.monotonic();
      if (remainingMs <= 0) this.close(stream);
      else this.#expiry ??= clock.setTimer(Math.max(1000, remainingMs), () => this.#expire());
    }
    if (this.#streams.size > 0)
      this.#expiry ??= clock.setTimer(READ_LIMITS.abandonedMs, () => this.#expire());
  }
}

function readError(logId: number, offset: number, error: unknown): unknown {
  if (!(error instanceof ObjectStoreError || error instanceof DatabaseError)) return error;
  return new LogError('IO', `Cannot read log ${logId} at offset ${offset}: ${error.message}`, {
    cause: error,
  });
}
