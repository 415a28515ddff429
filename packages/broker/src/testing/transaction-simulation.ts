// A deterministic simulation of exactly-once processing under faults.
//
// Copiers write in transactions, alongside zombie instances of themselves. The network drops and delays
// connections, the disk loses power, fails and fills up, the clock jumps, and partitions and coordinators
// move between brokers.
//
//   start -> copying with faults -> faults stop -> system converges -> final power failure -> read back
//
// The run checks that:
// - every source record is copied exactly once and in order, and transactions are atomic;
// - open or aborted records are never read as committed;
// - neither committed offsets nor the last stable offset go backwards;
// - no transaction stays open after the faults.
import type { Disk } from '@moldau/runtime';
import { listOffsetsRequest, listOffsetsResponse } from '@moldau/protocol/generated/list-offsets.ts';
import { ask } from './ask.ts';
import { createTopic, fetch, leaderOf } from './calls.ts';
import { findCoordinator } from './group-calls.ts';
import { BrokerConnections, Unanswered } from './simulation/broker-connections.ts';
import { CommittedReader, endOf, READ_COMMITTED } from './simulation/committed-reader.ts';
import { COPY_GROUP, SOURCE } from './simulation/copier-calls.ts';
import { AUDIT, copyOf, CopyHistory } from './simulation/copy-history.ts';
import { embeddedEngine, type EngineFaults, type SimulatedEngine } from './simulation/engine.ts';
import { LeaderMoves, type MovablePartition } from './simulation/leader-moves.ts';
import { TransactionalCopier } from './simulation/transactional-copier.ts';
import { between, drive, violated, type SimulatedBrokers, type SimulatedRun } from './simulation/world.ts';
import type { SimulatedClient } from './simulated-client.ts';
import { BROKER_HOST, CLIENT_HOST } from './simulated-cluster.ts';
import { consumedRecords, transactionCoordinator } from './transaction-calls.ts';

export interface TransactionSimulationOptions {
  /** Wraps the disk, to verify that the simulation detects a broken guarantee. */
  readonly wrapDisk?: (disk: Disk) => Disk;
}

export interface TransactionSimulationResult {
  readonly seed: number;
  /** A description of each violated guarantee. Empty if the run passed. */
  readonly violations: readonly string[];
  readonly brokers: number;
  /** The number of transactions with each outcome. */
  readonly committed: number;
  readonly aborted: number;
  readonly fenced: number;
  readonly copiers: number;
  readonly moves: number;
  /** The number of injected faults, by type. */
  readonly faults: Readonly<Record<string, number>>;
  /** The simulated duration of the run. */
  readonly simulatedMs: number;
}

/** The source partitions assigned to each line of copiers. */
const SHARES: readonly (readonly number[])[] = [[0, 2], [1]];
const SOURCES = 3;
const RECORDS = 60;
const INTERNAL_PARTITIONS = 2;
/** The time allowed for convergence after the faults, in simulated ms. */
const REST_LIMIT_MS = 60_000;
const MAX_JUMP_MS = 3_600_000;
export const TRANSACTION_SETTINGS = [
  'auto.create.topics.enable=false',
  'transaction.abort.timed.out.transaction.cleanup.interval.ms=100',
  `offsets.topic.num.partitions=${INTERNAL_PARTITIONS}`,
  `transaction.state.log.num.partitions=${INTERNAL_PARTITIONS}`,
];
/** Accept any timestamp, because the clock jumps. */
const TARGET_CONFIG = { 'message.timestamp.after.max.ms': String(Number.MAX_SAFE_INTEGER) };
const LATEST = -1;

/** Runs one simulation. Broker bugs are reported in `violations` and do not reject the promise. */
export async function runTransactionSimulation(
  seed: number,
  options: TransactionSimulationOptions = {},
): Promise<TransactionSimulationResult> {
  const brokers = seed % 2 === 0 ? 3 : 1;
  return runTransactions(seed, embeddedEngine({ seed, brokers, settings: TRANSACTION_SETTINGS, ...options }));
}

/** Like `runTransactionSimulation`, for any storage engine. */
export async function runTransactions(
  seed: number,
  engine: SimulatedEngine,
): Promise<TransactionSimulationResult> {
  const simulation = new TransactionSimulation(seed, engine);
  await simulation.run();
  return simulation.result();
}

/** A running or standby copier. */
interface Candidate {
  /** The suffix of its transactional ID. */
  readonly id: number;
  readonly copier: TransactionalCopier;
  readonly death: Promise<void>;
  readonly die: () => void;
}

class TransactionSimulation {
  readonly #seed: number;
  readonly #brokers: number;
  readonly #engine: SimulatedEngine;
  readonly #cluster: SimulatedBrokers;
  readonly #world: SimulatedRun;
  readonly #history = new CopyHistory();
  readonly #abandoned: Promise<void>;
  /** The hosts whose connections to the brokers may fail, including the brokers' own host. */
  readonly #hosts: string[] = [CLIENT_HOST, BROKER_HOST];
  #injector: EngineFaults | undefined;
  #moves: LeaderMoves | undefined;
  #readers: CommittedReader[] = [];
  #copiers = 0;

  constructor(seed: number, engine: SimulatedEngine) {
    this.#seed = seed;
    this.#engine = engine;
    this.#brokers = engine.brokers;
    this.#cluster = engine.cluster;
    let abandon = (): void => {};
    this.#abandoned = new Promise((resolve) => {
      abandon = resolve;
    });
    this.#world = { cluster: this.#cluster, draining: false, over: false, violations: [], abandon };
  }

  result(): TransactionSimulationResult {
    const { committedAttempts, abortedAttempts, fencedAttempts } = this.#history;
    return {
      seed: this.#seed,
      violations: this.#world.violations,
      brokers: this.#brokers,
      committed: committedAttempts,
      aborted: abortedAttempts,
      fenced: fencedAttempts,
      copiers: this.#copiers,
      moves: this.#moves?.moves ?? 0,
      faults: this.#injector?.counts ?? {},
      simulatedMs: Math.round(this.#cluster.scheduler.clock.monotonic()),
    };
  }

  run(): Promise<void> {
    return drive(this.#world, () => this.#everything(), this.#abandoned);
  }

  async #everything(): Promise<void> {
    const cluster = this.#cluster;
    await this.#setUp();
    this.#injector = this.#engine.faults(this.#world, this.#hosts, {
      dying: () => this.#noteStableOffsets(),
      started: () => this.#noteStableOffsets(),
    });
    this.#readers = this.#targets().map(
      ({ topic, partition }) =>
        new CommittedReader(this.#world, this.#history, topic, partition, this.#connections()),
    );
    const supervision = this.#injector.supervise();
    const reading = Promise.all(this.#readers.map((reader) => reader.run()));
    const copying = Promise.all(SHARES.map((sources, i) => this.#keepCopying(`share-${i}`, sources)));
    const moving = this.#moveLeaders();
    const jumping = this.#jumpClocks();
    await this.#injector.run(between(cluster.random, 500, 2500));
    this.#world.draining = true;
    await this.#inTime(copying, 'the copiers');
    await this.#inTime(this.#rest(), 'the transactions');
    this.#world.over = true;
    await Promise.all([supervision, reading, moving, jumping]);
    for (const problem of this.#history.finish()) violated(this.#world, problem);
    await this.#readAgain();
  }

  async #setUp(): Promise<void> {
    const cluster = this.#cluster;
    await this.#engine.start();
    const client = await cluster.connect();
    await createTopic(client, SOURCE, SOURCES, {}, this.#brokers);
    await createTopic(client, 'copy', SOURCES, TARGET_CONFIG, this.#brokers);
    await createTopic(client, 'audit', 1, TARGET_CONFIG, this.#brokers);
    // Create the internal topics, so that their partitions can be moved.
    await findCoordinator(client, COPY_GROUP);
    await transactionCoordinator(cluster, client, 'any');
  }

  /**
   * Runs a succession of copiers for some source partitions. A successor may start while its predecessor is
   * alive, and fences it through the transactional ID. If none is alive, the successor may use a new ID. It
   * then relies on stable offsets (KIP-447) to wait for the old transaction to end.
   */
  async #keepCopying(share: string, sources: readonly number[]): Promise<void> {
    const { cluster } = this.#world;
    const random = cluster.random.fork();
    const all: Promise<boolean>[] = [];
    const living = new Set<TransactionalCopier>();
    /** The ID suffix of the live copiers, and the highest suffix used so far. */
    let line = 0;
    let ids = 0;
    let spare: Candidate | undefined;
    const create = (id: number, name: string): Candidate => {
      let die = (): void => {};
      const death = new Promise<void>((resolve) => {
        die = () => {
          copier.dying = true;
          living.delete(copier);
          resolve();
        };
      });
      const options = {
        name,
        transactionalId: `${share}-${id}`,
        sources,
        records: RECORDS,
        flavour: random.chance(0.5) ? 'V1' : 'V2',
        onEnd: () => {
          this.#injector?.provoke();
          // The copier crashes with its request still in flight.
          if (!this.#world.draining && random.chance(0.1))
            cluster.scheduler.clock.setTimer(random.integer(20), die);
        },
      } as const;
      const copier = new TransactionalCopier(this.#world, this.#history, options, this.#connections());
      this.#copiers += 1;
      return { id, copier, death, die };
    };
    for (let n = 0; !this.#world.over; n++) {
      let next: Candidate;
      if (living.size === 0 && spare !== undefined) {
        next = spare;
        line = next.id;
        spare = undefined;
      } else {
        if (living.size === 0 && random.chance(0.5)) line = ++ids;
        next = create(line, `${share}.${n}`);
      }
      if (spare === undefined && !this.#world.draining && random.chance(0.5)) {
        spare = create(++ids, `${share}.${n}-spare`);
        spare.copier.prepare();
      }
      const { copier, death, die } = next;
      living.add(copier);
      const running = copier.run().finally(() => living.delete(copier));
      all.push(running);
      const life = cluster.sleep(between(random, 100, 1200));
      const ended = await Promise.race(this.#world.draining ? [running, death] : [running, death, life]);
      if (ended === true) break;
      if (ended === false || copier.dying) {
        if (random.chance(0.5)) await cluster.sleep(random.integer(50));
      } else if (random.chance(0.3)) die();
      else if (random.chance(0.4) && (await Promise.race([running, death])) === true) break;
      // Otherwise it keeps running as a zombie.
    }
    await Promise.all(all);
  }

  /** Records the stable offsets that a consumer could see now. They must not go backwards after a fault. */
  #noteStableOffsets(): void {
    for (const { services } of this.#engine.current()) {
      const { topics } = services.metadata.image;
      for (const { topic, partition } of this.#targets()) {
        const image = topics.get(topic);
        if (image?.partitions[partition]?.leader !== services.brokerId) continue;
        const led = services.partitions.get(image.id, partition);
        // An offline partition reports no offsets.
        if (led === undefined || led.closed || led.log.damage !== undefined) continue;
        const name = `${topic}/${partition}`;
        for (const problem of this.#history.stableOffset(name, led.lastStableOffset, led.highWatermark))
          violated(this.#world, problem);
      }
    }
  }

  async #moveLeaders(): Promise<void> {
    if (this.#brokers === 1) return;
    const internal = ['__consumer_offsets', '__transaction_state'].flatMap((topic) =>
      Array.from({ length: INTERNAL_PARTITIONS }, (_, partition) => ({ topic, partition })),
    );
    const ids = this.#engine.current().map(({ id }) => id);
    this.#moves = new LeaderMoves(this.#world, this.#connections(), [...this.#targets(), ...internal], ids);
    await this.#moves.run();
  }

  /** Simulates wall clock changes by operators and NTP. */
  async #jumpClocks(): Promise<void> {
    const { cluster } = this.#world;
    const random = cluster.random.fork();
    while (!this.#world.draining) {
      await cluster.sleep(between(random, 200, 2000));
      cluster.scheduler.clock.jump(between(random, -MAX_JUMP_MS, MAX_JUMP_MS));
    }
  }

  #targets(): MovablePartition[] {
    const names = [AUDIT, ...Array.from({ length: SOURCES }, (_, source) => copyOf(source))];
    return names.map((name) => {
      const [topic = '', partition] = name.split('/');
      return { topic, partition: Number(partition) };
    });
  }

  /** Each actor has its own host, so that it can be partitioned separately. */
  #connections(): BrokerConnections {
    const host = `host${this.#hosts.length}`;
    this.#hosts.push(host);
    return new BrokerConnections(this.#cluster, host, this.#brokers);
  }

  async #inTime(work: Promise<unknown>, who: string): Promise<void> {
    const outcome = await Promise.race([work.then(() => true), this.#cluster.sleep(REST_LIMIT_MS)]);
    if (outcome === true) return;
    const why = (await this.#unrest()) ?? 'converged too late';
    violated(this.#world, `${who} did not converge within ${REST_LIMIT_MS} ms after the faults: ${why}`);
    this.#world.abandon();
  }

  async #rest(): Promise<void> {
    while (!this.#world.over && (await this.#unrest()) !== undefined) await this.#cluster.sleep(100);
  }

  /** Returns why the system has not converged, or undefined if it has. */
  async #unrest(): Promise<string | undefined> {
    for (let source = 0; source < SOURCES; source++) {
      for (const partition of [copyOf(source), AUDIT]) {
        const copied = this.#history.copied(partition, source);
        if (copied < RECORDS)
          return `${copied} of ${RECORDS} records of source ${source} are in ${partition}`;
      }
    }
    for (const reader of this.#readers) if (reader.unrest !== undefined) return reader.unrest;
    return this.#openOffsets();
  }

  /** Returns a description if a transaction has pending offsets in `__consumer_offsets`. */
  async #openOffsets(): Promise<string | undefined> {
    const connections = new BrokerConnections(this.#cluster, CLIENT_HOST, this.#brokers);
    const topic = '__consumer_offsets';
    try {
      for (let partition = 0; partition < INTERNAL_PARTITIONS; partition++) {
        const leader = await connections.leader(topic, partition);
        const [stable, end] = await connections.use(leader, (client) =>
          Promise.all([READ_COMMITTED, 0].map((level) => latestOffset(client, topic, partition, level))),
        );
        if (stable !== end) return `${topic}/${partition} has last stable offset ${stable} and end offset ${end}`;
      }
    } catch (error) {
      if (!(error instanceof Unanswered)) throw error;
      return 'no response';
    }
    return undefined;
  }

  /** Reads and verifies all records after a final power failure. */
  async #readAgain(): Promise<void> {
    const cluster = this.#cluster;
    await this.#engine.restart();
    const clients = await Promise.all(
      Array.from({ length: this.#brokers }, (_, broker) => cluster.connect(broker)),
    );
    for (const { topic, partition } of this.#targets()) {
      const leader = clients[await leaderOf(cluster, clients[0]!, topic, partition)]!;
      const records: { readonly offset: number; readonly value: string }[] = [];
      for (let position = 0; ;) {
        const data = await fetch(leader, topic, position, { partition, isolationLevel: READ_COMMITTED });
        records.push(...consumedRecords(data));
        const end = endOf(data);
        if (end === undefined) break;
        position = end;
      }
      for (const problem of this.#history.readAgain(`${topic}/${partition}`, records))
        violated(this.#world, problem);
    }
    await this.#engine.stop();
  }
}

/** Returns the partition's end offset at the given isolation level. */
async function latestOffset(
  client: SimulatedClient,
  topic: string,
  partition: number,
  isolationLevel: number,
): Promise<number> {
  const partitions = [{ partitionIndex: partition, timestamp: LATEST }];
  const fields = { replicaId: -1, isolationLevel, topics: [{ name: topic, partitions }] };
  const { topics } = await ask(client, listOffsetsRequest, listOffsetsResponse, fields);
  return topics[0]?.partitions[0]?.offset ?? -1;
}
