// Runs the local log store on a simulated disk with power loss, process kills, failed writes and syncs, a
// full disk, inaccessible partitions and bit flips. A seed determines the whole run, and which of these
// faults and operations it uses.
//
//   round:  (faults during recovery) -> start and verify -> (an outage) -> operations -> crash or shutdown
//
// A run fails if:
// - An acknowledged batch is missing or altered.
// - The store serves a batch that was never appended.
// - The state restored from a snapshot does not match the batches.
// - The store does not start. After a bit flip it may report corruption instead, but must not silently serve
//   less data.
// - On a full disk, the store does not restart, cannot delete data, or does not resume by itself.
// - An inaccessible or corrupt partition keeps the others from starting or from writing.
// - An inaccessible partition does not come back by itself after its repair.
//
// In the last frame written, a bit flip is indistinguishable from a torn write. The store closes that gap by
// writing a marker when it becomes idle, so the test flips bits only after an idle period.
import assert from 'node:assert/strict';

import { type LocalLogStore, type LogConfig, openLocalLogStore } from '@moldau/broker/test-support/internals';
import { aimFaults } from '@moldau/broker/test-support/storage';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { LogError } from '@moldau/broker/storage';
import { writeBatchHeader } from '@moldau/protocol/records';
import type { Disk } from '@moldau/runtime';
import {
  SeededRandom,
  SimulatedDisk,
  type SimulatedProcessClock,
  SimulatedScheduler,
} from '@moldau/runtime/simulated';

import { ModelPartition } from './log-model.ts';

/**
 * Runs one seed.
 * @param wrapDisk wraps the disk, to verify that the simulation detects a broken guarantee
 * @throws if a guarantee was violated
 */
export function runDiskSimulation(swarm: Swarm, wrapDisk = (disk: Disk) => disk): Promise<void> {
  return new DiskSimulation(swarm, wrapDisk).run();
}

const DIRECTORY = '/data/log';
const MAX_ROUNDS = 12;
const KB = 1024;
const PROGRESS_TIMEOUT_MS = 10_000;

/** Batches are slices of these bytes, because generating each would take a tenth of the time. */
const PAYLOAD = new SeededRandom(0).bytes(64 * KB);

const chooseStoreConfig = (swarm: Swarm) => ({
  walFileBytes: swarm.limit('walFileBytes', 16 * KB, 8 * KB, 64 * KB),
  walMaxBytes: 256 * KB,
  walCheckpointBytes: swarm.limit('walCheckpointBytes', 32 * KB, 8 * KB, 192 * KB),
  walCheckpointBytesPerPartition: swarm.limit('walCheckpointBytesPerPartition', 256 * KB, 32 * KB),
  // With 1, all WAL files but the first are sparse.
  walZeroFillMaxCommitBytes: swarm.limit('walZeroFillMaxCommitBytes', 128 * KB, 1),
  walKeptBytes: swarm.limit('walKeptBytes', 128 * KB, 0),
  walSmallFileBytes: 8 * KB,
  commitMaxBytes: swarm.limit('commitMaxBytes', 48 * KB, 4 * KB),
  commitLingerMs: swarm.limit('commitLingerMs', 0, 0, 2),
  tailMaxBytes: swarm.limit('tailMaxBytes', 48 * KB, 4 * KB),
  flushBytes: swarm.limit('flushBytes', 24 * KB, 1, 4 * KB),
  pressureBytes: 64 * KB,
  directMinBytes: swarm.limit('directMinBytes', 8 * KB, 2 * KB, Infinity, Infinity),
  directMaxPartitions: swarm.limit('directMaxPartitions', 2, 4),
  directCheckpointBytes: swarm.limit('directCheckpointBytes', 1024 * KB, 32 * KB),
  // With 0, recovery leaves the batches in the WAL.
  maxFlushedAtStartup: swarm.limit('maxFlushedAtStartup', 100, 0),
  idleMarkMs: 5,
  closeTimeoutMs: swarm.limit('closeTimeoutMs', 4, 0, 1000),
  readCacheBytes: swarm.limit('readCacheBytes', 32 * KB, KB),
  readAheadBytes: swarm.limit('readAheadBytes', 8 * KB, 512),
  maxOpenFiles: swarm.limit('maxOpenFiles', 3, 1, 100),
  retentionCheckIntervalMs: swarm.limit('retentionCheckIntervalMs', 40, 5, 1000),
  diskFullProbeMs: 3,
  diskFullRetentionMs: 10,
  diskFullResumeBytes: 96 * KB,
  reserveBytes: 256 * KB,
  // Unsynced segments are evicted repeatedly only if several limits are tiny or large at once.
  ...(swarm.enables('evictions', 0.3) && {
    maxOpenFiles: 1,
    flushBytes: 1,
    directMinBytes: Infinity,
    walCheckpointBytes: 192 * KB,
    walCheckpointBytesPerPartition: 192 * KB,
  }),
});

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

/** Appends are always enabled. */
const OPERATIONS = ['read', 'delete-records', 'delete-all', 'retention', 'recreate', 'idle'] as const;
const TERMINATIONS = ['power-cut', 'kill', 'kill', 'close'] as const;
const FAULTS = ['failed-sync', 'failed-write', 'failed-metadata', 'full-wal', 'full-disk'] as const;

const CORRUPTIONS = ['flip', 'corrupt-partition'] as const;

type Termination = (typeof TERMINATIONS | typeof CORRUPTIONS)[number];

class DiskSimulation {
  readonly #swarm: Swarm;
  readonly #wrapDisk: (disk: Disk) => Disk;
  #config: ReturnType<typeof chooseStoreConfig>;
  readonly #logConfig: LogConfig;
  readonly #scheduler: SimulatedScheduler;
  /** Each step has its own generator, so that removing a step does not change what the others do. */
  #random: SeededRandom;
  #round = 0;
  #disk: SimulatedDisk;
  #store: LocalLogStore | undefined;
  #processClock: SimulatedProcessClock | undefined;
  #models: ModelPartition[] = [];
  #nextTopicId = 1;
  #fatal = false;
  #faulty = false;
  #hasAimedError = false;
  #flipped = false;
  #appendedBytes = 0;
  #unverified: ModelPartition | undefined;
  /** The number of processes that have ended. */
  #terminations = 0;

  constructor(swarm: Swarm, wrapDisk: (disk: Disk) => Disk) {
    this.#swarm = swarm;
    this.#wrapDisk = wrapDisk;
    this.#config = chooseStoreConfig(swarm);
    this.#logConfig = { ...LOG_CONFIG, segmentBytes: swarm.limit('segmentBytes', 4 * KB, 24 * KB, 512 * KB) };
    this.#scheduler = SimulatedScheduler.fromSeed(swarm.seed);
    this.#random = this.#scheduler.random.fork();
    this.#disk = new SimulatedDisk({ scheduler: this.#scheduler });
    for (let i = swarm.limit('partitions', 2, 1, 4); i > 0; i--)
      this.#models.unshift(this.#newPartition(i - 1));
  }

  async run(): Promise<void> {
    const swarm = this.#swarm;
    const root = this.#random;
    let termination: Termination | undefined;
    const rounds = 2 + root.integer(MAX_ROUNDS - 1);
    for (this.#round = 1; this.#round <= rounds; this.#round++) {
      const random = root.fork();
      if (!swarm.runs(`${this.#round}`)) continue;
      this.#random = random.fork();
      while (swarm.enables('recovery-faults') && this.#chance(3)) await this.#interruptRecovery();
      await this.#start();
      this.#random = random.fork();
      if (swarm.enables('fill-disk', 0.06) && this.#chance(3)) await this.#fillDisk();
      if (swarm.enables('deny-access', 0.06) && this.#chance(3)) await this.#denyAccess();
      // After a bit flip, the store may report corruption. That would hide other faults, so it comes last.
      const corruption = this.#round === rounds ? swarm.pick(random.fork(), CORRUPTIONS) : undefined;
      // What a killed process has left unsynced matters only if the power fails soon afterwards.
      const isBrief: boolean = termination === 'kill' && random.chance(0.6);
      const planned: Termination | undefined = isBrief
        ? 'power-cut'
        : swarm.pick(random.fork(), TERMINATIONS);
      termination = await this.#work(corruption ?? planned ?? 'kill', isBrief, random);
      await this.#terminate(termination);
    }
    await this.#start();
  }

  /** Starts a process that crashes, or fails, during its recovery or right after it. */
  async #interruptRecovery(): Promise<void> {
    this.#heal();
    const crashed = Promise.withResolvers<void>();
    this.#aim(this.#random, () => crashed.resolve(), true);
    await this.#scheduler.run(Promise.race([this.#open(), crashed.promise])).catch((error: unknown) => {
      if (!this.#faulty || !(error instanceof LogError) || isCorruption(error)) throw error;
    });
    await this.#terminate(this.#chance(2) ? 'kill' : 'power-cut');
  }

  /** Starts the store and verifies it. After a bit flip, it may report corruption instead. */
  async #start(): Promise<void> {
    this.#heal();
    const corrupt = new Set<ModelPartition>();
    try {
      await this.#scheduler.run(this.#open());
    } catch (error) {
      if (this.#flipped && isCorruption(error)) return;
      throw error;
    }
    for (const model of this.#models) {
      await this.#scheduler.run(this.#verify(model)).catch((error: unknown) => {
        if (!this.#flipped || !isCorruption(error)) throw error;
        this.#note(`${model.id.topic} is corrupt`);
        corrupt.add(model);
      });
    }
    const healthy = this.#models.filter((model) => !corrupt.has(model));
    if (corrupt.size > 0 && healthy.length > 0)
      await this.#checkProgress(healthy, this.#config.walMaxBytes + 50 * KB);
  }

  #heal(): void {
    this.#fatal = false;
    this.#disk.faults.clear();
    this.#disk.setCapacity(2 ** 40);
  }

  /** Fills the disk, possibly restarts, and checks that deleting data makes the store writable again. */
  async #fillDisk(): Promise<void> {
    this.#note('fill the disk');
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
    log.configure({ ...this.#logConfig, retentionBytes: 0 });
    await log.applyRetention(this.#scheduler.clock.now());
    log.configure(this.#logConfig);
    return undefined;
  }

  /** Makes one partition's files inaccessible for a few restarts, and checks that the others keep working. */
  async #denyAccess(): Promise<void> {
    if (this.#models.length === 1) return;
    await this.#scheduler.run(this.#write(this.#models, this.#random.integer(100 * KB)));
    const denied = this.#models[this.#random.integer(this.#models.length)]!;
    this.#note(`deny access to ${denied.id.topic}`);
    const others = this.#models.filter((model) => model !== denied);
    const path = `/${denied.id.topic}-${denied.id.partition}/`;
    for (const operation of ['open', 'metadata'] as const)
      this.#disk.faults.fail({ operation, path, code: 'DENIED', times: Infinity });
    const repairsOnline = this.#swarm.enables('repair-online');
    if (repairsOnline) await this.#scheduler.run(this.#write(this.#models, 100 * KB));
    for (let restarts = this.#random.integer(2) + (repairsOnline ? 0 : 1); restarts > 0; restarts--) {
      if (this.#chance(2)) await this.#scheduler.run(this.#write(this.#models, 100 * KB));
      await this.#restart(denied);
      await this.#checkProgress(others, this.#config.walMaxBytes + 50 * KB);
    }
    if (repairsOnline && denied.log!.offlineError !== undefined)
      await this.#repairOnline(denied, others, path);
    this.#disk.faults.clear();
    await this.#restart();
  }

  /** Ends the denial while the store runs, and checks that the partition comes back with all its batches. */
  async #repairOnline(
    denied: ModelPartition,
    others: readonly ModelPartition[],
    path: string,
  ): Promise<void> {
    const store = this.#store!;
    const recovered = new Set<string>();
    store.onRecovered(({ topic }) => recovered.add(topic));
    // The first attempt fails.
    await this.#scheduler.runFor(1100);
    this.#note(`allow access to ${denied.id.topic}`);
    this.#disk.faults.clear();
    // The second attempt can fail too. Appends would fail the store if they could not open a WAL file.
    const isIdle = this.#chance(3);
    const after = this.#random.integer(isIdle ? 2 : 60);
    this.#disk.faults.fail({ operation: 'open', path: isIdle ? '.wal' : path, code: 'DENIED', after });
    const deadline = this.#scheduler.clock.monotonic() + PROGRESS_TIMEOUT_MS;
    while (!recovered.has(denied.id.topic)) {
      assert(this.#scheduler.clock.monotonic() < deadline, 'a repaired partition stays offline');
      if (!isIdle) await this.#scheduler.run(this.#write(others, 1));
      await this.#scheduler.runFor(40);
    }
    this.#disk.faults.clear();
    denied.log = await this.#scheduler.run(store.open(denied.id, this.#logConfig, denied));
    await this.#scheduler.run(this.#verify(denied));
    this.#unverified = undefined;
    await this.#checkProgress(this.#models, 50 * KB);
  }

  /** Appends `bytes` to random partitions. Stops early if the disk is full. */
  async #write(models: readonly ModelPartition[], bytes: number): Promise<void> {
    const end = this.#appendedBytes + bytes;
    const deadline = this.#scheduler.clock.monotonic() + PROGRESS_TIMEOUT_MS;
    while (this.#appendedBytes < end && !this.#store!.isDiskFull) {
      assert(!this.#fatal, 'the store has failed');
      assert(this.#scheduler.clock.monotonic() < deadline, 'appends make no progress');
      if (!this.#store!.pressure) await this.#append(models[this.#random.integer(models.length)]!, true);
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
    // A simulated power loss can restore deleted files. Unlike a real disk, it may exceed the capacity.
    const { total } = await this.#scheduler.run(this.#disk.space(DIRECTORY));
    this.#disk.setCapacity(Math.max(total, await this.#usedBytes()));
    await this.#scheduler.run(this.#open());
    // The model accepts appends only after it has been verified.
    this.#unverified = unreadable;
    for (const model of this.#models)
      if (model !== unreadable) await this.#scheduler.run(this.#verify(model));
  }

  async #open(): Promise<void> {
    this.#note('start');
    this.#unverified = undefined;
    this.#processClock = this.#scheduler.clock.forProcess();
    this.#store = await openLocalLogStore({
      disk: this.#wrapDisk(this.#disk),
      clock: this.#processClock,
      directory: DIRECTORY,
      config: this.#config,
      onFatal: (reason) => {
        this.#note(`the store has failed: ${reason.message}`);
        this.#fatal = true;
      },
    });
    for (const model of this.#models) {
      model.alive = true;
      model.log = await this.#store.open(model.id, this.#logConfig, model);
    }
  }

  async #verify(model: ModelPartition): Promise<void> {
    if (!model.mayBeRemoved || model.log!.endOffset > 0) return model.verify();
    // The deletion was not acknowledged, but it was durable.
    const next = this.#newPartition(model.id.partition);
    this.#models = this.#models.map((other) => (other === model ? next : other));
    next.log = await this.#store!.open(next.id, this.#logConfig, next);
    return undefined;
  }

  /** Runs random operations, which a fault may interrupt. Returns how the process has to end. */
  async #work(planned: Termination, isBrief: boolean, random: SeededRandom): Promise<Termination> {
    const crashed = Promise.withResolvers<Termination>();
    const [aim, afterMs] = [random.fork(), random.integer(40)];
    this.#hasAimedError = false;
    if (!isBrief && planned !== 'flip' && planned !== 'corrupt-partition') {
      this.#random = random.fork();
      if (this.#chance(4)) this.#scheduleFault();
      if (this.#swarm.runs(`${this.#round}.aim`)) this.#aim(aim, crashed.resolve);
      // The next process inherits a WAL file whose name is not durable.
      if (this.#swarm.enables('kill-at-wal-creation', 0.15))
        this.#disk.faults.at(/^metadata sync .*\/wal$/, random.integer(2), () => {
          crashed.resolve('kill');
          return 0;
        });
      if (planned !== 'close' && this.#swarm.enables('random-crash', 0.3))
        this.#scheduler.clock.setTimer(afterMs, () => crashed.resolve(planned));
    }
    const work = async (): Promise<Termination> => {
      await this.#operations(
        1 + random.integer(isBrief ? 3 : this.#swarm.limit('operations', 30, 10, 80)),
        random,
      );
      if (isBrief) await this.#sleep(5);
      // A store that survives an error must not forget it. A checkpoint and a power failure would show that.
      if (this.#hasAimedError) await this.#operations(15, random, 'x');
      if (planned !== 'close' && !this.#hasAimedError) return planned;
      this.#note('close');
      await this.#store!.close().catch((error: unknown) => {
        if (!this.#faulty) throw error;
      });
      return this.#hasAimedError || this.#chance(2) ? 'power-cut' : 'kill';
    };
    return this.#scheduler.run(Promise.race([work(), crashed.promise]));
  }

  #aim(random: SeededRandom, crash: (how: Termination) => void, inRecovery = false): void {
    const [swarm, scheduler, disk] = [this.#swarm, this.#scheduler, this.#disk];
    const onError = (): void => void (this.#faulty = this.#hasAimedError = true);
    aimFaults({ swarm, scheduler, disk, random, crash, onError }, inRecovery);
  }

  async #operations(count: number, random: SeededRandom, prefix = ''): Promise<void> {
    for (let i = 0; i < count && !this.#fatal; i++) {
      this.#random = random.fork();
      if (!this.#swarm.runs(`${this.#round}.${prefix}${i}`)) continue;
      await this.#operation(this.#models[this.#random.integer(this.#models.length)]!);
      if (this.#chance(2)) await this.#sleep(this.#random.integer(3));
    }
  }

  async #operation(model: ModelPartition): Promise<void> {
    const log = model.log!;
    const operation = this.#chance(3) ? this.#swarm.pick(this.#random, OPERATIONS) : undefined;
    if (operation === undefined || (operation === 'recreate' && !this.#chance(4))) {
      const { endOffset } = log;
      await this.#append(model);
      return this.#note(`append ${endOffset} to ${log.endOffset - 1} to ${model.id.topic}`);
    }
    const { startOffset, durableEndOffset: end } = log;
    const offset =
      operation === 'delete-all' ? end : startOffset + this.#random.integer(end - startOffset + 1);
    this.#note(`${operation} ${model.id.topic} at ${offset}`);
    switch (operation) {
      case 'read':
        return this.#tolerate(model.spotCheck(offset));
      case 'delete-records':
      case 'delete-all':
        model.possibleStart = Math.max(model.possibleStart, offset);
        await this.#tolerate(log.deleteBefore(offset));
        if (operation !== 'delete-all' || !this.#swarm.enables('append-during-deletion', 0.7))
          return undefined;
        // The segments are deleted in the background, after a checkpoint.
        await this.#sleep(this.#random.integer(3));
        return this.#append(model, true);
      case 'retention':
        model.possibleStart = Math.max(model.possibleStart, log.endOffset);
        log.configure({ ...this.#logConfig, retentionBytes: 30 * KB });
        await this.#tolerate(log.applyRetention(this.#scheduler.clock.now()));
        return log.configure(this.#logConfig);
      case 'recreate':
        return this.#recreate(model);
      case 'idle':
        return this.#sleep(this.#random.integer(15));
    }
  }

  async #append(model: ModelPartition, isBulk = false): Promise<void> {
    if (model === this.#unverified) return;
    const log = model.log!;
    while (this.#store!.pressure && !this.#fatal) await this.#sleep(1);
    const batches = [];
    let offset = log.endOffset;
    for (let i = 1 + this.#random.integer(3); i > 0; i--) {
      const records = 1 + this.#random.integer(5);
      const size = (isBulk ? this.#chance(2) : this.#swarm.enables('large-batches') && this.#chance(8))
        ? 8 * KB + this.#random.integer(20 * KB)
        : 100 + this.#random.integer(3000);
      batches.push(this.#batch(offset, records, size));
      offset += records;
    }
    try {
      model.append(batches);
      for (const { bytes } of batches) this.#appendedBytes += bytes.length;
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      await this.#sleep(2);
    }
  }

  #batch(baseOffset: number, records: number, sizeInBytes: number) {
    const from = this.#random.integer(PAYLOAD.length - sizeInBytes);
    const bytes = PAYLOAD.slice(from, from + sizeInBytes);
    const maxTimestamp = this.#scheduler.clock.now();
    const [leaderEpoch, producerEpoch] = [this.#round, 0];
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
      next.log = await store.open(next.id, this.#logConfig, next);
      assert.equal(
        next.log.endOffset,
        0,
        'a recreated topic contains data of the deleted topic with the same name',
      );
    } catch (error) {
      if (!(error instanceof LogError) || !this.#faulty) throw error;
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
    const fault = this.#swarm.pick(this.#random, FAULTS);
    if (fault === undefined) return;
    this.#note(`schedule ${fault}`);
    this.#faulty = true;
    if (fault === 'failed-sync') faults.fail({ operation: 'sync', after });
    else if (fault === 'failed-write') faults.fail({ operation: 'write', after });
    else if (fault === 'failed-metadata') faults.fail({ operation: 'metadata', after });
    // A sparse WAL file can run out of space. The reserve absorbs a few failures.
    else if (fault === 'full-wal')
      faults.fail({
        operation: 'write',
        path: '.wal',
        code: 'NO_SPACE',
        after: after % 10,
        times: 1 + after ** 2,
      });
    else this.#scheduleDiskFull(after % 10, this.#random.integer(400 * KB), 10 + this.#random.integer(20));
  }

  #scheduleDiskFull(afterMs: number, capacity: number, untilMs: number): void {
    const disk = this.#disk;
    const set = (bytes: number) => () => {
      if (disk === this.#disk) disk.setCapacity(bytes);
    };
    this.#scheduler.clock.setTimer(afterMs, set(capacity));
    this.#scheduler.clock.setTimer(untilMs, set(2 ** 40));
  }

  async #tolerate(work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (!this.#faulty || !(error instanceof LogError)) throw error;
    }
  }

  async #terminate(termination: Termination): Promise<void> {
    const victim =
      termination === 'corrupt-partition'
        ? this.#models[this.#random.integer(this.#models.length)]
        : undefined;
    const corrupts = termination === 'flip' || victim !== undefined;
    if (victim !== undefined && !this.#chance(4)) {
      // The next recovery finds a batch of the corrupt partition in the WAL, and leaves it there.
      await this.#scheduler.run(this.#append(victim));
      this.#config = { ...this.#config, maxFlushedAtStartup: 0, flushBytes: 24 * KB };
      await this.#scheduler.runFor(30);
    } else if (termination === 'close' || (corrupts && this.#chance(3)))
      await this.#scheduler.run(this.#store!.close());
    else if (corrupts) await this.#awaitIdleMark();
    this.#terminations += 1;
    this.#processClock!.kill();
    for (const model of this.#models) model.alive = false;
    const losesPower = termination !== 'kill' && (termination !== 'close' || this.#chance(2));
    this.#note(losesPower && termination !== 'power-cut' ? `${termination}, power-cut` : termination);
    if (losesPower) this.#disk.powerCut();
    else this.#disk.processCrash();
    this.#disk = this.#disk.restart();
    this.#faulty = false;
    if (termination === 'flip') this.#flip(DIRECTORY);
    if (victim === undefined) return;
    const { topic, partition } = victim.id;
    const directory = `${DIRECTORY}/${topic}-${partition}`;
    if (!(await this.#scheduler.run(this.#disk.exists(directory)))) return;
    for (const { name } of await this.#scheduler.run(this.#disk.list(directory)))
      if (!this.#chance(4)) this.#flip(`${directory}/${name}`);
  }

  /** Waits until the store has marked its last commit. A commit can wait for a checkpoint first. */
  async #awaitIdleMark(): Promise<void> {
    await this.#scheduler.runFor(20);
    for (let step = 0; step < 100; step++) {
      const isBusy = this.#models.some(
        ({ log }) => log !== undefined && log.durableEndOffset < log.endOffset,
      );
      await this.#scheduler.runFor(10);
      if (!isBusy) return;
    }
  }

  #flip(path: string): void {
    const flipped = this.#disk.flipBit({ path });
    if (flipped === undefined) return;
    this.#note(`flip a bit of byte ${flipped.position} in ${flipped.path}`);
    this.#flipped = true;
  }

  #note(text: string): void {
    this.#swarm.note(this.#scheduler.clock.monotonic(), text);
  }

  #chance(outOf: number): boolean {
    return this.#random.integer(outOf) === 0;
  }

  /** Never resolves if the simulated process crashes first. */
  #sleep(ms: number): Promise<void> {
    const terminations = this.#terminations;
    return new Promise((resolve) => {
      this.#scheduler.clock.setTimer(ms, () => {
        if (this.#terminations === terminations) resolve();
      });
    });
  }
}

const isCorruption = (error: unknown): boolean =>
  error instanceof LogError && ['CORRUPT', 'OFFLINE'].includes(error.code);
