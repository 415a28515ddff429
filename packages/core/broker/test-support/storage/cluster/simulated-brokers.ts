// The brokers of one simulated database, for copy-simulation.ts. Each runs the real log store and the real
// ownership protocol, leads one partition, and is restarted with an empty data directory whenever it exits.
import { type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import type { SeededRandom, SimulatedObjectStore, SimulatedScheduler } from '@moldau/runtime/simulated';
import { ClusterLogStore } from '../../../src/storage/cluster/cluster-log-store.ts';
import type { ClusterLogConfig } from '../../../src/storage/cluster/config.ts';
import {
  BucketOwnership,
  type DisabledGuards,
  newToken,
} from '../../../src/storage/cluster/ownership/bucket-ownership.ts';
import { Generations } from '../../../src/storage/cluster/ownership/generations.ts';
import {
  type BlockReason,
  highestEnds,
  type LogEnd,
  type OwnershipState,
  type OwnershipTables,
  type PreparedAdvance,
  type ServerIdentity,
} from '../../../src/storage/cluster/ownership/ownership-tables.ts';
import { DatabaseError } from '../../../src/storage/postgres/database.ts';
import { TEST_CONFIG, TOPIC_ID } from '../log-fixture.ts';
import { partitionId } from './cluster-fixture.ts';
import { type DatabaseFaults, FaultyConnection } from './faulty-connection.ts';
import { SimulatedMaintenance, SimulatedSequencer } from './simulated-sequencer.ts';
import { Leadership } from './simulation.ts';

/** Identities only have to differ, so the counter does not affect determinism. */
let identities = 0;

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
        erasure: network.wrap(this.#connection(({ sequencer }) => sequencer.erasure)),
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

/** `dump` is a logical copy. `snapshot` and `promotion` are physical; the latter starts a new timeline. */
export type CopyKind = 'dump' | 'snapshot' | 'promotion';

/**
 * A simulated PostgreSQL server that can be copied, restarted and promoted: the log's tables, the sessions,
 * and the ownership tables by the rules of postgres-ownership.ts.
 */
export class SimulatedDatabase implements OwnershipTables {
  readonly sequencer: SimulatedSequencer;
  readonly maintenance: SimulatedMaintenance;
  /** By session id: the server instance that the session has vouched for. */
  readonly sessionRows = new Map<string, string | undefined>();
  server: ServerIdentity = { database: 'first', instance: 'first', timeline: 1, synchronous: false };
  row: Omit<OwnershipState, 'server'> = {
    generation: 0,
    token: '',
    nextToken: null,
    takeover: 0,
    blocked: null,
  };
  #acknowledged: readonly LogEnd[] = [];

  constructor(sequencer = new SimulatedSequencer()) {
    this.sequencer = sequencer;
    this.maintenance = new SimulatedMaintenance(sequencer);
  }

  copy(kind: CopyKind): SimulatedDatabase {
    const copy = new SimulatedDatabase(this.sequencer.copy());
    copy.row = this.row;
    copy.server = this.server;
    copy.#acknowledged = this.#acknowledged;
    for (const [id, instance] of this.sessionRows) copy.sessionRows.set(id, instance);
    copy.restart(kind);
    return copy;
  }

  /** The same data on another server instance. `promotion` is a failover that loses nothing. */
  restart(kind: CopyKind = 'snapshot'): void {
    const instance = `server-${++identities}`;
    const { database, timeline, synchronous } = this.server;
    this.server = {
      database: kind === 'dump' ? instance : database,
      instance,
      timeline: kind === 'promotion' ? timeline + 1 : timeline,
      synchronous,
    };
  }

  /** The ids of all objects that rows or journal entries reference. */
  referencedObjects(): Set<string> {
    const { partitions, entries } = this.sequencer;
    const rows = partitions.filter(({ deleted }) => !deleted).flatMap((partition) => partition.rows);
    return new Set([
      ...rows.flatMap(({ object }) => object ?? []),
      ...entries.flatMap(({ objects }) => objects),
    ]);
  }

  async read(): Promise<OwnershipState> {
    return { ...this.row, server: this.server };
  }

  async prepare(
    seen: OwnershipState,
    token: string,
    candidates: readonly string[],
  ): Promise<PreparedAdvance | undefined> {
    const { generation, blocked, nextToken } = this.row;
    if (generation !== seen.generation || !this.#isInstance(seen) || blocked !== null) return undefined;
    this.row = { ...this.row, nextToken: nextToken ?? token };
    const isMarked = (id: string): boolean =>
      ['doomed', 'removed'].includes(this.sequencer.objects.get(id)?.state ?? '');
    return {
      token: nextToken ?? token,
      deletable: candidates.filter(isMarked),
      idle: this.sessionRows.size === 0,
      preparedAtMs: this.sequencer.now(),
    };
  }

  async confirmGeneration(generation: number, token: string, unownedSinceMs = Infinity): Promise<void> {
    if (this.row.generation !== generation - 1 || this.row.nextToken !== token) return;
    this.row = { ...this.row, generation, token, nextToken: null };
    for (const object of this.sequencer.objects.values())
      if (object.state === 'doomed' && object.sinceMs >= unownedSinceMs)
        object.sinceMs = this.sequencer.now();
  }

  async block(seen: OwnershipState, reason: BlockReason, acknowledged: readonly LogEnd[]): Promise<void> {
    if (this.row.takeover !== seen.takeover || !this.#isInstance(seen)) return;
    this.row = { ...this.row, blocked: this.row.blocked ?? reason };
    this.#acknowledged = [...highestEnds(this.#acknowledged, acknowledged).values()];
  }

  async acknowledgedEnds(): Promise<readonly LogEnd[]> {
    return this.#acknowledged;
  }

  async logEnds(exact: boolean): Promise<readonly LogEnd[]> {
    const journal = exact ? this.sequencer.entries.flatMap(({ rows }) => rows) : [];
    return this.sequencer.partitions.flatMap(({ logId, deleted, leaderEpoch, nextOffset }) => {
      const endOffset = journal.findLast((row) => row.logId === logId)?.nextOffset ?? nextOffset;
      return deleted ? [] : [{ topicId: TOPIC_ID, partition: logId, leaderEpoch, endOffset }];
    });
  }

  async vouch(seen: OwnershipState, session: string): Promise<void> {
    if (this.sessionRows.has(session)) this.sessionRows.set(session, seen.server.instance);
  }

  async sessions(): Promise<ReadonlyMap<string, boolean>> {
    return new Map([...this.sessionRows].map(([id, instance]) => [id, instance === this.server.instance]));
  }

  async finishTakeover(generation: number, token: string): Promise<void> {
    this.row = { generation, token, nextToken: null, takeover: generation, blocked: null };
    this.#acknowledged = [];
    for (const object of this.sequencer.objects.values())
      if (object.state === 'doomed') object.sinceMs = this.sequencer.now();
  }

  #isInstance({ server }: OwnershipState): boolean {
    return server.instance === this.server.instance;
  }
}
