// The brokers of one simulated database, for copy-simulation.ts. Each runs the real log store, server guard
// and ownership protocol, leads one partition, and is restarted when it exits.
import { Mutex } from '@moldau/primitives';
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import type { SeededRandom, SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { ClusterLogStore } from '../../../src/storage/cluster/cluster-log-store.ts';
import type { ClusterLogConfig } from '../../../src/storage/cluster/config.ts';
import {
  BucketOwnership,
  type DisabledGuards,
  newToken,
} from '../../../src/storage/cluster/ownership/bucket-ownership.ts';
import { Revisions } from '../../../src/storage/cluster/ownership/revisions.ts';
import {
  type DisabledServerGuards,
  ServerGuard,
} from '../../../src/storage/cluster/ownership/server-guard.ts';
import { LogError } from '../../../src/storage/partition-log.ts';
import { DatabaseError } from '../../../src/storage/postgres/database.ts';
import { ServerGate } from '../../../src/storage/postgres/server-gate.ts';
import { TEST_CONFIG, TOPIC_ID } from '../log-fixture.ts';
import { partitionId } from './cluster-fixture.ts';
import { type DatabaseFaults, FaultyConnection } from './faulty-connection.ts';
import type { SimulatedDatabase } from './simulated-database.ts';
import { Leadership } from './simulation.ts';

export const BROKERS = 2;
export const INTERVAL_MS = 2000;
export const STORE_ID = 'simulated';
const RESTART_MS = 1000;

export interface SimulatedGuards extends DisabledGuards, DisabledServerGuards {
  /** Brokers do not use the revisions in the bucket at all. */
  readonly revisions?: boolean;
  /** Objects are deleted without a grace period. */
  readonly grace?: boolean;
}

export interface SimulatedEnvironment {
  readonly scheduler: SimulatedScheduler;
  readonly random: SeededRandom;
  readonly objects: SimulatedObjectStore;
  /** If false, the brokers do not use `objects`. */
  readonly hasBucket: boolean;
  /** If false, a broker restarts with an empty data directory. */
  readonly keepsDirectories: boolean;
  readonly faults: DatabaseFaults;
  readonly config: Partial<ClusterLogConfig>;
  readonly disabled: SimulatedGuards;
}

type Tables = Parameters<FaultyConnection['wrap']>[0];

/** A process's connection to one server instance. */
interface Connection {
  readonly database: SimulatedDatabase;
  readonly instance: string;
  isDestroyed: boolean;
}

interface SimulatedProcess {
  /** Set while the broker serves its partition. */
  leadership?: Leadership | undefined;
  readonly kill: () => void;
}

export class SimulatedBrokers {
  /** The server that the brokers reach. A failover replaces it. */
  database: SimulatedDatabase;
  isDatabaseUp = true;
  /** False makes requests for revisions fail, while record objects can still be written and deleted. */
  reachesRevisions = true;
  /** Whether any broker has ever served its partition. */
  hasServed = false;
  readonly #environment: SimulatedEnvironment;
  readonly #graceMs: number;
  readonly #processes: (SimulatedProcess | undefined)[] = [];
  /** The session that each broker's data directory has recorded. */
  readonly #lastSessions: (string | undefined)[] = [];
  #stopped = false;

  constructor(environment: SimulatedEnvironment, database: SimulatedDatabase, graceMs: number) {
    this.#environment = environment;
    this.database = database;
    this.#graceMs = graceMs;
    for (let index = 0; index < BROKERS; index++) this.#start(index);
  }

  /** The partitions that are being served. */
  get leaderships(): Leadership[] {
    return this.#processes.flatMap((process) => process?.leadership ?? []);
  }

  crash(index: number): void {
    this.#processes[index]?.kill();
  }

  stop(): void {
    this.#stopped = true;
    for (const process of this.#processes) process?.kill();
  }

  #start(index: number): void {
    if (this.#stopped) return;
    const { scheduler, faults, objects: bucket } = this.#environment;
    const random = this.#environment.random.fork();
    const network = new FaultyConnection({ faults, scheduler, random });
    const objects = bucket.forProcess();
    const process: SimulatedProcess = {
      kill: () => {
        if (this.#processes[index] !== process) return;
        this.#processes[index] = undefined;
        network.kill();
        objects.kill();
        scheduler.clock.setTimer(RESTART_MS, () => this.#start(index));
      },
    };
    this.#processes[index] = process;
    this.#serve(index, process, network, objects, random).catch(() => process.kill());
  }

  /** The same order of steps as cluster-storage.ts. */
  async #serve(
    index: number,
    process: SimulatedProcess,
    network: FaultyConnection,
    objects: ObjectStore,
    random: SeededRandom,
  ): Promise<void> {
    const { scheduler, config, disabled, hasBucket, keepsDirectories } = this.#environment;
    const { clock } = scheduler;
    const gate = new ServerGate();
    const connections = this.#createPool(gate);
    const connect = <Selected extends Tables>(select: (database: SimulatedDatabase) => Selected): Selected =>
      this.#bind(network, connections.acquire, select);
    const common = { tables: connect((database) => database), databaseName: 'simulated', clock, disabled };
    const guard = new ServerGuard({
      ...common,
      leaseMs: INTERVAL_MS,
      isStorageReplicated: false,
      onFatal: process.kill,
    });
    let epoch = -1;
    gate.start(await guard.start(), (_, admission) => {
      const connection = connections.opening();
      return guard.admit({
        ...admission,
        tables: this.#bind(
          network,
          async () => connection,
          (database) => database,
        ),
        hasMetadata: async () => connection.database.sequencer.partitions[index]!.leaderEpoch >= epoch,
      });
    });
    const revisions = new Revisions(this.#revisionStore(objects), STORE_ID);
    const ownership =
      hasBucket && !disabled.revisions
        ? new BucketOwnership({
            ...common,
            revisions,
            intervalMs: INTERVAL_MS,
            minGraceMs: this.#graceMs,
            random,
          })
        : undefined;
    await ownership?.admit();
    const lastSession = this.#lastSessions[index];
    if (lastSession !== undefined) await guard.confirmRenewal(lastSession);
    const session = { id: `${index}/${newToken(random)}`, renewals: 0 };
    const { sessionRows } = (await connections.acquire()).database;
    for (const id of sessionRows.keys()) if (id.startsWith(`${index}/`)) sessionRows.delete(id);
    sessionRows.set(session.id, 0);
    if (keepsDirectories) this.#lastSessions[index] = session.id;
    const store = new ClusterLogStore(
      {
        objects: hasBucket ? objects : undefined,
        clock,
        random,
        config,
        deletion: {
          graceMs: () => this.#graceMs,
          authorize: async (ids) => (await ownership?.authorizeDeletion(ids)) ?? ids,
        },
        onFatal: () =>
          void (disabled.acknowledged ? Promise.resolve() : guard.reportLoss()).then(process.kill),
      },
      {
        sequencer: connect((database) => database.sequencer),
        maintenance: connect((database) => database.maintenance),
        erasure: connect((database) => database.sequencer.erasure),
      },
    );
    const acknowledged = () => store.acknowledged();
    guard.watch({
      session: () => session,
      acknowledged,
      reopenLogs: () => store.reopenAll(),
      setDoubts: (partitions) => store.setDoubts(partitions),
    });
    await ownership?.start({ acknowledged, topicName: () => 'topic', onFatal: process.kill });
    const { sequencer } = (await connections.acquire()).database;
    epoch = sequencer.partitions[index]!.leaderEpoch + 1;
    sequencer.lead(TOPIC_ID, index, epoch);
    const open = async (): Promise<void> => {
      process.leadership = undefined;
      // An operator who accepts a loss raises the epoch.
      const { leaderEpoch } = this.database.sequencer.partitions[index]!;
      const leadership = new Leadership(index, leaderEpoch);
      try {
        leadership.log = await store.open(partitionId(index), TEST_CONFIG, leadership, leaderEpoch);
        process.leadership = leadership;
        this.hasServed = true;
      } catch (error) {
        if (!(error instanceof LogError)) throw error;
        if (error.code !== 'OFFLINE') clock.setTimer(RESTART_MS, () => void open());
      }
    };
    store.onRecovered(() => void open());
    await open();
  }

  /** Keeps one connection, and replaces it once the server that the brokers reach has changed. */
  #createPool(gate: ServerGate) {
    const connecting = new Mutex();
    let opening: Connection | undefined;
    let open: Connection | undefined;
    const acquire = async (): Promise<Connection> => {
      const endWaiting = gate.beginWaiting();
      await connecting.run(async () => {
        const { database } = this;
        const { instance } = database.server;
        if (open?.isDestroyed === false && (open.instance === instance || !this.isDatabaseUp)) return;
        const connection = { database, instance, isDestroyed: false };
        opening = connection;
        const destroy = (): void => void (connection.isDestroyed = true);
        await gate
          .pass({ isDestroyed: false, destroy, onEnded: () => {}, query: async () => [] }, instance)
          .catch((cause: unknown) => {
            throw new DatabaseError('UNAVAILABLE', 'not admitted', { cause });
          });
        open = connection;
      });
      endWaiting();
      return open!;
    };
    return { acquire, opening: () => opening! };
  }

  /** Returns tables whose calls use a connection. A call fails if its server instance has ended. */
  #bind<Selected extends Tables>(
    network: FaultyConnection,
    acquire: () => Promise<Connection>,
    select: (database: SimulatedDatabase) => Selected,
  ): Selected {
    const call = (tables: object, operation: string | symbol, args: unknown[]): Promise<unknown> =>
      (Reflect.get(tables, operation) as (...all: unknown[]) => Promise<unknown>).apply(tables, args);
    const proxy = (run: (operation: string | symbol, args: unknown[]) => Promise<unknown>): Selected =>
      new Proxy({} as Selected, {
        get:
          (_, operation) =>
          (...args: unknown[]) =>
            run(operation, args),
      });
    return proxy(async (operation, args) => {
      const connection = await acquire();
      const server = proxy(async () => {
        if (!this.isDatabaseUp || connection.instance !== this.database.server.instance)
          throw new DatabaseError('UNAVAILABLE', 'down');
        return await call(select(connection.database), operation, args);
      });
      const result = await call(network.wrap(server), operation, args);
      if (connection.isDestroyed) throw new DatabaseError('OUTCOME_UNKNOWN', 'destroyed');
      return result;
    });
  }

  #revisionStore(objects: ObjectStore): ObjectStore {
    const unreachable = (): Promise<never> =>
      Promise.reject(new ObjectStoreError('UNAVAILABLE', 'unreachable'));
    return {
      name: objects.name,
      list: (prefix, after) => (this.reachesRevisions ? objects.list(prefix, after) : unreachable()),
      get: (key) => objects.get(key),
      put: (key, body, options) => objects.put(key, body, options),
      remove: (keys) => objects.remove(keys),
      close: () => {},
    };
  }
}
