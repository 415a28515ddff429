// Runs the project in examples/starter, with its own file and its own service, and with no other config. The
// seed chooses the order of the events, their lengths, and which of them overlap. tally.ts says who is owed
// which click.
//
// Invariants:
// - After each event, every running group and the archive have all that they are owed.
// - The archive has each click once, and none of another cluster, which never writes to it.
// - A retention that has waited for the archive deletes again afterward.

import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@moldau/broker/logger';
import { SimulatedCluster } from '@moldau/broker/test-support';
import { takeOver } from '@moldau/connect/test-support';
import type { Disk } from '@moldau/runtime';
import { SimulatedDisk, SimulatedObjectStore } from '@moldau/runtime/simulated';
import { SERVE_FLAGS } from '@moldau/server/serve-flags';
import { restore } from '@moldau/storage-tools/restore';
import { StreamsError } from '@moldau/streams';
import { clicks, startApp } from '../../../examples/starter/app.ts';
import { loadAdminModules } from '../admin-modules.ts';
import type { ApplicationProcess } from '../application-process.ts';
import { type Brokers, type BrokersOptions, createBrokers } from '../brokers.ts';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';
import { Machine, PROJECT, toVisitor } from './machine.ts';
import { type Group, GROUPS, type Reader, Tally } from './tally.ts';

const EVENTS = [
  'stopped groups',
  'added partitions',
  'absent archive',
  'second cluster',
  'lost machine',
] as const;
type Event = (typeof EVENTS)[number];

/** The retention has deleted a click after this time, although it runs only once in each step. */
const EXPIRY_DAYS = 10;
/** A killed member keeps its partitions until its session ends. */
const CATCH_UP_MS = 3 * MINUTE;
const NOT_OWNER = /Another cluster.* owns the archive of clicks/;

export interface StarterYearOptions {
  readonly seed: number;
  /** Rounds of all events repeat until this many days have passed. There is at least one. */
  readonly days: number;
  /** The days between two bursts of clicks. The CPU time depends on the number of such steps. */
  readonly stepDays: number;
  /** Whether --connect-dir of all machines is one network volume, instead of each one's data directory. */
  readonly hasVolume: boolean;
  /** Default: all. */
  readonly events?: readonly Event[];
}

export interface StarterYearReport {
  readonly days: number;
  readonly tally: Tally;
  readonly history: readonly string[];
}

interface RunningGroup {
  readonly process: ApplicationProcess;
  close(): Promise<void>;
}

/** Rejects with the history if a guarantee is violated. */
export async function runStarterYear(options: StarterYearOptions): Promise<StarterYearReport> {
  await loadLazyModules();
  using state = mkdtempDisposableSync(join(tmpdir(), 'starter-year-'));
  const serve = {
    backup: new SimulatedObjectStore(),
    backupRetentionMs: SERVE_FLAGS.backupRetention.default,
  };
  const history: string[] = [];
  try {
    return await simulate({ ...serve, seed: options.seed }, (world) =>
      new Shop(world, { ...options, serve, stateDirectory: state.path, history }).run(),
    );
  } catch (cause) {
    const message = `seed ${options.seed}: ${(cause as Error).message}\n${history.slice(-60).join('\n')}`;
    throw new Error(message, { cause });
  }
}

interface ShopOptions extends StarterYearOptions {
  /** The flags of each production machine. */
  readonly serve: BrokersOptions & { readonly backup: SimulatedObjectStore };
  readonly stateDirectory: string;
  readonly history: string[];
}

class Shop {
  readonly #world: World;
  readonly #options: ShopOptions;
  readonly #tally = new Tally();
  readonly #volume: Disk | undefined;
  readonly #groups = new Map<Group, RunningGroup>();
  readonly #failure = Promise.withResolvers<never>();
  #production: Machine;
  #machines = 0;
  #visitors = 0;
  #partitions = 3;
  /** True while the service has stopped, because clicks have expired before it read them. */
  #reportsLoss = false;

  constructor(world: World, options: ShopOptions) {
    this.#world = world;
    this.#options = options;
    const { scheduler } = world.brokers.cluster;
    this.#volume = options.hasVolume ? new SimulatedDisk({ scheduler }) : undefined;
    this.#production = this.#createMachine('production', world.brokers);
  }

  async run(): Promise<StarterYearReport> {
    await Promise.race([this.#runRounds(), this.#failure.promise]);
    return { days: this.#day, tally: this.#tally, history: this.#options.history };
  }

  get #day(): number {
    return this.#world.clock.monotonic() / DAY;
  }

  async #runRounds(): Promise<void> {
    const { random } = this.#world;
    const { events = EVENTS, days } = this.#options;
    await this.#production.startWorker();
    await this.#production.apply();
    for (const group of GROUPS) await this.#startGroup(group);
    // A new group starts at the end of the topic, so it is owed nothing until it has joined.
    await this.#world.sleep(15 * SECOND);
    // From now on, the archive has clicks that it could not get from the topic again.
    await this.#passDays(EXPIRY_DAYS);
    await this.#check();
    for (let round = 0; round === 0 || this.#day < days - EXPIRY_DAYS; round++)
      for (const pending = [...events]; pending.length > 0;) {
        const [event] = pending.splice(random.integer(pending.length), 1);
        const others = events.filter((other) => other !== event);
        const overlaps = round > 0 && others.length > 0;
        await this.#runEvent(event!, overlaps ? others[random.integer(others.length)] : undefined);
      }
    await this.#passDays(EXPIRY_DAYS);
    await this.#check();
    const expiredMs = this.#world.clock.now() - EXPIRY_DAYS * DAY;
    const kept = this.#tally.findOlder(await this.#production.readTopic(), expiredMs);
    assert.deepEqual(kept, [], 'the topic keeps expired clicks that the archive has');
  }

  /** @param overlapping another event, which happens in the middle of an outage */
  async #runEvent(event: Event, overlapping?: Event): Promise<void> {
    const { random } = this.#world;
    const outlastRetention = async (): Promise<void> => {
      await this.#passDays(1 + random.integer(EXPIRY_DAYS));
      if (overlapping !== undefined) await this.#runEvent(overlapping);
      await this.#passDays(EXPIRY_DAYS);
    };
    this.#note(`begin: ${event}`);
    if (event === 'stopped groups')
      await this.#stopGroups(async () => {
        // Kafka would delete the offsets after this quiet week, although clicks follow.
        await this.#world.skip(8 * DAY, 2 * this.#options.stepDays * DAY);
        await outlastRetention();
      });
    else if (event === 'absent archive') await this.#removeArchive(outlastRetention);
    else if (event === 'added partitions') await this.#addPartitions();
    else if (event === 'second cluster') await this.#runSecondCluster();
    else await this.#loseMachine();
    this.#note(`end: ${event}`);
    await this.#passDays(1);
    await this.#check();
  }

  async #stopGroups(meanwhile: () => Promise<void>): Promise<void> {
    const stopped = [...this.#groups];
    this.#groups.clear();
    for (const [group, running] of stopped) {
      const isKilled = this.#world.random.chance(0.5);
      this.#note(`${group} is ${isKilled ? 'killed' : 'closed'}`);
      if (!isKilled) await this.#world.within(MINUTE, running.close());
      running.process.kill();
    }
    await meanwhile();
    for (const [group] of stopped) await this.#startGroup(group);
    // Retention can delete a click until the group has joined.
    await this.#world.sleep(15 * SECOND);
    if (this.#reportsLoss) await this.#acceptLoss();
    const topic = await this.#production.readTopic();
    for (const [group] of stopped) this.#tally.excuseExpired(group, topic, this.#world.clock.now());
  }

  /** A stream skips no expired click by itself. This does what its error says. */
  async #acceptLoss(): Promise<void> {
    const { admin } = this.#production.kafka;
    const service = this.#groups.get('mails')!;
    await this.#world.within(MINUTE, service.close());
    service.process.kill();
    const steps = await admin.groups.seek('app', 'earliest', { topics: ['clicks'], dryRun: true });
    const topics = steps.flatMap(({ topic, partition, from = 0, to }) =>
      from < to ? { topic, partition } : [],
    );
    assert(topics.length > 0, 'the service reports a loss, although the topic has all of its clicks');
    await admin.groups.seek('app', 'earliest', { topics });
    this.#reportsLoss = false;
    await this.#startGroup('mails');
  }

  /** One partition is added while the groups run, and one while they are stopped. */
  async #addPartitions(): Promise<void> {
    const addOne = async (): Promise<void> => {
      const { kafka } = this.#production;
      await kafka.admin.topics.addPartitions({ topic: 'clicks', total: ++this.#partitions });
      // The collector learns of the partition only with its next metadata, so a new client writes to it.
      const process = this.#world.spawn('importer', this.#production.brokers);
      const visitor = `v${this.#visitors++}`;
      const value = { visitor, page: '/checkout' };
      const producer = this.#production.connectClient(process).producer();
      await producer.send(clicks, { partition: this.#partitions - 1, key: visitor, value });
      this.#tally.confirm(visitor, true, this.#world.clock.now());
      process.kill();
      await this.#passDays(1);
    };
    await addOne();
    await this.#check();
    await this.#stopGroups(addOne);
  }

  async #removeArchive(meanwhile: () => Promise<void>): Promise<void> {
    this.#production.isArchiveAbsent = true;
    await meanwhile();
    this.#production.isArchiveAbsent = false;
  }

  async #runSecondCluster(): Promise<void> {
    const staging = this.#createMachine('staging', await this.#startBrokers({}));
    await staging.startWorker();
    if (this.#volume === undefined) await staging.apply();
    else {
      await assert.rejects(staging.apply(), NOT_OWNER);
      // The REST API does not try the destination, so the sink itself must refuse it.
      await staging.kafka.admin.topics.create({ topic: 'clicks', partitions: 3 });
      for (const { name, config } of PROJECT.connectors)
        await staging.connect.call('PUT', `/connectors/${name}/config`, config);
    }
    const visitors = Array.from({ length: 6 }, (_, index) => `staging-${index}`);
    for (const visitor of visitors) await staging.click(visitor, '/checkout');
    await this.#world.sleep(15 * SECOND);
    await this.#passDays(2);
    if (this.#volume === undefined) assert.deepEqual((await staging.readArchive()).sort(), visitors);
    else {
      assert.equal(staging.archiveWrites, 0, "the second cluster has written to production's archive");
      assert.match(
        JSON.stringify(await staging.connect.call('GET', '/connectors/archive/status')),
        NOT_OWNER,
      );
    }
    staging.destroy();
  }

  async #loseMachine(): Promise<void> {
    const world = this.#world;
    const lost = this.#production;
    for (let count = 20 + world.random.integer(10); count > 0; count--) {
      await world.sleep(world.random.integer(SECOND));
      await this.#click();
    }
    lost.destroy();
    const lostAtMs = world.clock.now();
    const running = [...this.#groups];
    for (const [, { process }] of running) process.kill();
    await world.skip((1 + world.random.integer(120)) * MINUTE);

    const brokers = await this.#startBrokers(this.#options.serve, (disk) =>
      restore({
        objects: this.#options.serve.backup,
        dir: '/data',
        disk,
        clock: world.clock,
        random: world.random.fork(),
        logger: silentLogger(),
      }),
    );
    this.#production = this.#createMachine('production', brokers);
    this.#production.isArchiveAbsent = lost.isArchiveAbsent;
    await takeOver(this.#production.kafka);
    await this.#production.startWorker();
    this.#tally.excuseLost(await this.#production.readTopic(), lostAtMs);
    for (const [group] of running) await this.#startGroup(group);
    await this.#click();
    await world.sleep(MINUTE);
  }

  async #startBrokers(options: BrokersOptions, prepare?: (disk: Disk) => Promise<unknown>): Promise<Brokers> {
    const { scheduler, network } = this.#world.brokers.cluster;
    const brokers = createBrokers(options, { scheduler, network, hostPrefix: `m${++this.#machines}-` });
    assert(brokers.cluster instanceof SimulatedCluster);
    await prepare?.(brokers.cluster.disk);
    await brokers.start(0);
    return brokers;
  }

  #createMachine(name: string, brokers: Brokers): Machine {
    const note = (text: string): void => this.#note(text);
    const machine = new Machine(this.#world, { name, brokers, volume: this.#volume, note });
    machine.connect.worker.ended.catch(this.#failure.reject);
    return machine;
  }

  async #startGroup(group: Group): Promise<void> {
    const process = this.#world.spawn(group, this.#production.brokers);
    const kafka = this.#production.connectClient(process);
    const receive = (visitor: string): void => this.#tally.receive(group, visitor);
    let service: { close(): Promise<void> };
    if (group === 'mails') {
      const stateDirectory = join(this.#options.stateDirectory, process.host);
      const app = await this.#world.within(
        CATCH_UP_MS,
        startApp(kafka, ({ to }) => receive(to), stateDirectory),
      );
      app.stopped.catch((error: unknown) => {
        if (error instanceof StreamsError && error.code === 'DATA_LOST') this.#reportsLoss = true;
        else this.#failure.reject(error);
      });
      service = app;
    } else {
      const consumer = kafka.consumer({ group, topics: ['clicks'] });
      consumer.run({ handler: ({ value }) => receive(toVisitor(value)) }).catch(this.#failure.reject);
      service = consumer;
    }
    this.#groups.set(group, { process, close: () => service.close() });
  }

  /** Each step has a few clicks, and the rest of it is skipped. */
  async #passDays(days: number): Promise<void> {
    const { stepDays } = this.#options;
    for (let day = 0; day < days; day += stepDays) {
      for (let count = 1 + this.#world.random.integer(4); count > 0; count--) await this.#click();
      // A request that is in flight would wait for the whole step.
      await this.#world.sleep(SECOND);
      await this.#world.skip(Math.min(stepDays, days - day) * DAY, stepDays * DAY);
    }
  }

  async #click(): Promise<void> {
    const visitor = `v${this.#visitors++}`;
    const isCheckout = this.#world.random.chance(0.7);
    await this.#production.click(visitor, isCheckout ? '/checkout' : '/');
    this.#tally.confirm(visitor, isCheckout, this.#world.clock.now());
  }

  /** Waits until every reader that is not away has what it is owed. */
  async #check(): Promise<void> {
    const readers: Reader[] = [...this.#groups.keys()];
    if (!this.#production.isArchiveAbsent) readers.push('archive');
    for (let waitedMs = 0; ; waitedMs += 10 * SECOND) {
      this.#tally.setArchived(await this.#production.readArchive());
      assert.deepEqual(this.#tally.findSurplus(), [], 'the archive has repeated or foreign clicks');
      const problems = readers.flatMap((reader) => {
        const missing = this.#tally.findMissing(reader);
        return missing.length === 0 ? [] : `${reader} lacks ${missing.join(' ')}`;
      });
      if (problems.length === 0) return;
      assert(waitedMs < CATCH_UP_MS, problems.join('; '));
      await this.#world.sleep(10 * SECOND);
    }
  }

  #note(text: string): void {
    this.#options.history.push(`day ${this.#day.toFixed(4)}, v${this.#visitors}: ${text}`);
  }
}

/** The first import of a module takes real time, during which simulated time would pass. */
async function loadLazyModules(): Promise<void> {
  await Promise.all([
    loadAdminModules(),
    import('@moldau/archive-format/table-schema'),
    import('@moldau/schemas/analyzer/in-thread-analyzer'),
    import('@moldau/schemas/json-schema/declared-schema'),
    import('@moldau/schemas/json-schema/json-schema-codec'),
    import('@moldau/schemas/json-schema/json-schema-validator'),
    import('@moldau/schemas/native/json-native'),
  ]);
}
