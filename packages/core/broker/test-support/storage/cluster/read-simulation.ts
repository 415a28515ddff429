// Simulates consumers that catch up while their logs are merged, compacted and truncated by retention.
// Leaders change, and PostgreSQL and object storage fail and return wrong bytes. Consumers pause for longer
// than the deletion grace period, so the rows that they have read ahead become outdated.
//
// The content of a record follows from its partition and offset. The checker verifies that:
// - every batch has the right content, also after its response has been in flight for a while;
// - a consumer skips a record only if retention deleted it or a later record has the same key;
// - intact data is never reported as corrupt, and every consumer finishes;
// - reads stay within their memory limit;
// - every accepted append becomes durable, unless the leader changes.
import assert from 'node:assert/strict';
import { sleep } from '@moldau/primitives';
import {
  batchComputedCrc,
  batchCrc,
  batchLastOffset,
  batchPositions,
  buildBatch,
  readRecords,
} from '@moldau/protocol/records';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { type ClusterLogConfig, READ_LIMITS } from '../../../src/storage/cluster/config.ts';
import { LogError, type PartitionLog } from '../../../src/storage/partition-log.ts';
import type { Swarm } from '../../simulation/swarm.ts';
import { COMPACTED } from '../compaction-fixture.ts';
import { KB, range, RecordingObserver, TEST_CONFIG, TOPIC_ID } from '../log-fixture.ts';
import { chooseBucketFromMs } from './bucket-choice.ts';
import { ClusterFixture, type ClusterProcess, partitionId } from './cluster-fixture.ts';
import { ClockAndReadFaults } from './clock-and-read-faults.ts';
import { varyConfig } from './vary-config.ts';

const FAULT_MS = 30_000;
const PARTITIONS = 4;
const CONSUMERS = 3;
/** Two thirds of the records repeat the key of the record that is this many offsets earlier. */
const KEY_PERIOD = 30;
const CONFIG = {
  inlineMaxBytes: KB,
  tailMaxBytes: 4 * KB,
  firstReadBytes: 2 * KB,
  readAheadBytes: 4 * KB,
  readCacheBytes: 96 * KB,
  snapshotIntervalMs: 500,
  mergeIntervalMs: 1500,
  mergeMinRows: 4,
  mergedMaxBytes: 24 * KB,
  mergedInlineMaxBytes: KB,
  compactMinBytes: KB,
  gcIntervalMs: 500,
  graceMs: 500,
  retentionCheckIntervalMs: 1000,
} satisfies Partial<ClusterLogConfig>;

const isCompacted = (partition: number): boolean => partition % 2 === 0;
const keyAt = (offset: number): string => (offset % 3 === 0 ? `only ${offset}` : `${offset % KEY_PERIOD}`);
const valueAt = (partition: number, offset: number): string =>
  `${partition}@${offset} `.repeat(offset % 41 === 0 ? 700 : 1 + (offset % 60));

export interface ReadSimulationResult {
  readonly records: number;
  readonly compactedRecords: number;
  readonly deletedRecords: number;
  readonly badReads: number;
}

/** @throws AssertionError if the checker finds a problem */
export function simulateReads(swarm: Swarm): Promise<ReadSimulationResult> {
  return new ReadSimulation(swarm).run();
}

class ReadSimulation {
  readonly #fixture: ClusterFixture;
  readonly #random: SeededRandom;
  readonly #processes: ClusterProcess[];
  readonly #leaders: ({ readonly log: PartitionLog; readonly epoch: number } | undefined)[] = [];
  readonly #epochs = range(0, PARTITIONS).map(() => -1);
  readonly #ends = range(0, PARTITIONS).map(() => 0);
  readonly #counts = { records: 0, compactedRecords: 0, deletedRecords: 0 };
  /** If false, consumers only poll, as they do while another of their partitions always has records. */
  readonly #waits: boolean;
  #isEnding = false;
  #largestInlineRow = 0;

  constructor(swarm: Swarm) {
    this.#waits = swarm.limit('waits', true, false);
    this.#fixture = new ClusterFixture(varyConfig(swarm, CONFIG), swarm.seed);
    this.#fixture.bucketFromMs = chooseBucketFromMs(swarm, FAULT_MS / 2);
    this.#fixture.cleaner = { backoffMs: 2000, dedupeBufferBytes: 64 * KB };
    this.#random = this.#fixture.scheduler.random.fork();
    this.#processes = [this.#fixture.start(), this.#fixture.start()];
  }

  async run(): Promise<ReadSimulationResult> {
    const { faults, objects, scheduler } = this.#fixture;
    const badReads = new ClockAndReadFaults(scheduler.clock, this.#random.fork(), {});
    await scheduler.run(Promise.all(range(0, PARTITIONS).map((partition) => this.#elect(partition))));
    faults.setRates({ rowsOfMany: 0.002, replace: 0.02 });
    objects.faults.setRates({ get: 0.002 });
    objects.tail = { probability: 0.02, ms: 450 };
    badReads.startBadReads(this.#fixture);
    const work = Promise.all([
      this.#repeat(40, () => this.#produce()),
      this.#repeat(4000, () => this.#elect(this.#random.integer(PARTITIONS))),
      ...range(0, CONSUMERS).map(() => this.#repeat(100, () => this.#consume())),
    ]);
    scheduler.clock.setTimer(FAULT_MS, () => {
      this.#isEnding = true;
      faults.clear();
      objects.faults.clear();
    });
    const deadline = sleep(scheduler.clock, 10 * FAULT_MS).then(() => assert.fail('a consumer is stuck'));
    await scheduler.run(Promise.race([work, deadline]));
    await scheduler.run(this.#awaitWrites());
    for (const { store } of this.#processes) await scheduler.run(store.close());
    return { ...this.#counts, badReads: badReads.badReads };
  }

  /** Moves the leadership. The previous leader releases the partition while consumers are still reading. */
  async #elect(partition: number): Promise<void> {
    const epoch = ++this.#epochs[partition]!;
    this.#fixture.sequencer.lead(TOPIC_ID, partition, epoch);
    this.#leaders[partition] = undefined;
    for (const { store } of this.#processes) await store.release(partitionId(partition));
    const config = isCompacted(partition)
      ? { ...COMPACTED, minCleanableDirtyRatio: 0.05 }
      : { ...TEST_CONFIG, retentionBytes: 48 * KB };
    const { store } = this.#processes[this.#random.integer(this.#processes.length)]!;
    try {
      const log = await store.open(partitionId(partition), config, new RecordingObserver(), epoch);
      this.#leaders[partition] = { log, epoch };
    } catch (error) {
      if (!(error instanceof LogError && error.code === 'IO')) throw error;
      await this.#elect(partition);
    }
  }

  #produce(): void {
    for (const [partition, leader] of this.#leaders.entries()) {
      if (leader === undefined || this.#random.chance(0.3)) continue;
      const { log, epoch: leaderEpoch } = leader;
      const baseOffset = log.endOffset;
      const [key, value] = [Buffer.from(keyAt(baseOffset)), Buffer.from(valueAt(partition, baseOffset))];
      const records = [{ timestamp: 1, key, value, headers: [] }];
      const bytes = buildBatch({ baseOffset, leaderEpoch, codec: 'none', records });
      try {
        log.append([{ bytes, baseOffset, lastOffset: baseOffset, leaderEpoch, maxTimestamp: 1 }]);
      } catch (error) {
        // This producer never waits, so tiny uploads can fall behind until the store applies backpressure.
        if (!(error instanceof LogError && error.code === 'UNAVAILABLE')) throw error;
      }
      this.#ends[partition] = Math.max(this.#ends[partition]!, log.endOffset);
    }
  }

  async #awaitWrites(): Promise<void> {
    const isWritten = (): boolean =>
      this.#leaders.every((leader) => leader!.log.durableEndOffset === leader!.log.endOffset);
    for (let waitedMs = 0; !isWritten(); waitedMs += 100) {
      assert(waitedMs < FAULT_MS, 'the writes are stuck');
      await sleep(this.#fixture.scheduler.clock, 100);
    }
  }

  /** Reads some partitions from random offsets up to their current ends, unless the consumer quits early. */
  async #consume(): Promise<void> {
    const random = this.#random;
    const positions = new Map<number, { offset: number; readonly end: number }>();
    for (const [partition, leader] of this.#leaders.entries()) {
      const end = leader?.log.durableEndOffset ?? 0;
      if (random.chance(0.7)) positions.set(partition, { offset: random.integer(1 + (end >> 1)), end });
    }
    const waits = (): boolean => this.#waits && !random.chance(0.8);
    while (positions.size > 0 && (this.#isEnding || !random.chance(0.01))) {
      for (const [partition, position] of positions) {
        const log = this.#leaders[partition]?.log;
        if (position.offset >= position.end) positions.delete(partition);
        else if (log !== undefined && (!log.prefetch!(position.offset, positions) || waits()))
          position.offset = await this.#read(log, position.offset);
      }
      // The cache shrinks in the next turn of the event loop. Until then, tiny chunks can inflate its size.
      await new Promise<void>((resolve) => this.#fixture.scheduler.clock.defer(resolve));
      for (const { store } of this.#processes) {
        const { usedBytes, limitBytes } = store.memoryUsage().read;
        assert(usedBytes <= 1.25 * limitBytes + this.#lookupExcess(), `reads use ${usedBytes} bytes`);
      }
      await sleep(this.#fixture.scheduler.clock, random.integer(random.chance(0.02) ? 4000 : 20));
    }
  }

  /** Without a bucket, each lookup in flight can add a whole row, which here is a large part of the limit. */
  #lookupExcess(): number {
    const { bucketFromMs, sequencer } = this.#fixture;
    if (bucketFromMs === 0) return 0;
    for (const { rows } of sequencer.partitions)
      for (const { bytes } of rows)
        this.#largestInlineRow = Math.max(this.#largestInlineRow, bytes?.length ?? 0);
    return READ_LIMITS.lookups.value * this.#largestInlineRow;
  }

  /** Reads once, checks the result and returns the next offset. */
  async #read(log: PartitionLog, from: number): Promise<number> {
    const { partition } = log.id;
    if (from < log.startOffset) {
      this.#counts.deletedRecords += log.startOffset - from;
      return log.startOffset;
    }
    const limits = { maxBytes: this.#random.integer(8 * KB), atLeastOneBatch: true, upToOffset: Infinity };
    let next = from;
    try {
      const { buffers, memory = [] } = await log.read(from, limits);
      await sleep(this.#fixture.scheduler.clock, this.#random.integer(10));
      for (const bytes of buffers) {
        for (const at of batchPositions(bytes)) {
          assert(
            batchCrc(bytes, at) === batchComputedCrc(bytes, at),
            `${partition}@${next} has a wrong checksum`,
          );
          const offset = batchLastOffset(bytes, at);
          const records = Array.from(readRecords(bytes, at));
          for (const { offset: found, value } of records)
            assert.equal(Buffer.from(value!).toString(), valueAt(partition, found));
          assert(offset >= next, `${partition}@${offset} was returned again`);
          for (const skipped of range(next, offset + 1 - records.length))
            this.#checkSkipped(partition, skipped);
          this.#counts.records += records.length;
          next = offset + 1;
        }
      }
      for (const reference of memory) reference.release();
    } catch (error) {
      // A former leader does not know which rows retention has deleted since.
      const isDeposed = this.#leaders[partition]?.log !== log;
      if (!(error instanceof LogError && (error.code === 'IO' || (isDeposed && error.code === 'FENCED'))))
        throw error;
    }
    return next;
  }

  #checkSkipped(partition: number, offset: number): void {
    const later = offset + KEY_PERIOD;
    const isReplaced =
      isCompacted(partition) && keyAt(later) === keyAt(offset) && later < this.#ends[partition]!;
    assert(isReplaced, `${partition}@${offset} was skipped`);
    this.#counts.compactedRecords += 1;
  }

  async #repeat(everyMs: number, work: () => void | Promise<void>): Promise<void> {
    while (!this.#isEnding) {
      await sleep(this.#fixture.scheduler.clock, this.#random.integer(2 * everyMs));
      await work();
    }
  }
}
