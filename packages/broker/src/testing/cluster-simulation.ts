// A deterministic simulation of the whole broker under faults.
//
// The workload consists of idempotent producers, a consumer group whose members come and go, topic creation
// and deletion, and config changes. The network drops and delays connections. The disk loses power, fails and
// fills up.
//
//   start -> workload with faults -> faults stop -> system converges -> final power failure -> read back
//
// The run checks that:
// - every acknowledged record is stored once, in order, at its offset;
// - no record that was read disappears, and committed offsets never go backwards;
// - created topics exist and deleted topics do not;
// - after the faults, all producers succeed and the group stabilizes and consumes everything.
import type { Disk } from '@moldau/runtime';
import { createTopic, leaderOf, readAll } from './calls.ts';
import { BrokerConnections } from './simulation/broker-connections.ts';
import { embeddedEngine, type EngineFaults, type SimulatedEngine } from './simulation/engine.ts';
import { GroupHistory } from './simulation/group-history.ts';
import { GroupMember } from './simulation/group-member.ts';
import { IdempotentProducer } from './simulation/idempotent-producer.ts';
import { PartitionHistory } from './simulation/partition-history.ts';
import { SettingsChurn } from './simulation/settings-churn.ts';
import { TopicChurn } from './simulation/topic-churn.ts';
import { between, drive, violated, type SimulatedBrokers, type World } from './simulation/world.ts';
import { CLIENT_HOST } from './simulated-cluster.ts';

export interface ClusterSimulationOptions {
  /** Wraps the disk, to verify that the simulation detects a broken guarantee. */
  readonly wrapDisk?: (disk: Disk) => Disk;
}

export interface ClusterSimulationResult {
  readonly seed: number;
  /** A description of each violated guarantee. Empty if the run passed. */
  readonly violations: readonly string[];
  readonly brokers: number;
  readonly acknowledged: number;
  readonly commits: number;
  readonly rebalances: number;
  readonly churns: number;
  /** The number of quota and codec changes. */
  readonly settingsChanges: number;
  /** The number of injected faults, by type. */
  readonly faults: Readonly<Record<string, number>>;
  /** The simulated duration of the run. */
  readonly simulatedMs: number;
}

const MEMBERS = 3;
const PRODUCERS = 2;
/** The time allowed for convergence after the faults, in simulated ms. */
const REST_LIMIT_MS = 60_000;
export const SIMULATION_SETTINGS = ['group.min.session.timeout.ms=100', 'auto.create.topics.enable=false'];

/** Runs one simulation. Broker bugs are reported in `violations` and do not reject the promise. */
export async function runClusterSimulation(
  seed: number,
  options: ClusterSimulationOptions = {},
): Promise<ClusterSimulationResult> {
  const brokers = seed % 3 === 0 ? 3 : 1;
  return runSimulation(seed, embeddedEngine({ seed, brokers, settings: SIMULATION_SETTINGS, ...options }));
}

/** Like `runClusterSimulation`, for any storage engine. */
export async function runSimulation(seed: number, engine: SimulatedEngine): Promise<ClusterSimulationResult> {
  const simulation = new ClusterSimulation(seed, engine);
  await simulation.run();
  return simulation.result();
}

class ClusterSimulation {
  readonly #seed: number;
  readonly #brokers: number;
  readonly #engine: SimulatedEngine;
  readonly #cluster: SimulatedBrokers;
  readonly #world: World;
  readonly #abandoned: Promise<void>;
  readonly #hosts: string[] = [CLIENT_HOST];
  #churn: TopicChurn | undefined;
  #settings: SettingsChurn | undefined;
  #injector: EngineFaults | undefined;
  #members: GroupMember[] = [];

  constructor(seed: number, engine: SimulatedEngine) {
    this.#seed = seed;
    this.#engine = engine;
    this.#brokers = engine.brokers;
    this.#cluster = engine.cluster;
    const partitions = [
      new PartitionHistory('one', 0),
      new PartitionHistory('two', 0),
      new PartitionHistory('two', 1),
    ];
    let abandon = (): void => {};
    this.#abandoned = new Promise((resolve) => {
      abandon = resolve;
    });
    this.#world = {
      cluster: this.#cluster,
      partitions: new Map(partitions.map((partition) => [partition.name, partition])),
      group: new GroupHistory(),
      draining: false,
      over: false,
      violations: [],
      abandon,
    };
  }

  result(): ClusterSimulationResult {
    const { partitions, group, violations } = this.#world;
    return {
      seed: this.#seed,
      violations,
      brokers: this.#brokers,
      acknowledged: [...partitions.values()].reduce(
        (sum, partition) => sum + partition.acknowledgedRecords,
        0,
      ),
      commits: group.commits,
      rebalances: group.rebalances,
      churns: this.#churn?.rounds ?? 0,
      settingsChanges: this.#settings?.changes ?? 0,
      faults: this.#injector?.counts ?? {},
      simulatedMs: Math.round(this.#cluster.scheduler.clock.monotonic()),
    };
  }

  run(): Promise<void> {
    return drive(this.#world, () => this.#everything(), this.#abandoned);
  }

  async #everything(): Promise<void> {
    const cluster = this.#cluster;
    await this.#engine.start();
    const setup = await cluster.connect();
    await createTopic(setup, 'one', 1, {}, this.#brokers);
    await createTopic(setup, 'two', 2, {}, this.#brokers);

    const producers = Array.from(
      { length: PRODUCERS },
      (_, i) => new IdempotentProducer(this.#world, `p${i}`, this.#connections()),
    );
    this.#members = Array.from(
      { length: MEMBERS },
      (_, i) => new GroupMember(this.#world, `m${i}`, this.#connections(), this.#connections()),
    );
    this.#churn = new TopicChurn(this.#world, this.#connections());
    this.#settings = new SettingsChurn(this.#world, this.#connections(), ['one', 'two']);
    this.#injector = this.#engine.faults(this.#world, this.#hosts);
    const supervision = this.#injector.supervise();
    const reading = Promise.all(this.#members.map((member) => member.run()));
    const writing = Promise.all([
      ...producers.map((producer) => producer.run()),
      this.#churn.run(),
      this.#settings.run(),
    ]);

    await this.#injector.run(between(cluster.random, 500, 2500));
    this.#world.draining = true;
    await this.#inTime(writing, 'the producers and the administrator');
    await this.#inTime(this.#rest(), 'the group');
    this.#world.over = true;
    await Promise.all([supervision, reading]);
    await this.#readBack();
  }

  /** Each actor has its own host, so that it can be partitioned separately. */
  #connections(): BrokerConnections {
    const host = `host${this.#hosts.length}`;
    this.#hosts.push(host);
    return new BrokerConnections(this.#cluster, host, this.#brokers);
  }

  async #inTime(work: Promise<unknown>, who: string): Promise<void> {
    const outcome = await Promise.race([work.then(() => true), this.#cluster.sleep(REST_LIMIT_MS)]);
    if (outcome !== true)
      violated(
        this.#world,
        `${who} did not converge within ${REST_LIMIT_MS} ms after the faults: ` + `${this.#unrest() ?? 'converged too late'}`,
      );
  }

  async #rest(): Promise<void> {
    while (!this.#world.over && this.#unrest() !== undefined) await this.#cluster.sleep(100);
  }

  /** Returns why the system has not converged, or undefined if it has. */
  #unrest(): string | undefined {
    const { group, partitions } = this.#world;
    const unrest = group.unrest(MEMBERS, [...partitions.keys()]);
    if (unrest !== undefined) return unrest;
    for (const [key, partition] of partitions) {
      const position =
        this.#members.map((member) => member.positions.get(key)).find((at) => at !== undefined) ?? -1;
      if (position < partition.end || group.committed(key) < partition.end) {
        return `${key} has end offset ${partition.end}, position ${position} and committed offset ` + `${group.committed(key)}`;
      }
    }
    return undefined;
  }

  /** Reads and verifies all records after a final power failure. */
  async #readBack(): Promise<void> {
    const cluster = this.#cluster;
    await this.#engine.restart();
    const clients = await Promise.all(
      Array.from({ length: this.#brokers }, (_, broker) => cluster.connect(broker)),
    );
    for (const partition of this.#world.partitions.values()) {
      const leader = await leaderOf(cluster, clients[0]!, partition.topic, partition.index);
      const records = await readAll(clients[leader]!, partition.topic, partition.index);
      for (const problem of partition.finish(records)) violated(this.#world, problem);
    }
    await this.#engine.stop();
  }
}
