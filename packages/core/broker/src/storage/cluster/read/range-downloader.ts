// Downloads byte ranges of objects. An object can hold small rows of a thousand partitions, so neighboring
// ranges are combined into one request.
//
//   object    [p1][p2][p3][p4] ......... [p900][p901]
//   requests  ^--------------^           ^----------^      p3 is a gap that is downloaded and dropped
//
// Invariants:
// - Each range gets its own buffer, so a small range never keeps a large buffer in memory.
// - The bytes are not verified here.
import { InternalLimit } from '@moldau/primitives';
import { type Clock, type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import type { BufferPool } from '../../buffer-pool.ts';
import { objectKey } from '../object-ids.ts';
import type { OutageTracker } from '../outage-tracker.ts';
import { allocatePieceBuffer, type PieceBuffer } from './read-stream.ts';

/**
 * Two ranges of one object are read with one request if at most this many bytes lie between them. Reading the
 * gap is cheaper than sending another request.
 */
const GAP_BYTES = new InternalLimit('cluster.gap-bytes', 128 * 1024, [0, 500]);

/** The assumed latency before the first request has completed. */
const INITIAL_LATENCY_MS = 50;
/** Scheduling delays dominate below this latency. */
const MIN_LATENCY_MS = 5;
/** The weight of the newest sample in the moving average of the latency. */
const SAMPLE_WEIGHT = 0.1;

export interface ByteRange {
  /** The position within the object. */
  readonly position: number;
  readonly length: number;
}

/** One request, and the ranges that it covers. */
export interface CoalescedRange<Range extends ByteRange> extends ByteRange {
  readonly ranges: readonly Range[];
}

export interface RangeDownloaderDeps {
  readonly clock: Clock;
  readonly objects: Pick<ObjectStore, 'get'>;
  /** Tracks whether the object store is reachable. */
  readonly outage?: OutageTracker | undefined;
}

export class RangeDownloader {
  readonly #deps: RangeDownloaderDeps;
  readonly #pool: BufferPool;
  #latencyMs: number | undefined;
  /** The number of requests in flight. */
  requests = 0;
  /** The total size of the requests in flight. */
  bytes = 0;
  /** The total size of those requests in flight that combine several ranges. */
  combinedBytes = 0;

  constructor(deps: RangeDownloaderDeps, pool: BufferPool) {
    this.#deps = deps;
    this.#pool = pool;
  }

  /** The typical duration of a recent request. */
  get latencyMs(): number {
    return Math.max(MIN_LATENCY_MS, this.#latencyMs ?? INITIAL_LATENCY_MS);
  }

  /**
   * Returns one buffer for each range of the request. A buffer is shorter than its range if the object ends
   * first. The caller owns one reference to each buffer.
   * @throws ObjectStoreError
   */
  async download(object: string, request: CoalescedRange<ByteRange>): Promise<readonly PieceBuffer[]> {
    const { clock, objects, outage } = this.#deps;
    const { position: start, length, ranges } = request;
    const { bytes: into, memory } = allocatePieceBuffer(this.#pool, length);
    const startMs = clock.monotonic();
    this.requests += 1;
    this.bytes += length;
    if (ranges.length > 1) this.combinedBytes += length;
    try {
      const bytes = into.subarray(0, (await objects.get(objectKey(object), { start, length, into })).length);
      outage?.recordSuccess();
      this.#recordLatency(clock.monotonic() - startMs);
      if (ranges.length > 1)
        return ranges.map((range) => this.#copy(bytes, range.position - start, range.length));
      memory?.retain();
      return [{ bytes, memory }];
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code !== 'NOT_FOUND') outage?.recordFailure(error);
      throw error;
    } finally {
      memory?.release();
      this.requests -= 1;
      this.bytes -= length;
      if (ranges.length > 1) this.combinedBytes -= length;
    }
  }

  #copy(source: Uint8Array, at: number, length: number): PieceBuffer {
    const found = source.subarray(at, at + length);
    const buffer = allocatePieceBuffer(this.#pool, found.length);
    buffer.bytes.set(found);
    return buffer;
  }

  #recordLatency(ms: number): void {
    const average = this.#latencyMs ?? ms;
    // Limit the sample, so that one very slow request does not enlarge all windows.
    this.#latencyMs = average + SAMPLE_WEIGHT * (Math.min(ms, 3 * this.latencyMs) - average);
  }
}

/** Combines ranges of one object into requests. A request exceeds `maxBytes` only if a single range does. */
export function coalesce<Range extends ByteRange>(
  ranges: readonly Range[],
  maxBytes: number,
): CoalescedRange<Range>[] {
  const requests: { position: number; length: number; ranges: Range[] }[] = [];
  for (const range of ranges.toSorted((a, b) => a.position - b.position)) {
    const last = requests.at(-1);
    const length = range.position + range.length - (last?.position ?? 0);
    if (last !== undefined && length - range.length - last.length <= GAP_BYTES.value && length <= maxBytes) {
      last.length = Math.max(last.length, length);
      last.ranges.push(range);
    } else {
      requests.push({ position: range.position, length: range.length, ranges: [range] });
    }
  }
  return requests;
}
