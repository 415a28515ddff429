// The brokers of one simulated database, for copy-simulation.ts. Each runs the real log store and the real
// ownership protocol, leads one partition, and is restarted with an empty data directory whenever it exits.
import { ObjectStoreError, type ObjectStore } from '@moldau/runtime';
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { SimulatedObjectStore } from '@moldau/runtime/simulated/simulated-object-store.ts';
import type { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';
import { DatabaseError } from '../../../database/database.ts';
import { TEST_CONFIG, TOPIC_ID } from '../../log-fixture.ts';
import type { ClusterLogConfig } from '../settings.ts';
import { partitionId } from '../shared-log-fixture.ts';
import { ClusterLogStore } from '../shared-log-store.ts';
import { Leadership } from '../simulation.ts';
import { FaultyConnection, type DatabaseFaults } from '../unreliable.ts';
import { BucketOwnership, newToken, type DisabledGuards } from './bucket-ownership.ts';
import { Generations } from './generations.ts';
import type { SimulatedDatabase } from './simulated-database.ts';

export const BROKERS = 2;
export const INTERVAL_MS = 2000;
export const STORE_ID = 'simulated';
const RESTART_MS = 1000;

export interface SimulatedGuards extends DisabledGuards {
  /** Brokers do not use the generations in the bucket at all. */
  readonly generations?: boolean;
  /** Objects are deleted without a grace period. */
  readonly grace?: boolean;
}

export interface SimulatedEnvironment {
  readonly scheduler: SimulatedScheduler;
  readonly random: SeededRandom;
  readonly objects: SimulatedObjectStore;
  readonly faults: DatabaseFaults;
  readonly config: Partial<ClusterLogConfig>;
  readonly disabled: SimulatedGuards;
}

interface SimulatedProcess {
  /** Set while the broker serves its partition. */
  leadership?: Leadership;
  readonly kill: () => void;
}

export class SimulatedBrokers {
  /** The server that the brokers reach. A failover replaces it. */
  database: SimulatedDatabase;
  isDatabaseUp = true;
  /** False makes requests for generations fail, while record objects can still be written and deleted. */
  reachesGenerations = true;
  /** Whether any broker has ever become ready. */
  hasServed = false;
  readonly #environment: SimulatedEnvironment;
  readonly #graceMs: number;
  readonly #processes: (SimulatedProcess | undefined)[] = [];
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
    const { scheduler, config, disabled } = this.#environment;
    const { clock } = scheduler;
    const ownership = new BucketOwnership({
      tables: network.wrap(this.#connection((database) => database)),
      generations: new Generations(this.#generationStore(objects), STORE_ID),
      databaseName: 'simulated',
      intervalMs: INTERVAL_MS,
      clock,
      random,
      disabled,
    });
    if (!disabled.generations) await ownership.admit();
    const session = `${index}/${newToken(random)}`;
    const { sessionRows } = this.database;
    for (const id of sessionRows.keys()) if (id.startsWith(`${index}/`)) sessionRows.delete(id);
    sessionRows.set(session, undefined);
    const store = new ClusterLogStore(
      {
        objects,
        clock,
        random,
        config,
        deletion: {
          graceMs: () => this.#graceMs,
          authorize: async (ids) => (disabled.generations ? ids : ownership.authorizeDeletion(ids)),
        },
        onFatal: () =>
          void (disabled.acknowledged ? Promise.resolve() : ownership.reportLoss()).then(process.kill),
      },
      {
        sequencer: network.wrap(this.#connection(({ sequencer }) => sequencer)),
        maintenance: network.wrap(this.#connection(({ maintenance }) => maintenance)),
      },
    );
    const broker = {
      session: () => session,
      acknowledged: () => store.acknowledged(),
      topicName: () => 'topic',
      onFatal: process.kill,
    };
    if (!disabled.generations) await ownership.start(broker);
    this.hasServed = true;
    const { sequencer } = this.database;
    const epoch = sequencer.partitions[index]!.leaderEpoch + 1;
    sequencer.lead(TOPIC_ID, index, epoch);
    const leadership = new Leadership(index, epoch);
    leadership.log = await store.open(partitionId(index), TEST_CONFIG, leadership, epoch);
    process.leadership = leadership;
  }

  /** Sends each statement to the server that is current at that moment. */
  #connection<Tables extends object>(selectTables: (database: SimulatedDatabase) => Tables): Tables {
    return new Proxy({} as Tables, {
      get: (_, operation) => {
        if (!this.isDatabaseUp) return () => Promise.reject(new DatabaseError('UNAVAILABLE', 'down'));
        const tables = selectTables(this.database);
        return (Reflect.get(tables, operation) as () => unknown).bind(tables);
      },
    });
  }

  #generationStore(objects: ObjectStore): ObjectStore {
    const unreachable = (): Promise<never> =>
      Promise.reject(new ObjectStoreError('UNAVAILABLE', 'unreachable'));
    return {
      name: objects.name,
      list: (prefix, after) => (this.reachesGenerations ? objects.list(prefix, after) : unreachable()),
      get: (key) => objects.get(key),
      put: (key, body, options) => objects.put(key, body, options),
      remove: (keys) => objects.remove(keys),
      close: () => {},
    };
  }
}
