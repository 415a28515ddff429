// Runs the local log store on a simulated disk with power loss, process kills, failed writes and syncs, a
// full disk, inaccessible partitions and bit flips. A seed determines the whole run.
//
//   round:  start and verify -> (an outage) -> random operations -> crash or shutdown -> next round
//
// A run fails if:
// - An acknowledged batch is missing or altered.
// - The store serves a batch that was never appended.
// - The state restored from a snapshot does not match the batches.
// - The store does not start. After a bit flip it may report corruption instead, but must not silently serve
//   less data.
// - On a full disk, the store does not restart, cannot delete data, or does not resume by itself.
// - An inaccessible partition keeps the others from starting or from writing.
//
// In the last frame written, a bit flip is indistinguishable from a torn write. The store closes that gap by
// writing a marker when it becomes idle, so the test flips bits only after an idle period.
import assert from 'node:assert/strict';

import { type LocalLogStore, type LogConfig, openLocalLogStore } from '@moldau/broker/test-support/internals';
import { LogError } from '@moldau/broker/storage';
import { writeBatchHeader } from '@moldau/protocol/records';
import type { Disk, DiskFile } from '@moldau/runtime';
import {
  type SeededRandom,
  SimulatedDisk,
  type SimulatedProcessClock,
  SimulatedScheduler,
} from '@moldau/runtime/simulated';

import { ModelPartition } from './log-model.ts';

export interface RemovedSync {
  readonly method: 'writeDurably' | 'sync';
  /** The method skips the sync for files whose name ends with this text. */
  readonly suffix: string;
}

export interface SimulatedCrashOptions {
  /** Injects a bug by removing one kind of sync. The run is then expected to fail for many seeds. */
  readonly removedSync?: RemovedSync;
}

export interface SimulatedCrashResult {
  readonly seed: number;
  readonly rounds: number;
  readonly appended: number;
  readonly powerCuts: number;
  readonly kills: number;
  readonly failures: number;
  readonly flips: number;
  /** Number of rounds in which the store reported corruption. */
  readonly reported: number;
}

const DIRECTORY = '/data/log';
const PARTITIONS = 4;
const MAX_ROUNDS = 5;
const KB = 1024;
const PROGRESS_TIMEOUT_MS = 10_000;

const STORE_CONFIG = {
  walFileBytes: 64 * KB,
  walMaxBytes: 256 * KB,
  walCheckpointBytes: 64 * KB,
  walKeptBytes: 128 * KB,
  commitMaxBytes: 48 * KB,
  tailMaxBytes: 48 * KB,
  flushBytes: 24 * KB,
  pressureBytes: 64 * KB,
  directMinBytes: 8 * KB,
  directMaxPartitions: 2,
  idleMarkMs: 5,
  closeTimeoutMs: 4,
  readCacheBytes: 32 * KB,
  readAheadBytes: 8 * KB,
  maxOpenFiles: 3,
  retentionCheckIntervalMs: 40,
  diskFullProbeMs: 3,
  diskFullRetentionMs: 10,
  diskFullResumeBytes: 96 * KB,
  reserveBytes: 256 * KB,
  walSmallFileBytes: 8 * KB,
} as const;

/** The write paths. The seed modulo the number of variants selects one. */
export const STORE_VARIANTS = [
  {},
  // All WAL files but the first are sparse. The checkpoint interval depends on the dirty partitions.
  { walZeroFillMaxCommitBytes: 1, walCheckpointBytes: 192 * KB, walCheckpointBytesPerPartition: 32 * KB },
  // Commits linger, and most of them are direct writes.
  { commitLingerMs: 2, directMinBytes: 2 * KB, directMaxPartitions: PARTITIONS },
] as const;

const LOG_CONFIG: LogConfig = {
  segmentBytes: 24 * KB,
  segmentMs: 1_000_000,
  segmentJitterMs: 0,
  segmentIndexBytes: 10 * KB,
  indexIntervalBytes: 1024,
  retentionMs: -1,
  retentionBytes: -1,
  fileDeleteDelayMs: 10,
  deletes: true,
  compacts: false,
  deleteRetentionMs: 86_400_000,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Infinity,
  minCleanableDirtyRatio: 0.5,
};

type Termination = 'power-cut' | 'kill' | 'close' | 'flip';

/**
 * Runs one seed.
 * @throws if a guarantee was violated; the message includes the seed
 */
export async function runSimulatedCrash(
  seed: number,
  options: SimulatedCrashOptions = {},
): Promise<SimulatedCrashResult> {
  const simulation = new CrashSimulation(seed, options);
  try {
    await simulation.run();
  } catch (error) {
    throw new Error(`seed ${seed}, round ${simulation.round}: ${(error as Error).message}`, { cause: error });
  }
  return simulation.result();
}

class CrashSimulation {
  round = 0;
  readonly #seed: number;
  readonly #options: SimulatedCrashOptions;
  readonly #scheduler: SimulatedScheduler;
  readonly #random: SeededRandom;
  #disk: SimulatedDisk;
  #store: LocalLogStore | undefined;
  #processClock: SimulatedProcessClock | undefined;
  #models: ModelPartition[] = [];
  #nextTopicId = 1;
  #fatal = false;
  #alive = true;
  #faulty = false;
  #flipped = false;
  #appendedBytes = 0;
  #unverified: ModelPartition | undefined;
  /** The number of processes that have ended. */
  #terminations = 0;
  readonly #counts = { powerCuts: 0, kills: 0, failures: 0, flips: 0, reported: 0, appended: 0 };

  constructor(seed: number, options: SimulatedCrashOptions) {
    this.#seed = seed;
    this.#options = options;
    this.#scheduler = SimulatedScheduler.fromSeed(seed);
    this.#random = this.#scheduler.random.fork();
    this.#disk = new SimulatedDisk({ scheduler: this.#scheduler });
    for (let i = 0; i < PARTITIONS; i++) this.#models.push(this.#newPartition(i));
  }

  result(): SimulatedCrashResult {
    return { seed: this.#seed, rounds: this.round, ...this.#counts };
  }

  async run(): Promise<void> {
    const rounds = 2 + this.#random.integer(MAX_ROUNDS - 1);
    for (this.round = 1; this.round <= rounds; this.round++) {
      if (!(await this.#start())) return;
      if (!this.#flipped && this.#chance(8)) await this.#fillDisk();
      if (!this.#flipped && this.#chance(8)) await this.#denyAccess();
      const termination = this.#pickTermination();
      await this.#work(termination);
      await this.#terminate(termination);
    }
    await this.#start();
  }

  /** Starts the store and verifies it. Returns false if the store reported a bit flip, which ends the run. */
  async #start(): Promise<boolean> {
    this.#fatal = false;
    this.#alive = true;
    this.#disk.faults.clear();
    this.#disk.setCapacity(2 ** 40);
    try {
      await this.#scheduler.run(this.#openAll());
      return true;
    } catch (error) {
      // Either the whole store failed to start, or one partition is offline.
      if (this.#flipped && error instanceof LogError && ['CORRUPT', 'OFFLINE'].includes(error.code)) {
        this.#counts.reported += 1;
        return false;
      }
      throw error;
    }
  }

  /** Fills the disk, possibly restarts, and checks that deleting data makes the store writable again. */
  async #fillDisk(): Promise<void> {
    const leaveFree = async (bytes: number) => this.#disk.setCapacity((await this.#usedBytes()) + bytes);
    await leaveFree(700 * KB);
    for (let fills = 1 + this.#random.integer(2); fills > 0; fills--) {
      await this.#scheduler.run(this.#write(this.#models, 200 * KB + this.#random.integer(500 * KB)));
      // Another program takes the rest.
      if (!this.#store!.isDiskFull) await leaveFree(0);
      await this.#scheduler.run(this.#write(this.#models, Infinity));
      // The batches that were still pending fail their whole commit.
      await this.#scheduler.runFor(50);
      for (let restarts = this.#random.integer(3); restarts > 0; restarts--) await this.#restart();
      for (const model of this.#models) await this.#scheduler.run(this.#deleteData(model));
      await this.#scheduler.runFor(200);
      for (const { log } of this.#models) assert.equal(log!.offlineError, undefined);
      assert(!this.#store!.isDiskFull, 'appends did not resume after all data was deleted');
      await this.#checkProgress(this.#models, 10 * KB);
    }
    this.#disk.setCapacity(2 ** 40);
    await this.#scheduler.runFor(20);
  }

  /** Returns the space in use. The caller must set the capacity again. */
  async #usedBytes(): Promise<number> {
    this.#disk.setCapacity(2 ** 40);
    const { free, total } = await this.#scheduler.run(this.#disk.space(DIRECTORY));
    return total - free;
  }

  async #deleteData(model: ModelPartition): Promise<void> {
    const log = model.log!;
    model.possibleStart = log.endOffset;
    const method = this.#random.integer(3);
    if (method === 0) return this.#recreate(model);
    if (method === 1) return log.deleteBefore(log.endOffset);
    log.configure({ ...LOG_CONFIG, retentionBytes: 0 });
    await log.applyRetention(this.#scheduler.clock.now());
    log.configure(LOG_CONFIG);
    return undefined;
  }

  /** Makes one partition's files inaccessible for a few restarts, and checks that the others keep working. */
  async #denyAccess(): Promise<void> {
    await this.#scheduler.run(this.#write(this.#models, this.#random.integer(100 * KB)));
    const denied = this.#models[this.#random.integer(PARTITIONS)]!;
    const others = this.#models.filter((model) => model !== denied);
    const path = `/${denied.id.topic}-${denied.id.partition}/`;
    for (const operation of ['open', 'metadata'] as const)
      this.#disk.faults.fail({ operation, path, code: 'DENIED', times: Infinity });
    for (let restarts = 1 + this.#random.integer(2); restarts > 0; restarts--) {
      if (this.#chance(2)) await this.#scheduler.run(this.#write(this.#models, 100 * KB));
      await this.#restart(denied);
      await this.#checkProgress(others, STORE_CONFIG.walMaxBytes + 50 * KB);
    }
    this.#disk.faults.clear();
    await this.#restart();
  }

  /** Appends `bytes` to random partitions. Stops early if the disk is full. */
  async #write(models: readonly ModelPartition[], bytes: number): Promise<void> {
    const end = this.#appendedBytes + bytes;
    const deadline = this.#scheduler.clock.monotonic() + PROGRESS_TIMEOUT_MS;
    while (this.#appendedBytes < end && !this.#store!.isDiskFull) {
      assert(!this.#fatal, 'the store has failed');
      assert(this.#scheduler.clock.monotonic() < deadline, 'appends make no progress');
      if (!this.#store!.pressure) await this.#append(models[this.#random.integer(models.length)]!);
      if (this.#store!.pressure || this.#chance(2)) await this.#sleep(1);
    }
  }

  async #checkProgress(models: readonly ModelPartition[], bytes: number): Promise<void> {
    const acknowledged = (): number => models.reduce((sum, model) => sum + model.acknowledgedEnd, 0);
    const before = acknowledged();
    await this.#scheduler.run(this.#write(models, bytes));
    await this.#scheduler.runFor(200);
    assert(acknowledged() > before, 'no append was acknowledged');
    for (const { log } of models) assert.equal(log!.durableEndOffset, log!.endOffset, 'a commit hangs');
  }

  /** Restarts without ending the current faults, and verifies all partitions except `unreadable`. */
  async #restart(unreadable?: ModelPartition): Promise<void> {
    await this.#terminate((['power-cut', 'kill', 'close'] as const)[this.#random.integer(3)]!);
    this.#alive = true;
    // A simulated power loss can restore deleted files. Unlike a real disk, it may exceed the capacity.
    const { total } = await this.#scheduler.run(this.#disk.space(DIRECTORY));
    this.#disk.setCapacity(Math.max(total, await this.#usedBytes()));
    await this.#scheduler.run(this.#openAll(unreadable));
  }

  async #openAll(unreadable?: ModelPartition): Promise<void> {
    const { removedSync } = this.#options;
    this.#unverified = undefined;
    this.#processClock = this.#scheduler.clock.forProcess();
    this.#store = await openLocalLogStore({
      disk: removedSync === undefined ? this.#disk : withoutSync(this.#disk, removedSync),
      clock: this.#processClock,
      directory: DIRECTORY,
      config: {
        ...STORE_CONFIG,
        ...STORE_VARIANTS[this.#seed % STORE_VARIANTS.length],
        // Half of the runs leave the recovered batches in the write-ahead log.
        maxFlushedAtStartup: this.#seed % 2 === 0 ? 0 : PARTITIONS,
      },
      onFatal: () => {
        this.#fatal = true;
      },
    });
    for (const model of this.#models) {
      model.alive = true;
      model.log = await this.#store.open(model.id, LOG_CONFIG, model);
      // The model accepts appends only after it has been verified.
      if (model === unreadable) this.#unverified = model;
    }
    for (const model of this.#models) {
      if (model.mayBeRemoved && model.log!.endOffset === 0) {
        // The deletion was not acknowledged, but it was durable.
        const next = this.#newPartition(model.id.partition);
        this.#models = this.#models.map((other) => (other === model ? next : other));
        next.log = await this.#store.open(next.id, LOG_CONFIG, next);
      } else if (model !== unreadable) {
        await model.verify();
      }
    }
  }

  #pickTermination(): Termination {
    return (['power-cut', 'power-cut', 'power-cut', 'kill', 'close', 'flip'] as const)[
      this.#random.integer(6)
    ]!;
  }

  /** Runs random operations. A power loss or a kill interrupts them at a random time. */
  async #work(termination: Termination): Promise<void> {
    const graceful = termination === 'close' || termination === 'flip';
    if (!graceful && this.#chance(3)) this.#scheduleFault();
    const work = this.#operations(20 + this.#random.integer(60));
    if (graceful) {
      await this.#scheduler.run(work);
    } else {
      const abrupt = new Promise<void>((resolve) => {
        this.#scheduler.clock.setTimer(this.#random.integer(40), resolve);
      });
      await this.#scheduler.run(Promise.race([work, abrupt]));
    }
  }

  async #operations(count: number): Promise<void> {
    for (let i = 0; i < count && !this.#fatal; i++) {
      await this.#operation(this.#models[this.#random.integer(this.#models.length)]!);
      if (this.#chance(2)) await this.#sleep(this.#random.integer(3));
    }
  }

  async #operation(model: ModelPartition): Promise<void> {
    const log = model.log!;
    switch (this.#random.integer(12)) {
      case 0:
        return this.#tolerate(
          model.spotCheck(log.startOffset + this.#random.integer(log.durableEndOffset - log.startOffset + 1)),
        );
      case 1: {
        if (!this.#chance(3)) return undefined;
        const offset = this.#random.integer(log.durableEndOffset + 1);
        model.possibleStart = Math.max(model.possibleStart, offset);
        return this.#tolerate(log.deleteBefore(offset));
      }
      case 2: {
        if (!this.#chance(3)) return undefined;
        model.possibleStart = Math.max(model.possibleStart, log.endOffset);
        log.configure({ ...LOG_CONFIG, retentionBytes: 30 * KB });
        await this.#tolerate(log.applyRetention(this.#scheduler.clock.now()));
        log.configure(LOG_CONFIG);
        return undefined;
      }
      case 3:
        return this.#chance(10) ? this.#recreate(model) : undefined;
      case 4:
        return this.#sleep(this.#random.integer(15));
      default:
        return this.#append(model);
    }
  }

  async #append(model: ModelPartition): Promise<void> {
    if (model === this.#unverified) return;
    const log = model.log!;
    while (this.#store!.pressure && !this.#fatal) await this.#sleep(1);
    const batches = [];
    let offset = log.endOffset;
    for (let i = 1 + this.#random.integer(3); i > 0; i--) {
      const records = 1 + this.#random.integer(5);
      const size = this.#chance(8)
        ? 8 * KB + this.#random.integer(20 * KB)
        : 100 + this.#random.integer(3000);
      batches.push(this.#batch(offset, records, size));
      offset += records;
    }
    try {
      model.append(batches);
      this.#counts.appended += batches.length;
      for (const { bytes } of batches) this.#appendedBytes += bytes.length;
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      await this.#sleep(2);
    }
  }

  #batch(baseOffset: number, records: number, sizeInBytes: number) {
    const bytes = this.#random.bytes(sizeInBytes);
    const maxTimestamp = this.#scheduler.clock.now();
    const [leaderEpoch, producerEpoch] = [this.round, 0];
    writeBatchHeader(bytes, 0, {
      baseOffset,
      sizeInBytes,
      leaderEpoch,
      attributes: 0,
      lastOffsetDelta: records - 1,
      baseTimestamp: maxTimestamp,
      maxTimestamp,
      producerId: 1,
      producerEpoch,
      baseSequence: 0,
      recordCount: records,
    });
    return { bytes, baseOffset, lastOffset: baseOffset + records - 1, leaderEpoch, maxTimestamp };
  }

  async #recreate(model: ModelPartition): Promise<void> {
    const store = this.#store!;
    const next = this.#newPartition(model.id.partition);
    try {
      model.mayBeRemoved = true;
      await store.remove(model.id);
      model.alive = false;
      this.#models = this.#models.map((other) => (other === model ? next : other));
      next.log = await store.open(next.id, LOG_CONFIG, next);
      assert.equal(
        next.log.endOffset,
        0,
        'a recreated topic contains data of the deleted topic with the same name',
      );
    } catch (error) {
      if (!(error instanceof LogError) || !this.#hasFault()) throw error;
      this.#fatal = true;
    }
  }

  #newPartition(partition: number): ModelPartition {
    const id = Buffer.alloc(16);
    id.writeUInt32BE(this.#nextTopicId++, 12);
    // Each partition has a separate topic, so that it can be recreated with a new topic ID independently.
    return new ModelPartition({ topic: `topic${partition}`, topicId: id.toString('base64url'), partition });
  }

  #scheduleFault(): void {
    const { faults } = this.#disk;
    const after = this.#random.integer(30);
    switch (this.#random.integer(5)) {
      case 0:
        faults.fail({ operation: 'sync', after });
        break;
      case 1:
        faults.fail({ operation: 'write', after });
        break;
      case 2:
        faults.fail({ operation: 'metadata', after });
        break;
      case 3:
        // A sparse WAL file can run out of space. The reserve absorbs a few failures.
        faults.fail({
          operation: 'write',
          path: '.wal',
          code: 'NO_SPACE',
          after: after % 10,
          times: 1 + after ** 2,
        });
        break;
      default:
        this.#scheduleDiskFull(
          this.#random.integer(10),
          this.#random.integer(400 * KB),
          10 + this.#random.integer(20),
        );
    }
    this.#faulty = true;
    this.#counts.failures += 1;
  }

  #scheduleDiskFull(afterMs: number, capacity: number, untilMs: number): void {
    const disk = this.#disk;
    const set = (bytes: number) => () => {
      if (disk === this.#disk) disk.setCapacity(bytes);
    };
    this.#scheduler.clock.setTimer(afterMs, set(capacity));
    this.#scheduler.clock.setTimer(untilMs, set(2 ** 40));
  }

  #hasFault(): boolean {
    return this.#faulty;
  }

  async #tolerate(work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (!this.#hasFault() || !(error instanceof LogError)) throw error;
    }
  }

  async #terminate(termination: Termination): Promise<void> {
    if (termination === 'close') await this.#scheduler.run(this.#store!.close());
    if (termination === 'flip') {
      if (this.#chance(2)) await this.#scheduler.run(this.#store!.close());
      else await this.#scheduler.runFor(30);
    }
    this.#alive = false;
    this.#terminations += 1;
    this.#processClock!.kill();
    for (const model of this.#models) model.alive = false;
    if (termination === 'power-cut' || termination === 'flip' || this.#chance(2)) {
      this.#disk.powerCut();
      this.#counts.powerCuts += 1;
    } else {
      this.#disk.processCrash();
      this.#counts.kills += 1;
    }
    this.#disk = this.#disk.restart();
    this.#faulty = false;
    if (termination === 'flip' && this.#disk.flipBit({ path: DIRECTORY }) !== undefined) {
      this.#flipped = true;
      this.#counts.flips += 1;
    }
  }

  #chance(outOf: number): boolean {
    return this.#random.integer(outOf) === 0;
  }

  /** Never resolves if the simulated process crashes first. */
  #sleep(ms: number): Promise<void> {
    const terminations = this.#terminations;
    return new Promise((resolve) => {
      this.#scheduler.clock.setTimer(ms, () => {
        if (this.#terminations === terminations && this.#alive) resolve();
      });
    });
  }
}

/** Wraps a disk so that one method of some files skips the sync. */
function withoutSync(disk: Disk, { method, suffix }: RemovedSync): Disk {
  return new Proxy(disk, {
    get(target, property) {
      if (property !== 'open') {
        const value = Reflect.get(target, property) as unknown;
        return typeof value === 'function' ? (value as (...args: unknown[]) => unknown).bind(target) : value;
      }
      return async (...args: Parameters<Disk['open']>): Promise<DiskFile> => {
        const file = await target.open(...args);
        if (!file.path.endsWith(suffix)) return file;
        if (method === 'sync') file.sync = async () => {};
        else file.writeDurably = (buffers, position) => file.write(buffers, position);
        return file;
      };
    },
  });
}
