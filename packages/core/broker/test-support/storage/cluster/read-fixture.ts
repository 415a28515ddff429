// Simulates consumers that read stored batches through the read cache. The object store has the latency of
// the benchmarks: 50 ms, and 500 ms for one request in a hundred. A row lookup takes 2 ms. Each batch has one
// record, so an offset is the index of a batch.
import assert from 'node:assert/strict';
import { sleep } from '@moldau/primitives';
import { SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { bindToObject, type PartitionBatches } from '../../../src/storage/cluster/bound-checksum.ts';
import { type ClusterLogConfig, DEFAULT_CLUSTER_LOG_CONFIG } from '../../../src/storage/cluster/config.ts';
import { HedgedObjectStore } from '../../../src/storage/cluster/hedged-object-store.ts';
import { objectKey } from '../../../src/storage/cluster/object-ids.ts';
import { ReadScheduler } from '../../../src/storage/cluster/read/read-scheduler.ts';
import { ReadCache } from '../../../src/storage/cluster/read-cache.ts';
import { RowPartsBuilder } from '../../../src/storage/cluster/row-parts.ts';
import type { RowRequest, StoredRow } from '../../../src/storage/cluster/sequencer/sequencer.ts';
import { batchAt, range, sliceBaseOffsets } from '../log-fixture.ts';

export const MB = 1024 * 1024;
const LOOKUP_MS = 2;
const FETCH_ROUND_TRIP_MS = 0.2;

export interface FixtureLog {
  readonly logId: number;
  firstOffset: number;
  storedEnd: number;
  rows: StoredRow[];
}

export interface RowLayout {
  readonly batches: number;
  readonly batchBytes: number;
  /** True for a merged row, which has an index of batch boundaries. */
  readonly isIndexed?: boolean;
}

export interface ConsumerOptions {
  /** How fast the consumer processes a response, in MB per second. Default: infinitely fast. */
  readonly rate?: number;
  readonly partitionMaxBytes?: number;
  readonly fetchMaxBytes?: number;
  /** The consumer stops after this many bytes. By default, it reads all logs to their end. */
  readonly stopAfterBytes?: number;
  readonly from?: number;
}

export class ReadFixture {
  readonly scheduler: SimulatedScheduler;
  readonly objects: SimulatedObjectStore;
  readonly cache: ReadCache;
  readonly stored: ReadScheduler;
  readonly logs: FixtureLog[] = [];
  storedBytes = 0;
  /** The bytes that GET requests have returned. */
  downloadedBytes = 0;
  lookups = 0;
  /** The highest values that were observed. */
  readonly peak = { bytes: 0, readAheadBytes: 0, lookups: 0 };
  #runningLookups = 0;

  constructor(overrides: Partial<ClusterLogConfig> = {}, seed = 1) {
    const config = { ...DEFAULT_CLUSTER_LOG_CONFIG, ...overrides };
    this.scheduler = SimulatedScheduler.fromSeed(seed);
    const { clock } = this.scheduler;
    this.objects = new SimulatedObjectStore({ scheduler: this.scheduler });
    this.objects.faults.setLatencies({ get: { minMs: 50, maxMs: 54 } });
    this.objects.tail = { probability: 0.01, ms: 450 };
    this.objects.tamper = (_key, bytes) => {
      this.downloadedBytes += bytes.length;
      return bytes;
    };
    const objects = new HedgedObjectStore(this.objects, clock);
    const sequencer = { rowsOfMany: (requests: readonly RowRequest[]) => this.#lookUp(requests) };
    this.stored = new ReadScheduler({ clock, objects, sequencer, config });
    this.cache = new ReadCache(this.stored, config);
  }

  /** Writes one object that appends one row to each of the logs. */
  async write(logIds: readonly number[], { batches, batchBytes, isIndexed }: RowLayout): Promise<void> {
    const object = `object-${this.objects.requests.put}`;
    const rowBytes = batches * batchBytes;
    const contents: PartitionBatches[] = [];
    for (const logId of logIds) {
      const log = (this.logs[logId] ??= { logId, firstOffset: 0, storedEnd: 0, rows: [] });
      const [baseOffset, nextOffset] = [log.storedEnd, log.storedEnd + batches];
      const location = { object, position: contents.length * rowBytes, length: rowBytes };
      const builder = new RowPartsBuilder();
      const buffers = range(baseOffset, nextOffset).map(
        (offset) => batchAt(offset, { size: batchBytes }).bytes,
      );
      for (const batch of buffers) builder.add(batch, 0, batchBytes);
      contents.push({ partition: logId, buffers });
      const parts = isIndexed === true ? builder.encode() : undefined;
      log.rows.push({
        baseOffset,
        nextOffset,
        maxTimestamp: 0,
        level: 0,
        bytes: undefined,
        parts,
        ...location,
      });
      log.storedEnd = nextOffset;
    }
    this.storedBytes += contents.length * rowBytes;
    await this.scheduler.run(this.objects.put(objectKey(object), bindToObject(object, contents)));
  }

  /** Fetches as read-targets.ts does, and checks the offsets. Resolves to the rate in MB per second. */
  async consume(logs: readonly FixtureLog[], options: ConsumerOptions = {}): Promise<number> {
    const { rate = Infinity, partitionMaxBytes = MB, fetchMaxBytes = 50 * MB, from = 0 } = options;
    const { clock } = this.scheduler;
    const offsets = new Map(logs.map((log) => [log, from]));
    const fetch = async (awaited?: FixtureLog): Promise<number> => {
      let bytes = 0;
      let firstLoading: FixtureLog | undefined;
      for (const [log, offset] of Array.from(offsets)) {
        if (this.cache.prefetch(log, offset, offsets) && log !== awaited) firstLoading ??= log;
        else if (bytes < fetchMaxBytes) {
          const maxBytes = Math.min(partitionMaxBytes, fetchMaxBytes - bytes);
          const limits = { maxBytes, atLeastOneBatch: bytes === 0, upToOffset: log.storedEnd };
          const slice = await this.cache.read(log, offset, limits);
          const found = sliceBaseOffsets(slice);
          assert.deepEqual(found, range(offset, offset + found.length));
          for (const memory of slice.memory ?? []) memory.release();
          bytes += slice.byteLength;
          if (found.length > 0) offsets.delete(log);
          if (offset + found.length < log.storedEnd) offsets.set(log, offset + found.length);
        }
      }
      return bytes === 0 && firstLoading !== undefined ? fetch(firstLoading) : bytes;
    };
    const startMs = clock.monotonic();
    let totalBytes = 0;
    while (offsets.size > 0 && totalBytes < (options.stopAfterBytes ?? Infinity)) {
      const bytes = await fetch();
      totalBytes += bytes;
      await sleep(clock, FETCH_ROUND_TRIP_MS + (1000 * bytes) / MB / rate);
      this.peak.bytes = Math.max(this.peak.bytes, this.cache.bytes);
      this.peak.readAheadBytes = Math.max(this.peak.readAheadBytes, this.stored.bytes);
    }
    return (1000 * totalBytes) / MB / (clock.monotonic() - startMs);
  }

  async #lookUp(requests: readonly RowRequest[]): Promise<StoredRow[][]> {
    this.lookups += 1;
    this.#runningLookups += 1;
    this.peak.lookups = Math.max(this.peak.lookups, this.#runningLookups);
    await sleep(this.scheduler.clock, LOOKUP_MS);
    this.#runningLookups -= 1;
    return requests.map(({ logId, offset, maxRows, maxBytes }) => {
      let bytes = 0;
      const rows = this.logs[logId]!.rows.filter(({ nextOffset }) => nextOffset > offset);
      return rows.slice(0, maxRows).filter(({ length }) => (bytes += length) - length < maxBytes);
    });
  }
}
