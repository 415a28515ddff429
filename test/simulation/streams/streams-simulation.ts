// Simulates the instances of a stream processing application for weeks. See docs/internals/simulation.md.
//
// Invariants: no result is emitted twice, and no instance fails unless `onFailure` says so. Once the faults
// have ended, the outputs and the queries equal a batch computation of the inputs. The same seed gives
// the same history.
import { DatabaseSync } from 'node:sqlite';
import { chooseBucketFromMs } from '@moldau/broker/test-support';
import type { Swarm } from '@moldau/broker/test-support/swarm';
import { deadLetter, type Kafka } from '@moldau/client';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { sleep } from '@moldau/primitives';
import { Application, defineWorkload, StateDatabase, USERS, Workload } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import type { ApplicationProcess } from '../application-process.ts';
import { formatDuration, formatError, type Journal, runWithJournal } from '../applications/journal.ts';
import { pick } from '../applications/plan.ts';
import { BusyLoopDetector } from '../busy-loop-detector.ts';
import { DAY, HOUR, MINUTE, SECOND, type World } from '../world.ts';
import { FETCH_ERRORS, FetchFaults, outlastQuietTimeout } from './fetch-faults.ts';

const ID = 'shop';
const STEPS = 14;
const SLOTS = 3;
/** Covers a session timeout, a transaction timeout and several rebalances. */
const PROGRESS_BOUND_MS = 4 * MINUTE;

/** Runs one seed, and throws the first violated guarantee. */
export async function runStreamsSimulation(swarm: Swarm): Promise<void> {
  await loadAdminModules();
  const engine = swarm.limit<'local' | 'cluster'>('engine', 'local', 'cluster');
  const brokers = (engine === 'local' ? 1 : 2) + Number(swarm.enables('more-brokers', 0.3));
  const bucketFromMs = chooseBucketFromMs(swarm, 20_000);
  // As on Apache Kafka, a long downtime loses the group's offsets.
  const config = ['offsets.retention.minutes=10080'];
  await runWithJournal(swarm, { seed: swarm.seed, engine, brokers, bucketFromMs, config }, (world, journal) =>
    new StreamsSystem(world, swarm, journal).run(),
  );
}

interface Running {
  readonly process: ApplicationProcess;
  readonly kafka: Kafka;
  readonly app: Application;
  readonly counts: ReturnType<typeof defineWorkload>;
}

/** A machine, whose disk outlives its instances. */
interface Slot {
  disk: DatabaseSync;
  running: Running | undefined;
}

class StreamsSystem {
  readonly #world: World;
  readonly #swarm: Swarm;
  readonly #journal: Journal;
  readonly #workload: Workload;
  readonly #slots: Slot[] = Array.from({ length: SLOTS }, () => ({ disk: createDisk(), running: undefined }));
  readonly #fetchFaults = new FetchFaults();
  readonly #from: 'earliest' | 'latest';
  readonly #onFailure: 'dead-letter' | 'skip' | 'stop';
  #sending: Promise<void> = Promise.resolve();
  #isUpgraded = false;
  #isFirstVersion = false;

  constructor(world: World, swarm: Swarm, journal: Journal) {
    this.#world = world;
    this.#swarm = swarm;
    this.#journal = journal;
    this.#workload = new Workload(world.connect(), world.random.fork());
    this.#from = swarm.limit('from', 'earliest', 'latest');
    this.#onFailure = swarm.limit('on-failure', 'dead-letter', 'skip', 'stop');
    this.#workload.expectsDeadLetters = this.#onFailure !== 'skip';
  }

  async run(): Promise<void> {
    const [world, swarm] = [this.#world, this.#swarm];
    // With shrunk limits, an instance commits after every record of a backlog.
    world.busyLoopDetector = new BusyLoopDetector(() => this.#workload.resultCount);
    await this.#workload.start((error) => this.#journal.fail(`reader: ${formatError(error)}`, error));
    this.#isFirstVersion = swarm.enables('backfill');
    if (this.#from === 'latest') await this.#startAtLatest(this.#slots[0]!);
    if (this.#isFirstVersion) await this.#runFirstVersion(this.#slots[0]!);
    // A backlog makes the partitions advance at different speeds.
    if (swarm.enables('backlog')) for (let round = 0; round < 25; round++) await this.#workload.send(8);
    for (const slot of this.#slots.slice(0, 1 + world.random.integer(SLOTS))) this.#start(slot);
    const events = Object.entries(this.#events());
    for (let step = 0; step < STEPS; step++) {
      const [name, event] = swarm.pick(world.random, events, ([each]) => each) ?? [];
      if (!swarm.runs(`${step}`)) continue;
      this.#sendSome();
      await world.sleep(world.random.integer(pick(world.random, [30, 300, 5 * SECOND])));
      this.#journal.note(name ?? 'nothing');
      await event?.();
    }
    for (const [name, inject] of Object.entries(this.#readFaults()))
      if (swarm.enables(name)) await this.#hideRecords(name, inject);
    await this.#idle(9 * DAY);
    this.#sendSome();
    await this.#settle();
  }

  /** Every record that is sent after `start()` has resolved counts, even if the instance dies at once. */
  async #startAtLatest(slot: Slot): Promise<void> {
    await this.#workload.sendIgnored();
    this.#start(slot);
    await this.#world.within(PROGRESS_BOUND_MS, slot.running!.app.start());
    this.#kill(slot, false);
  }

  /** Leaves a table from which the later instances fill an aggregate, while faults interrupt them. */
  async #runFirstVersion(slot: Slot): Promise<void> {
    this.#start(slot);
    for (let round = 0; round < 10; round++) await this.#workload.send(8);
    await this.#world.sleep(20 * SECOND);
    await this.#stop(slot);
    this.#isFirstVersion = false;
  }

  #sendSome(): void {
    const { random } = this.#world;
    const rounds = Array.from({ length: 1 + random.integer(8) }, () =>
      random.integer(pick(random, [50, 2 * SECOND])),
    );
    this.#sending = this.#sending.then(async () => {
      for (const delayMs of rounds) {
        await this.#workload.send(6);
        await this.#world.sleep(delayMs);
      }
    });
  }

  #start(slot: Slot, onFailure = this.#onFailure): void {
    const [swarm, journal] = [this.#swarm, this.#journal];
    const process = this.#world.spawn('instance');
    const kafka = this.#fetchFaults.connect(process);
    const failsCalls = swarm.limit('failing-calls', false, true);
    const app = new Application(
      kafka,
      {
        id: ID,
        endpoint: process.host,
        from: this.#from,
        onFailure: onFailure === 'dead-letter' ? deadLetter(Workload.deadLetterTopic) : onFailure,
        standbys: swarm.limit('standbys', 0, 1),
        cacheBytes: swarm.limit('cache-bytes', 32 * 2 ** 20, 1, 5000),
        commitInterval: swarm.limit('commit-interval', 100, 10, 2 * SECOND),
        sessionTimeout: swarm.limit('session-timeout', 15 * SECOND, 6 * SECOND, 45 * SECOND),
        compression: swarm.limit<'none' | 'lz4' | 'snappy'>('compression', 'none', 'lz4', 'snappy'),
        maxRecordBytes: swarm.limit('max-record-bytes', 1_000_000, 20_000),
        maxTimestampLead: swarm.limit('max-timestamp-lead', HOUR, Infinity),
        quietPartitionTimeout: swarm.limit('quiet-partition-timeout', 5 * SECOND, SECOND),
        quietTopicTimeout: swarm.limit('quiet-topic-timeout', 10 * MINUTE, 10 * SECOND),
        ...(failsCalls && { retry: { attempts: Infinity, backoff: { initial: 50, max: SECOND } } }),
        ...(swarm.limit('one-replica', false, true) && { replicationFactor: 1 }),
        logger: createLogger((_, fields, message) => {
          if (fields.event !== 'streams.record_failed')
            journal.note(`${process.host}: ${formatLogEvent(fields, message)}`);
        }),
      },
      () => new StateDatabase(slot.disk),
    );
    // A slow call ignores its own signal, but its timer must not count as a leak of the application.
    const ended = new AbortController();
    void app.stopped.catch(() => {}).then(() => ended.abort());
    const lookUp = async (): Promise<void> => {
      const { random } = process.runtime;
      await process.sleep(random.integer(swarm.limit('call-ms', 5, 400)));
      if (!failsCalls || random.integer(20) > 0) return;
      // The call fails, or exceeds the short timeout.
      if (random.integer(2) === 0) throw new Error('the lookup has failed');
      await sleep(process.runtime.clock, 2 * SECOND, ended.signal);
    };
    const counts = defineWorkload(app, lookUp, {
      hasExtraStore: this.#isUpgraded,
      lacksTableAggregate: this.#isFirstVersion,
      concurrency: swarm.limit('concurrency', 4, 2, 50),
      timeout: swarm.limit('call-timeout', 30 * SECOND, failsCalls ? SECOND : 5 * MINUTE),
    });
    slot.running = { process, kafka, app, counts };
    journal.note(`${process.host} starts`);
    app.stopped.catch((error: unknown) => {
      // A supervisor restarts an instance that cannot reach a broker at its start. An operator gives a
      // dead-letter topic to one that has stopped at a poison click.
      const { retriable, code } = error as { retriable?: boolean; code?: string };
      const isPoisoned = onFailure === 'stop' && code === 'RECORD_FAILED';
      if (retriable !== true && !isPoisoned) journal.fail(`instance failed: ${formatError(error)}`, error);
      else if (slot.running?.app === app) {
        this.#kill(slot, false);
        this.#start(slot, isPoisoned ? 'dead-letter' : onFailure);
      }
    });
    app.start().catch(() => {});
  }

  #kill(slot: Slot, restarts: boolean): void {
    slot.running?.process.kill();
    slot.running = undefined;
    if (restarts) this.#start(slot);
  }

  async #stop(slot: Slot, leave = true): Promise<void> {
    const { running } = slot;
    slot.running = undefined;
    if (running === undefined) return;
    await this.#world.within(MINUTE, running.app.close({ leave }));
    await running.kafka.close().catch(() => {});
    await this.#world.sleep(2 * SECOND);
    if (running.process.timers > 0)
      throw new Error(`leak: ${running.process.host} has timers after its close`);
  }

  async #settle(): Promise<void> {
    const [world, workload] = [this.#world, this.#workload];
    if (this.#slots.every(({ running }) => running === undefined))
      this.#start(pick(world.random, this.#slots));
    await world.within(PROGRESS_BOUND_MS, this.#sending);
    await workload.closeWindows();
    const running = (): Running[] => this.#slots.flatMap((slot) => slot.running ?? []);
    const findProblem = (): string | undefined =>
      workload.findDifference() ??
      running().flatMap(({ app: { status } }) =>
        status.state === 'running' ? [] : `not running: ${JSON.stringify(status)}`,
      )[0] ??
      running().flatMap(({ app, process }) =>
        app.status.tasks.some(({ state }) => state === 'running')
          ? []
          : `no work: ${process.host} has no task`,
      )[0];
    await world.until(
      PROGRESS_BOUND_MS,
      () => workload.violation !== undefined || findProblem() === undefined,
    );
    const problem = workload.violation ?? findProblem();
    if (problem !== undefined) {
      for (const { process, app } of running())
        this.#journal.note(`${process.host}: ${JSON.stringify(app.status)}`);
      throw new Error(problem);
    }
    const query = async (user: string): Promise<number | undefined> => {
      const { endpoint } = await pick(world.random, running()).counts.locate(user);
      return await running()
        .find(({ process }) => process.host === endpoint)
        ?.counts.get(user);
    };
    // A killed instance owns its keys until its session expires.
    const deadline = world.clock.monotonic() + PROGRESS_BOUND_MS;
    for (const user of USERS)
      for (let count; (count = await query(user).catch(() => undefined)) !== workload.countClicks(user);) {
        if (count !== undefined || world.clock.monotonic() > deadline)
          throw new Error(`wrong query: ${user} has ${workload.countClicks(user)} clicks, and not ${count}`);
        await world.sleep(SECOND);
      }
    for (const instance of running()) await this.#checkRange(instance);
  }

  /** Checks that a range query returns the same rows as the queries for single keys. */
  async #checkRange({ counts }: Running): Promise<void> {
    const readAll = async (): Promise<string> => {
      const rows: string[] = [];
      for await (const { key, value } of counts.range({ local: true })) rows.push(`${key}=${value}`);
      return rows.join();
    };
    // A query can fail during a rebalance.
    const before = await readAll().catch(() => undefined);
    const expected: string[] = [];
    for (const user of USERS) {
      const count = await counts.get(user).catch(() => undefined);
      if (count !== undefined) expected.push(`${user}=${count}`);
    }
    const after = await readAll().catch(() => undefined);
    if (before !== undefined && before === after && before !== expected.join())
      throw new Error(`wrong query: the range has ${before}, and not ${expected.join()}`);
  }

  #readFaults(): Record<string, () => Disposable> {
    const { random, brokers } = this.#world;
    return {
      'stall-fetches': () => this.#fetchFaults.stallBroker(pick(random, brokers.addresses)),
      'fail-partition': () =>
        this.#fetchFaults.failPartition(this.#workload.pickClickPartition(), pick(random, FETCH_ERRORS)),
    };
  }

  /** Sends records to partitions that no instance can read. Those must not count as quiet. */
  async #hideRecords(name: string, inject: () => Disposable): Promise<void> {
    const world = this.#world;
    await this.#settle();
    this.#journal.note(name);
    using fault = new DisposableStack();
    await this.#workload.sendPairs(async () => {
      await world.sleep(SECOND);
      fault.use(inject());
      // The fetches that the broker already has must end without the second clicks.
      await world.sleep(SECOND);
    });
    // The other partitions move on, which starts the default timeout. The idle timeout passes meanwhile.
    await this.#workload.closeWindows();
    await outlastQuietTimeout(world);
  }

  async #idle(ms: number): Promise<void> {
    await this.#settle();
    this.#journal.note(`idle for ${formatDuration(ms)}`);
    await this.#world.skip(ms, 5 * DAY);
  }

  #events(): Record<string, () => Promise<void>> {
    const world = this.#world;
    const { random, brokers, network } = world;
    const anySlot = (): Slot => pick(random, this.#slots);
    const wait = (...bounds: number[]): Promise<void> => world.sleep(random.integer(pick(random, bounds)));
    const restartBroker = async (verb: 'stop' | 'crash'): Promise<void> => {
      const process = random.integer(brokers.hosts.length);
      await brokers[verb](process);
      await wait(SECOND, 40 * SECOND);
      await brokers.start(process);
    };
    const loseState = (slot: Slot): void => {
      this.#kill(slot, false);
      slot.disk = createDisk();
      this.#start(slot);
    };
    return {
      'restart-broker': () => restartBroker('stop'),
      'crash-broker': () => restartBroker('crash'),
      kill: async () => this.#kill(anySlot(), random.chance(0.7)),
      // A commit takes a few round trips, which a fault at a random time rarely hits.
      'kill-during-commit': async () => {
        await this.#sending;
        await this.#workload.send(6);
        await wait(5, 30);
        this.#kill(anySlot(), true);
      },
      'lose-state': async () => loseState(anySlot()),
      'rebalance-during-restoration': async () => {
        const slot = anySlot();
        loseState(slot);
        const { app } = slot.running!;
        for (let waited = 0; waited < 3000 && app.status.state !== 'restoring'; waited++)
          await world.sleep(10);
        await wait(10, 50);
        this.#kill(anySlot(), true);
      },
      scale: async () => {
        const slot = anySlot();
        if (slot.running === undefined) this.#start(slot);
        else await this.#stop(slot);
      },
      zombie: async () => {
        await this.#sending;
        await this.#workload.send(6);
        await wait(5, 30);
        const process = anySlot().running?.process;
        process?.pause();
        this.#sendSome();
        await wait(10 * SECOND, 90 * SECOND);
        process?.resume();
      },
      // The instance keeps processing, but none of its requests arrive.
      isolate: async () => {
        const host = anySlot().running?.process.host;
        if (host === undefined) return;
        for (const broker of brokers.hosts) network.partition(host, broker);
        await wait(10 * SECOND, 60 * SECOND);
        for (const broker of brokers.hosts) network.heal(host, broker);
      },
      // One input of a join stops arriving, and the other does not.
      'isolate-from-one-broker': async () => {
        await this.#settle();
        const hosts = this.#slots.flatMap(({ running }) => running?.process.host ?? []);
        const broker = pick(random, brokers.hosts);
        for (const host of hosts) network.partition(host, broker);
        for (let round = 0; round < 20; round++)
          await Promise.all([this.#workload.send(12), world.sleep(SECOND)]);
        for (const host of hosts) network.heal(host, broker);
      },
      'reset-connections': async () => {
        for (const { running } of this.#slots)
          if (running)
            network.resetConnections(running.process.host, pick(random, brokers.hosts), () =>
              random.chance(0.5),
            );
      },
      'rolling-deployment': async () => {
        this.#isUpgraded = true;
        for (const slot of this.#slots.filter(({ running }) => running !== undefined)) {
          await this.#stop(slot, random.chance(0.5));
          this.#start(slot);
          this.#sendSome();
          await wait(SECOND, 10 * SECOND);
        }
      },
      idle: () => this.#idle(random.integer(pick(random, [20 * MINUTE, 3 * HOUR, 21 * DAY]))),
      // The group's offsets and the transactional ids expire.
      downtime: async () => {
        await this.#settle();
        for (const slot of this.#slots) {
          if (random.chance(0.5)) await this.#stop(slot);
          else this.#kill(slot, false);
        }
        await world.skip(16 * DAY, 4 * DAY);
        this.#start(anySlot());
      },
    };
  }
}

function createDisk(): DatabaseSync {
  return Object.assign(new DatabaseSync(':memory:'), { close() {} });
}
