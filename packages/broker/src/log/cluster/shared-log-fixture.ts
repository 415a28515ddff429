// A simulated cluster for tests. Each process has its own log store on a shared sequencer and object store.
import type { Clock } from '@moldau/runtime';
import {
  SimulatedObjectStore,
  type SimulatedProcessObjectStore,
} from '@moldau/runtime/simulated/simulated-object-store.ts';
import { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';

import { TEST_CONFIG, TOPIC_ID, Witness } from '../log-fixture.ts';
import type { CleanerSettings } from '../compaction/cleaner-settings.ts';
import type { LogConfig, LogError, PartitionId, PartitionLog } from '../partition-log.ts';
import type { SharedLogSettings } from './settings.ts';
import { ClusterLogStore } from './shared-log-store.ts';
import { SimulatedSequencer, type LeftOut } from './simulated-sequencer.ts';
import { SimulatedUpkeep } from './simulated-upkeep.ts';
import { UNGUARDED_DELETION } from './sweeper.ts';
import { TurnSequencer } from './turn-sequencer.ts';
import { Unreliable, databaseFaults } from './unreliable.ts';

export function partitionId(partition: number): PartitionId {
  return { topic: 'topic', topicId: TOPIC_ID, partition };
}

export class ClusterWorld {
  readonly scheduler: SimulatedScheduler;
  readonly sequencer: SimulatedSequencer;
  readonly upkeep: SimulatedUpkeep;
  readonly faults = databaseFaults();
  cleaner: Partial<CleanerSettings> = {};
  /** See `ObjectIdAllocatorDeps.mayBind`. Applies to processes that start later. */
  mayBind: (() => Promise<boolean>) | undefined;
  readonly objects: SimulatedObjectStore;
  readonly #settings: Partial<SharedLogSettings>;

  constructor(settings: Partial<SharedLogSettings> = {}, seed = 1, leftOut: LeftOut = {}) {
    this.#settings = settings;
    this.scheduler = SimulatedScheduler.fromSeed(seed);
    this.sequencer = new SimulatedSequencer(leftOut, () => this.scheduler.clock.monotonic());
    this.upkeep = new SimulatedUpkeep(this.sequencer);
    this.objects = new SimulatedObjectStore({ scheduler: this.scheduler });
  }

  start(settings: Partial<SharedLogSettings> = {}, clock: Clock = this.scheduler.clock): ClusterProcess {
    return new ClusterProcess(this, { ...this.#settings, ...settings }, clock);
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.scheduler.run(work);
  }

  settle(ms = 20): Promise<void> {
    return this.scheduler.runFor(ms);
  }

  /** Materializes the whole journal now instead of waiting for the background task. */
  emptyJournal(): Promise<void> {
    return new TurnSequencer(this.sequencer, 'test-writer').settler.all();
  }
}

export class ClusterProcess {
  readonly store: ClusterLogStore;
  readonly fatal: LogError[] = [];
  /** Messages at warn and error level. */
  readonly warnings: string[] = [];
  readonly infos: string[] = [];
  readonly witnesses: Witness[] = [];
  readonly #world: ClusterWorld;
  /** This process's fault-injecting connection to the database. */
  readonly database: Unreliable;
  readonly #objects: SimulatedProcessObjectStore;

  constructor(world: ClusterWorld, settings: Partial<SharedLogSettings>, clock: Clock) {
    const { scheduler, faults } = world;
    this.#world = world;
    this.database = new Unreliable({ faults, scheduler, random: scheduler.random.fork() });
    this.#objects = world.objects.forProcess();
    const record = (_details: unknown, message: string): void => void this.warnings.push(message);
    this.store = new ClusterLogStore(
      {
        objects: this.#objects,
        clock,
        random: scheduler.random.fork(),
        settings,
        deletion: UNGUARDED_DELETION,
        cleaner: () => world.cleaner,
        logger: { info: (_details, message) => this.infos.push(message), warn: record, error: record },
        onFatal: (reason) => this.fatal.push(reason),
      },
      {
        sequencer: this.database.reach(world.sequencer),
        upkeep: this.database.reach(world.upkeep),
        mayBind: world.mayBind,
      },
    );
  }

  /** Makes this process the leader and opens the partition. */
  lead(partition: number, leaderEpoch = 0, config: LogConfig = TEST_CONFIG): Promise<PartitionLog> {
    this.#world.sequencer.lead(TOPIC_ID, partition, leaderEpoch);
    return this.open(partition, leaderEpoch, config);
  }

  open(partition: number, leaderEpoch: number, config: LogConfig = TEST_CONFIG): Promise<PartitionLog> {
    const witness = new Witness();
    this.witnesses[partition] = witness;
    return this.#world.run(this.store.open(partitionId(partition), config, witness, leaderEpoch));
  }
}
