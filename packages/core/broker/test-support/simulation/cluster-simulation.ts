// A deterministic simulation of the whole broker under faults.
//
// The workload consists of idempotent producers, a consumer group whose members come and go, topic creation
// and deletion, config changes, and short-lived groups of every protocol. The network drops and delays
// connections. The disk loses power, fails and fills up.
//
//   start -> workload with faults -> faults stop -> system converges -> final power failure -> read back
//
// The run checks that:
// - every acknowledged record is stored once, in order, at its offset;
// - no record that was read disappears, and committed offsets never go backwards;
// - no broker makes a consumer reset its position, and requests leak no memory;
// - created topics exist and deleted topics do not;
// - after the faults, all producers succeed and the group stabilizes and consumes everything.
import { ErrorCode } from '@moldau/protocol';
import { newFetchRequest, newForgottenTopic } from '@moldau/protocol/messages/fetch';
import type { Disk } from '@moldau/runtime';
import {
  buildFetchRequest,
  createTopic,
  fetch,
  findLeaderIndex,
  readAll,
  sendFetch,
} from '../requests/topics.ts';
import { BrokerConnections, NoResponseError } from './broker-connections.ts';
import { localEngine, type EngineFaults, type SimulatedEngine } from './engine.ts';
import { GroupHistory } from './group-history.ts';
import { GroupMember } from './group-member.ts';
import { IdempotentProducer } from './idempotent-producer.ts';
import { PartitionHistory } from './partition-history.ts';
import { ConfigChurn } from './config-churn.ts';
import { CoordinatorChurn } from './coordinator-churn.ts';
import { nextFetchOffset } from './committed-reader.ts';
import { TopicChurn } from './topic-churn.ts';
import {
  checkRetriable,
  randomBetween,
  driveSimulation,
  recordViolation,
  type SimulatedBrokers,
  type ClusterRun,
} from './run-state.ts';
import { CLIENT_HOST } from './simulated-cluster.ts';
import type { Swarm } from './swarm.ts';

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
  readonly configChanges: number;
  /** The number of injected faults, by type. */
  readonly faults: Readonly<Record<string, number>>;
  /** The simulated duration of the run. */
  readonly simulatedMs: number;
}

const MEMBERS = 3;
const PRODUCERS = 2;
/** The time allowed for convergence after the faults, in simulated ms. */
const CONVERGENCE_TIMEOUT_MS = 60_000;
export const SIMULATION_CONFIG = ['group.min.session.timeout.ms=100', 'auto.create.topics.enable=false'];

/** Runs one simulation. Broker bugs are reported in `violations` and do not reject the promise. */
export async function runClusterSimulation(
  swarm: Swarm,
  options: ClusterSimulationOptions = {},
): Promise<ClusterSimulationResult> {
  const brokers = swarm.seed % 3 === 0 ? 3 : 1;
  return runSimulation(swarm, localEngine(swarm, { brokers, config: SIMULATION_CONFIG, ...options }));
}

/** Like `runClusterSimulation`, for any storage engine. */
export async function runSimulation(swarm: Swarm, engine: SimulatedEngine): Promise<ClusterSimulationResult> {
  const simulation = new ClusterSimulation(swarm, engine);
  await simulation.run();
  return simulation.result();
}

class ClusterSimulation {
  readonly #brokers: number;
  readonly #engine: SimulatedEngine;
  readonly #cluster: SimulatedBrokers;
  readonly #state: ClusterRun;
  readonly #abandoned: Promise<void>;
  readonly #hosts: string[] = [CLIENT_HOST];
  #churn: TopicChurn | undefined;
  #configChurn: ConfigChurn | undefined;
  #coordinatorChurns: readonly CoordinatorChurn[] = [];
  #injector: EngineFaults | undefined;
  #members: GroupMember[] = [];

  constructor(swarm: Swarm, engine: SimulatedEngine) {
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
    this.#state = {
      cluster: this.#cluster,
      swarm,
      partitions: new Map(partitions.map((partition) => [partition.name, partition])),
      group: new GroupHistory(),
      draining: false,
      finished: false,
      violations: [],
      abandon,
    };
  }

  result(): ClusterSimulationResult {
    const { partitions, group, violations } = this.#state;
    return {
      seed: this.#state.swarm.seed,
      violations,
      brokers: this.#brokers,
      acknowledged: [...partitions.values()].reduce(
        (sum, partition) => sum + partition.acknowledgedRecords,
        0,
      ),
      commits: group.commits,
      rebalances: group.rebalances,
      churns: this.#churn?.rounds ?? 0,
      configChanges: this.#configChurn?.changes ?? 0,
      faults: this.#injector?.counts ?? {},
      simulatedMs: Math.round(this.#cluster.scheduler.clock.monotonic()),
    };
  }

  run(): Promise<void> {
    return driveSimulation(this.#state, () => this.#runPhases(), this.#abandoned);
  }

  async #runPhases(): Promise<void> {
    const cluster = this.#cluster;
    await this.#engine.start();
    const setup = await cluster.connect();
    await createTopic(setup, 'one', 1, {}, this.#brokers);
    await createTopic(setup, 'two', 2, {}, this.#brokers);

    const producers = Array.from(
      { length: PRODUCERS },
      (_, i) => new IdempotentProducer(this.#state, `p${i}`, this.#connections()),
    );
    this.#members = Array.from(
      { length: MEMBERS },
      (_, i) => new GroupMember(this.#state, `m${i}`, this.#connections(), this.#connections()),
    );
    this.#churn = new TopicChurn(this.#state, this.#connections());
    this.#configChurn = new ConfigChurn(this.#state, this.#connections(), ['one', 'two']);
    this.#injector = this.#engine.faults(this.#state, this.#hosts);
    const supervision = this.#injector.supervise();
    const reading = Promise.all(this.#members.map((member) => member.run()));
    const writing = Promise.all([
      ...producers.map((producer) => producer.run()),
      ...(this.#state.swarm.enables('topic-churn') ? [this.#churn.run()] : []),
      ...(this.#state.swarm.enables('config-churn') ? [this.#configChurn.run()] : []),
      ...(this.#state.swarm.limit('coordinator-churn', false, true) ? [this.#churnCoordinators()] : []),
      ...(this.#state.swarm.limit('stale-metadata', false, true) ? [this.#fetchFromAnyBroker()] : []),
      ...(this.#state.swarm.limit('fetch-session', false, true)
        ? [readWithSession(this.#state, this.#connections(), cluster.random.integer(this.#brokers))]
        : []),
    ]);

    await this.#injector.run(randomBetween(cluster.random, 500, 2500));
    this.#state.draining = true;
    await this.#awaitWithTimeout(writing, 'the producers and the administrator');
    await this.#awaitWithTimeout(this.#waitForConvergence(), 'the group');
    this.#state.finished = true;
    await Promise.all([supervision, reading]);
    await this.#readBack();
  }

  async #churnCoordinators(): Promise<void> {
    this.#coordinatorChurns = [0, 1, 2].map(
      () => new CoordinatorChurn(this.#state, this.#connections(), 'one'),
    );
    await Promise.all(
      this.#coordinatorChurns.map((churn, i) => churn.run(`c${i}`, () => this.#injector!.provoke())),
    );
  }

  /** Fetches like a consumer whose metadata is outdated. No broker may make it reset its position. */
  async #fetchFromAnyBroker(): Promise<void> {
    const [connections, random] = [this.#connections(), this.#cluster.random.fork()];
    while (!this.#state.draining) {
      for (const { name, topic, index: partition, end } of this.#state.partitions.values()) {
        try {
          const { errorCode } = await connections.use(random.integer(this.#brokers), (client) =>
            fetch(client, topic, end, { partition }),
          );
          if (errorCode !== ErrorCode.NONE)
            checkRetriable(this.#state, `Fetch of ${name} at ${end}`, errorCode);
        } catch (error) {
          if (!(error instanceof NoResponseError)) throw error;
        }
      }
      await this.#cluster.sleep(random.integer(100));
    }
  }

  /** Each actor has its own host, so that it can be partitioned separately. */
  #connections(): BrokerConnections {
    const host = `host${this.#hosts.length}`;
    this.#hosts.push(host);
    return new BrokerConnections(this.#cluster, host, this.#brokers);
  }

  async #awaitWithTimeout(work: Promise<unknown>, actors: string): Promise<void> {
    const outcome = await Promise.race([work.then(() => true), this.#cluster.sleep(CONVERGENCE_TIMEOUT_MS)]);
    const notFound = this.#coordinatorChurns.find((churn) => churn.notFound !== undefined)?.notFound;
    if (outcome !== true)
      recordViolation(
        this.#state,
        `${actors} did not converge within ${CONVERGENCE_TIMEOUT_MS} ms after the faults: ` +
          (notFound ?? this.#divergenceReason() ?? 'converged too late'),
      );
  }

  async #waitForConvergence(): Promise<void> {
    while (!this.#state.finished && this.#divergenceReason() !== undefined) await this.#cluster.sleep(100);
  }

  /** Returns why the system has not converged, or undefined if it has. */
  #divergenceReason(): string | undefined {
    const { group, partitions } = this.#state;
    const reason = group.divergenceReason(MEMBERS, [...partitions.keys()]);
    if (reason !== undefined) return reason;
    for (const [key, partition] of partitions) {
      const position =
        this.#members.map((member) => member.positions.get(key)).find((at) => at !== undefined) ?? -1;
      if (position < partition.end || group.committed(key) < partition.end) {
        return (
          `${key} has end offset ${partition.end}, position ${position} and committed offset ` +
          `${group.committed(key)}`
        );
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
    for (const partition of this.#state.partitions.values()) {
      const leader = await findLeaderIndex(cluster, clients[0]!, partition.topic, partition.index);
      const records = await readAll(clients[leader]!, partition.topic, partition.index);
      for (const error of partition.finish(records)) recordViolation(this.#state, error);
    }
    await this.#engine.stop();
  }
}

/**
 * Reads all partitions from one broker through a fetch session, with random limits. This needs no model,
 * because a simulated broker compares each fetch with a scan of its session (`verifiesFetches`).
 */
async function readWithSession(
  state: ClusterRun,
  connections: BrokerConnections,
  broker: number,
): Promise<void> {
  const random = state.cluster.random.fork();
  const rackId = state.cluster.getRack(broker);
  const positions = new Map(
    state.partitions.values().map(({ name, topic, index }) => [name, { topic, index, offset: 0, sent: -1 }]),
  );
  let session = { sessionId: 0, sessionEpoch: 0 };
  while (!state.draining) {
    const request = newFetchRequest({
      ...session,
      rackId,
      maxWaitMs: random.integer(50),
      minBytes: random.integer(300),
      maxBytes: 1 + random.integer(5000),
    });
    for (const position of positions.values()) {
      const { topic, index: partition, offset } = position;
      const isForgotten = random.integer(20) === 0;
      if (isForgotten)
        request.forgottenTopicsData.push(newForgottenTopic({ topic, partitions: [partition] }));
      else if (session.sessionId === 0 || position.sent !== offset)
        request.topics.push(...buildFetchRequest(topic, offset, { partition }).topics);
      position.sent = isForgotten ? -1 : offset;
    }
    session = { sessionId: 0, sessionEpoch: 0 };
    try {
      const { errorCode, sessionId, responses } = await connections.use(broker, (client) =>
        sendFetch(client, request),
      );
      if (errorCode === ErrorCode.NONE && sessionId !== 0)
        session = { sessionId, sessionEpoch: request.sessionEpoch + 1 };
      for (const { topic, partitions } of responses)
        for (const data of partitions) {
          const position = positions.get(`${topic}/${data.partitionIndex}`)!;
          position.offset = nextFetchOffset(data) ?? position.offset;
        }
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
    }
    await state.cluster.sleep(random.integer(30));
  }
}
