// Compaction test helpers for both engines: a writer of keyed records and transactions, and a model of what
// compaction must retain.
import assert from 'node:assert/strict';
import type { CodecName } from '@moldau/protocol/compression';
import {
  batchBaseOffset,
  batchBaseSequence,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchMaxTimestamp,
  type BatchOptions,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  buildBatch,
  buildEndTransactionBatch,
  checkBatch,
  readRecords,
} from '@moldau/protocol/records';
import type { SeededRandom } from '@moldau/runtime/simulated';
import type { AbortedTransaction } from '../../src/storage/aborted-transaction.ts';
import { readMarker, recordsMaxTimestamp } from '../../src/storage/batches.ts';
import type { LogConfig, PartitionLog } from '../../src/storage/partition-log.ts';
import { KB, type RecordingObserver, sliceBaseOffsets, TEST_CONFIG } from './log-fixture.ts';

export const COMPACTED: LogConfig = {
  ...TEST_CONFIG,
  segmentBytes: KB,
  indexIntervalBytes: 200,
  deletes: false,
  compacts: true,
  fileDeleteDelayMs: 10,
  deleteRetentionMs: 1_000_000,
};

export interface WrittenRecord {
  readonly offset: number;
  readonly key: string;
  readonly value: string | null;
  readonly timestamp: number;
}

interface WrittenBatch {
  readonly baseOffset: number;
  readonly records: readonly WrittenRecord[];
  readonly producerId: number;
  readonly transactional: boolean;
  aborted: boolean;
  /** The delete horizon of the batch's tombstones. */
  horizon: number | undefined;
  /** The records that survived the last compaction. */
  surviving: readonly WrittenRecord[];
}

export interface BatchSpec {
  /** A null value is a tombstone. */
  readonly records: readonly (readonly [key: string, value: string | null])[];
  readonly codec?: CodecName;
  readonly producerId?: number;
  readonly transactional?: boolean;
}

/** Appends to a log and tracks its expected content. */
export class KeyedWriter {
  log: PartitionLog;
  observer: RecordingObserver;
  readonly batches: WrittenBatch[] = [];
  readonly #sequences = new Map<number, number>();
  readonly #open = new Map<number, { first: number; batches: WrittenBatch[] }>();
  readonly #aborted: AbortedTransaction[] = [];

  constructor(log: PartitionLog, observer: RecordingObserver) {
    this.log = log;
    this.observer = observer;
  }

  write(spec: BatchSpec): WrittenBatch {
    const { producerId = -1, transactional = false } = spec;
    const baseOffset = this.log.endOffset;
    const timestamp = 1000 + baseOffset;
    const records = spec.records.map(([key, value], i) => ({
      offset: baseOffset + i,
      key,
      value,
      timestamp: timestamp + i,
    }));
    const sequence = this.#sequences.get(producerId) ?? 0;
    if (producerId >= 0) this.#sequences.set(producerId, sequence + records.length);
    const options: BatchOptions =
      producerId < 0 ? {} : { producerId, producerEpoch: 0, baseSequence: sequence, transactional };
    const bytes = buildBatch({
      ...options,
      baseOffset,
      leaderEpoch: 0,
      codec: spec.codec ?? 'none',
      records: records.map(({ key, value, timestamp }) => ({
        timestamp,
        key: Buffer.from(key),
        value: value === null ? null : Buffer.from(value),
        headers: [{ key: 'h', value: Buffer.from(key) }],
      })),
    });
    this.#append(bytes);
    const batch: WrittenBatch = {
      baseOffset,
      records,
      producerId,
      transactional,
      aborted: false,
      horizon: undefined,
      surviving: records,
    };
    this.batches.push(batch);
    if (producerId >= 0) {
      this.observer.lastRecords.set(producerId, { lastDataOffset: this.log.endOffset - 1, epoch: 0 });
      if (transactional) {
        const open = this.#open.get(producerId) ?? { first: baseOffset, batches: [] };
        open.batches.push(batch);
        this.#open.set(producerId, open);
        this.#updateStableOffset();
      }
    }
    return batch;
  }

  get openTransactions(): number[] {
    return [...this.#open.keys()];
  }

  end(producerId: number, type: 'commit' | 'abort'): void {
    const offset = this.log.endOffset;
    const open = this.#open.get(producerId);
    this.#append(
      buildEndTransactionBatch({
        type,
        coordinatorEpoch: 0,
        producerId,
        producerEpoch: 0,
        timestamp: 1000 + offset,
        baseOffset: offset,
        leaderEpoch: 0,
      }),
    );
    this.#open.delete(producerId);
    this.#updateStableOffset();
    if (type === 'abort' && open !== undefined) {
      for (const batch of open.batches) batch.aborted = true;
      const aborted = {
        producerId,
        firstOffset: open.first,
        lastOffset: offset,
        lastStableOffset: Math.min(this.observer.stableEnd, offset + 1),
      };
      this.#aborted.push(aborted);
      this.log.recordAborted(aborted);
    }
  }

  /** Switches to a reopened log and re-adds the aborted transactions, as a partition does during replay. */
  reopened(log: PartitionLog, observer: RecordingObserver): void {
    const restored = observer.events.findLast((event) => event.startsWith('restore'))!;
    const from = Number(restored.slice(restored.lastIndexOf(' ')));
    for (const [producerId, last] of this.observer.lastRecords) observer.lastRecords.set(producerId, last);
    observer.stableEnd = this.observer.stableEnd;
    this.observer = observer;
    this.log = log;
    for (const aborted of this.#aborted) if (aborted.lastOffset >= from) log.recordAborted(aborted);
  }

  #updateStableOffset(): void {
    this.observer.stableEnd = Math.min(Infinity, ...[...this.#open.values()].map(({ first }) => first));
  }

  #append(bytes: Uint8Array): void {
    this.log.append([
      {
        bytes,
        baseOffset: batchBaseOffset(bytes, 0),
        lastOffset: batchLastOffset(bytes, 0),
        leaderEpoch: 0,
        maxTimestamp: batchMaxTimestamp(bytes, 0),
      },
    ]);
  }

  /**
   * Updates the model for a compaction of the offsets below `cleanedTo` at `nowMs`. Returns the surviving
   * records.
   */
  applyCompaction(cleanedTo: number, nowMs: number, deleteRetentionMs: number): WrittenRecord[] {
    const newest = new Map<string, number>();
    for (const batch of this.batches) {
      if (batch.aborted) continue;
      for (const { key, offset } of batch.records) if (offset < cleanedTo) newest.set(key, offset);
    }
    for (const batch of this.batches) {
      if (batch.baseOffset >= cleanedTo) continue;
      const { horizon } = batch;
      batch.surviving = batch.surviving.filter(
        ({ key, value, offset }) =>
          offset >= cleanedTo ||
          (!batch.aborted &&
            newest.get(key) === offset &&
            (value !== null || horizon === undefined || nowMs < horizon)),
      );
      if (horizon === undefined && batch.surviving.some(({ value }) => value === null))
        batch.horizon = nowMs + deleteRetentionMs;
    }
    return this.surviving();
  }

  surviving(): WrittenRecord[] {
    return this.batches.flatMap(({ surviving }) => surviving);
  }

  /** The latest committed value of each key. */
  table(): Map<string, string> {
    return toTable(this.batches.filter(({ aborted }) => !aborted).flatMap(({ records }) => records));
  }
}

export function toTable(records: readonly WrittenRecord[]): Map<string, string> {
  const table = new Map<string, string>();
  for (const { key, value } of records) {
    if (value === null) table.delete(key);
    else table.set(key, value);
  }
  return new Map([...table].sort(([a], [b]) => (a < b ? -1 : 1)));
}

interface StoredBatch {
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly producerId: number;
  readonly baseSequence: number;
  readonly records: number;
  readonly control: boolean;
  /** -1 if the batch has no records. */
  readonly maxTimestamp: number;
}

export interface LogContent {
  readonly batches: readonly StoredBatch[];
  /** The records that a read_uncommitted consumer sees. */
  readonly records: readonly WrittenRecord[];
  /** The records that a read_committed consumer sees after filtering by the aborted transactions. */
  readonly committed: readonly WrittenRecord[];
}

/** Advances simulated time until the promise settles. */
export interface SimulationRunner {
  run<T>(work: Promise<T>): Promise<T>;
}

/** Reads and validates the whole log in small fetches, as a consumer would. */
export async function readContent(fixture: SimulationRunner, log: PartitionLog): Promise<LogContent> {
  const batches: StoredBatch[] = [];
  const records: WrittenRecord[] = [];
  const committed: WrittenRecord[] = [];
  const aborting = new Set<number>();
  for (let offset = log.startOffset; offset < log.durableEndOffset;) {
    const limits = { maxBytes: 600, atLeastOneBatch: true, upToOffset: Infinity };
    const slice = await fixture.run(Promise.resolve(log.read(offset, limits)));
    if (slice.byteLength === 0)
      throw new Error(`no data at offset ${offset}, but the log ends at ${log.durableEndOffset}`);
    const bytes = Buffer.concat(slice.buffers);
    for (let at = 0; at < bytes.length; at += batchSizeInBytes(bytes, at)) {
      const problem = checkBatch(bytes, at, bytes.length, 'log');
      if (problem !== undefined) throw new Error(`invalid batch at offset ${offset}: ${problem}`);
      const baseOffset = batchBaseOffset(bytes, at);
      const lastOffset = batchLastOffset(bytes, at);
      if (lastOffset < offset || (batches.at(-1)?.lastOffset ?? -1) >= baseOffset)
        throw new Error(`offsets ${baseOffset} to ${lastOffset} read at ${offset}`);
      const producerId = batchProducerId(bytes, at);
      const control = batchIsControl(bytes, at);
      batches.push({
        baseOffset,
        lastOffset,
        producerId,
        baseSequence: batchBaseSequence(bytes, at),
        records: batchRecordCount(bytes, at),
        control,
        maxTimestamp: recordsMaxTimestamp(bytes, at),
      });
      for (const { producerId, firstOffset, lastOffset: marker } of await fixture.run(
        Promise.resolve(log.abortedTransactions(baseOffset, lastOffset + 1)),
      )) {
        if (firstOffset <= lastOffset && marker >= baseOffset) aborting.add(producerId);
      }
      if (control) {
        if (readMarker(bytes, at)?.committed === false) aborting.delete(producerId);
      } else {
        const found = [...readRecords(bytes, at)].map(({ offset, timestamp, key, value, headers }) => {
          if (Buffer.compare(headers[0]!.value!, key!) !== 0) throw new Error('headers were changed');
          return {
            offset,
            key: Buffer.from(key!).toString(),
            value: value === null ? null : Buffer.from(value).toString(),
            timestamp,
          };
        });
        records.push(...found);
        if (!(batchIsTransactional(bytes, at) && aborting.has(producerId))) committed.push(...found);
      }
      offset = lastOffset + 1;
    }
  }
  return { batches, records, committed };
}

const KEYS = 12;
const CODECS: readonly CodecName[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
const IDEMPOTENT = [1, 2];
const TRANSACTIONAL = [10, 11, 12];

/**
 * Writes `steps` random batches and markers. Covers all codecs, idempotent producers, and committed, aborted
 * and open transactions.
 */
export function writeRandomly(writer: KeyedWriter, random: SeededRandom, steps: number): void {
  for (let step = 0; step < steps; step++) {
    const kind = random.integer(10);
    const open = writer.openTransactions;
    if (kind < 2 && open.length > 0) {
      writer.end(open[random.integer(open.length)]!, random.chance(0.5) ? 'commit' : 'abort');
      continue;
    }
    const records = Array.from({ length: 1 + random.integer(4) }, () => {
      const value = random.chance(0.25) ? null : `${random.integer(1e6)} ${'.'.repeat(random.integer(80))}`;
      return [`key-${random.integer(KEYS)}`, value] as const;
    });
    const codec = random.chance(0.5) ? 'none' : CODECS[random.integer(CODECS.length)]!;
    if (kind < 6) writer.write({ records, codec });
    else if (kind < 8) writer.write({ records, codec, producerId: IDEMPOTENT[random.integer(2)]! });
    else writer.write({ records, codec, producerId: TRANSACTIONAL[random.integer(3)]!, transactional: true });
  }
}

export interface CompactedRun {
  readonly fixture: SimulationRunner;
  readonly writer: KeyedWriter;
  readonly random: SeededRandom;
  readonly log: PartitionLog;
}

/** Checks that the log matches the model, through sequential reads, random reads and timestamp lookups. */
export async function checkContent(run: CompactedRun): Promise<LogContent> {
  const { fixture, log, writer, random } = run;
  const content = await readContent(fixture, log);
  assert.deepEqual(content.records, writer.surviving());
  assert.deepEqual(
    content.committed,
    writer.batches.flatMap((batch) => (batch.aborted ? [] : batch.surviving)),
  );
  assert.deepEqual(toTable(content.committed), writer.table());
  for (const [producerId, { lastDataOffset }] of writer.observer.lastRecords) {
    const last = content.batches.findLast((batch) => batch.producerId === producerId && !batch.control);
    assert.equal(last?.lastOffset, lastDataOffset, `the last batch of producer ${producerId}`);
    assert(last.baseSequence >= 0);
  }
  for (let i = 0; i < 10; i++) {
    const offset = random.integer(log.endOffset);
    const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity };
    const slice = await fixture.run(Promise.resolve(log.read(offset, limits)));
    assert.equal(
      sliceBaseOffsets(slice)[0],
      content.batches.find((batch) => batch.lastOffset >= offset)?.baseOffset,
    );
    const timestamp = 1000 + offset;
    const found = await fixture.run(log.findByTimestamp(timestamp));
    const expected = content.batches.find((batch) => batch.maxTimestamp >= timestamp);
    assert.equal(
      found?.baseOffset,
      expected?.baseOffset,
      `the first batch at or after timestamp ${timestamp}`,
    );
  }
  return content;
}
