// A real broker for tests, in the test's own process: everything of the broker that serves, over a disk in memory, with a clock and faults
// that the test is in charge of.
//
//   client under test == TCP, 127.0.0.1 ==> TestNetwork --> startBrokers(...) --> SimulatedDisk (in memory)
//                                                 clock: TestClock; requests: Faults
//
// Must stay true: ports, data and the clock stay over restarts; what was acknowledged survives even a power cut; `close` leaves nothing behind.
import assert from 'node:assert/strict';
import { ensureUser } from '@moldau/broker/first-user.ts';
import { startBrokers, type Broker, type RunningBrokers } from '@moldau/broker';
import { brokerSettingsFrom, type BrokerSettings } from '@moldau/broker/settings/broker-settings.ts';
import type { LogLevel } from '@moldau/broker/telemetry/log-level.ts';
import { createLogger, type Logger } from '@moldau/broker/telemetry/logger.ts';
import { uuidToString } from '@moldau/protocol';
import { readUrl } from '@moldau/runtime/node/read-url.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import { createTopic, type NewTopic } from './create-topic.ts';
import { Faults } from './faults.ts';
import { securedBy, type Secured, type TestConnection } from './secured.ts';
import { moveLeader } from './move-leader.ts';
import { TestClock, type ClockMode, type ControllableClock, type ProcessClock } from './test-clock.ts';
import { TestNetwork } from './test-network.ts';

export interface StartBrokerOptions {
  /** How many brokers the cluster has. They share what is stored, so any of them can lead a partition. Default 1. */
  readonly brokers?: number;
  /** Topics that are there when it has started, by name. */
  readonly topics?: Readonly<Record<string, NewTopic>>;
  /** Settings by Kafka's names, as in server.properties. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
  /** `real`: time passes, and can be advanced. `manual`: time passes only when it is advanced. Default `real`. */
  readonly clock?: ClockMode;
  /** With TLS, log-ins and access rules, as `moldau serve --secure`; `connection` says how to get in. Default false. */
  readonly secure?: boolean;
  /** What the broker says on stderr. Default `silent`. */
  readonly log?: LogLevel;
}

/**
 * How a broker ends.
 *
 * - `stop`       in order, as on SIGTERM
 * - `kill`       at once, as on SIGKILL: what was on its way is cut off
 * - `power-cut`  likewise, and what the disk had not been told to keep is lost: nothing that was acknowledged
 */
export type Ending = 'stop' | 'kill' | 'power-cut';

const HOST = '127.0.0.1';
const FOLDER = '/data';

/** A test waits for nobody: groups start at once, time-outs may be short, and connections outlive a clock that is moved on by hours. */
const TEST_SETTINGS: Readonly<Record<string, string | number | boolean>> = {
  'group.initial.rebalance.delay.ms': 0,
  'group.min.session.timeout.ms': 1,
  'offsets.topic.num.partitions': 4,
  'transaction.state.log.num.partitions': 4,
  'connections.max.idle.ms': -1,
  'log.retention.check.interval.ms': 10_000,
  // A test that advances the clock while the broker is stopped expects data to expire after the restart.
  'moldau.clock.jump.delay.ms': 0,
};

/** One run of the cluster, from start to end. */
interface Run {
  readonly clock: ProcessClock;
  readonly running: RunningBrokers;
}

export class TestBroker {
  /** What happens to requests. Stays over restarts. */
  readonly faults: Faults;
  readonly #clock: TestClock;
  readonly #network = new TestNetwork();
  readonly #settings: BrokerSettings;
  readonly #secured: Secured | undefined;
  readonly #count: number;
  readonly #logger: Logger;
  #disk = new SimulatedDisk();
  #run: Run | undefined;
  #addresses: readonly string[] = [];
  #fatal: Error | undefined;
  #closed: Promise<void> | undefined;

  /** Use `startBroker`. */
  constructor(options: StartBrokerOptions) {
    this.#clock = new TestClock(options.clock ?? 'real');
    this.#secured = options.secure === true ? securedBy(HOST) : undefined;
    this.#settings = settingsOf({ ...this.#secured?.settings, ...options.settings });
    this.#count = options.brokers ?? 1;
    this.#logger = createLogger(options.log ?? 'silent', false, this.#clock);
    this.faults = new Faults({
      clock: this.#clock,
      topicName: (id) => this.#any.services.metadata.image.topicNamesById.get(uuidToString(id)),
    });
  }

  /** Where the brokers listen, `host:port` each: the bootstrap servers. The same over restarts. */
  get brokers(): string[] {
    return [...this.#addresses];
  }

  /** How a client connects: `connect(broker.connection)`. To a secured broker as `admin`, who may do everything. */
  get connection(): TestConnection {
    return { brokers: this.brokers, ...this.#secured?.connection };
  }

  /** The brokers' time. */
  get clock(): ControllableClock {
    return this.#clock;
  }

  /** Starts it again over the same data, on the same ports. */
  async start(): Promise<void> {
    assert(this.#closed === undefined, 'the broker has been closed');
    assert(this.#run === undefined, 'the broker runs already');
    const clock = this.#clock.forProcess();
    const running = await startBrokers({
      runtime: { clock, random: new NodeRandom(), disk: this.#disk, network: this.#network, readUrl },
      folder: FOLDER,
      listen: { host: HOST, port: 0 },
      brokers: this.#count,
      durability: 'fsync',
      settings: this.#settings,
      logger: this.#logger,
      onFatal: (reason) => {
        this.#fatal ??= reason;
      },
      interceptor: this.faults.interceptor,
    });
    const [first] = running.brokers;
    if (this.#secured !== undefined && first !== undefined) {
      const { username, password } = this.#secured.connection.sasl;
      await ensureUser(first, username, password);
    }
    this.#run = { clock, running };
    this.#addresses = running.addresses.map(({ host, port }) => `${host}:${port}`);
  }

  /** Ends it; its data stays. Until `start`, whoever connects is cut off. */
  async stop(how: Ending = 'stop'): Promise<void> {
    const run = this.#run;
    assert(run !== undefined, 'the broker does not run');
    this.#run = undefined;
    if (how === 'stop') await run.running.stop();
    run.clock.kill();
    this.#network.down();
    if (how === 'power-cut') this.#disk.powerCut();
    else this.#disk.processCrash();
    this.#disk = this.#disk.restart();
  }

  /** `stop` and `start`. Clients have to connect again. */
  async restart(how: Ending = 'stop'): Promise<void> {
    await this.stop(how);
    await this.start();
  }

  /** Nothing reaches the brokers or leaves them any more, and no connection ends: as when a cable is pulled. */
  pauseNetwork(): void {
    this.#network.pause();
  }

  resumeNetwork(): void {
    this.#network.resume();
  }

  /** Ends all connections; new ones are taken at once. */
  cutConnections(): void {
    this.#network.cut();
  }

  /** Makes a topic and resolves when it can be written. */
  createTopic(name: string, topic: NewTopic = 1): Promise<void> {
    return createTopic(this.#any, name, topic);
  }

  /**
   * Lets another broker lead a partition: clients that ask the old one are told NOT_LEADER_OR_FOLLOWER.
   * @param to id of the new leader; default: the next broker
   * @returns the id of the new leader
   */
  moveLeader(topic: string, partition: number, to?: number): Promise<number> {
    return moveLeader(this.#all, topic, partition, to);
  }

  /** Lets another broker coordinate a group, or a transactional id: clients that ask the old one are told NOT_COORDINATOR. Returns the new one's id. */
  moveCoordinator(
    of: { readonly group: string } | { readonly transactionalId: string },
    to?: number,
  ): Promise<number> {
    const { groups, transactions } = this.#any;
    return 'group' in of
      ? this.moveLeader('__consumer_offsets', groups.partitionFor(of.group), to)
      : this.moveLeader('__transaction_state', transactions.partitionFor(of.transactionalId), to);
  }

  /**
   * Ends it for good, and forgets its data.
   * @throws the reason why the broker gave up by itself, if it did
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#network.resume();
    if (this.#run !== undefined) await this.stop('kill');
    this.#clock.stop();
    await this.#network.close();
    if (this.#fatal !== undefined) throw this.#fatal;
  }

  get #all(): readonly Broker[] {
    assert(this.#run !== undefined, 'the broker does not run');
    return this.#run.running.brokers;
  }

  get #any(): Broker {
    return this.#all[0] as Broker;
  }
}

function settingsOf(own: NonNullable<StartBrokerOptions['settings']>): BrokerSettings {
  const all = Object.entries({ ...TEST_SETTINGS, ...own }).map(([name, value]) => `${name}=${value}`);
  const { settings, problems } = brokerSettingsFrom('', all, process.env);
  if (problems.length > 0) throw new TypeError(problems.join('; '));
  return settings;
}

/**
 * Starts a broker, or several, in this process: in memory, on free ports of 127.0.0.1, for any Kafka client.
 *
 *     await using broker = await startBroker({ topics: { orders: 3 } });
 *     await using kafka = connect({ brokers: broker.brokers });
 *
 * @throws TypeError for settings that the broker does not take
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<TestBroker> {
  // From JavaScript: a list would make topics named 0, 1, …
  if (Array.isArray(options.topics))
    throw new TypeError('`topics` is an object of topics by name, such as { orders: 3 }, not a list');
  const broker = new TestBroker(options);
  try {
    await broker.start();
    for (const [name, topic] of Object.entries(options.topics ?? {})) await broker.createTopic(name, topic);
  } catch (error) {
    await broker.close();
    throw error;
  }
  return broker;
}
