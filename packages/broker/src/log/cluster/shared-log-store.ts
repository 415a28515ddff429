// The log store of the cluster engine. It holds the partitions that this process leads and stores them in
// PostgreSQL and object storage.
//
//   partitions   leader epoch, claim, start offset and next offset of each partition
//   batches      one row per run of batches, with the bytes or their location in an object
//   objects      the state of each `log/<id>` object, which holds batches of many partitions
//   snapshots    producer state for the next leader
//
// Invariants:
// - A process has at most one open log per partition.
// - Every append ends in `durable` or `discarded`, whatever happens to the partition.
import { expiryNow, type Clock, type ObjectStore, type Random, type Timer } from '@moldau/runtime';

import type { Database } from '../../database/database.ts';
import { lockOutOlder } from '../../database/migrate.ts';
import { HEALTH_VERSION } from '../../database/schema.ts';
import { DEFAULT_CLEANER_SETTINGS, type CleanerSettings } from '../compaction/cleaner-settings.ts';
import { Compactor } from '../compaction/compactor.ts';
import type { LogLogger } from '../log-logger.ts';
import {
  LogError,
  type LogConfig,
  type LogObserver,
  type PartitionId,
  type PartitionLog,
  type SharedLogStore,
  type StorageProblem,
} from '../partition-log.ts';
import { sideBySide } from '../side-by-side.ts';
import { TailMemory } from '../tail-memory.ts';
import type { PartitionBatches } from './bound-checksum.ts';
import { Followers } from './followers.ts';
import { GroupCommit } from './group-commit.ts';
import { Merger } from './merger.ts';
import { ObjectIds, newObjectId, writeObject } from './object-ids.ts';
import { OpenRequests } from './open-requests.ts';
import { Outage } from './outage.ts';
import type { LogEnd } from './ownership/ownership-tables.ts';
import { PostgresSequencer } from './postgres-sequencer.ts';
import { PostgresUpkeep } from './postgres-upkeep.ts';
import { ReadCache } from './read-cache.ts';
import { replay } from './replay.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import { DEFAULT_SHARED_LOG_SETTINGS, type SharedLogSettings } from './settings.ts';
import { SharedPartitionLog, type SharedLogContext } from './shared-partition-log.ts';
import { Snapshots } from './snapshots.ts';
import { StorageHealth } from './storage-health.ts';
import { StoredBatches } from './stored-batches.ts';
import { Sweeper, type DeletionPolicy } from './sweeper.ts';
import { TurnSequencer } from './turn-sequencer.ts';
import { Uploads } from './uploads.ts';
import type { Upkeep } from './upkeep.ts';

const RETENTION_AT_ONCE = 4;

export interface SharedLogOptions {
  readonly objects: ObjectStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings?: Partial<SharedLogSettings>;
  /** Returns the log cleaner config. Called on each use, so changes take effect immediately. */
  readonly cleaner?: () => Partial<CleanerSettings>;
  readonly logger?: LogLogger;
  /** Without it, no object is ever deleted. */
  readonly deletion?: DeletionPolicy | undefined;
  /** Turns off merging, compaction, retention and garbage collection. Default false. */
  readonly readOnly?: boolean;
  /** Called once if PostgreSQL has lost data that it had confirmed. The process must stop. */
  readonly onFatal: (reason: LogError) => void;
}

/**
 * The schema must already exist. The caller closes the database and the object store after closing the log
 * store.
 */
export async function openSharedLogStore(
  options: SharedLogOptions & { readonly database: Database },
): Promise<ClusterLogStore> {
  const { database } = options;
  const sequencer = new PostgresSequencer(database);
  return new ClusterLogStore(options, {
    sequencer,
    upkeep: new PostgresUpkeep(database),
    database,
    mayBind: () => lockOutOlder(database, HEALTH_VERSION),
    close: () => sequencer.close(),
  });
}

/** The database interfaces that the store uses. */
export interface SharedLogTables {
  readonly sequencer: SequencerTables;
  readonly upkeep: Upkeep;
  /** For health checks. Simulations have none. */
  readonly database?: Database;
  /** See `ObjectIdAllocatorDeps.mayBind`. */
  readonly mayBind?: (() => Promise<boolean>) | undefined;
  close?(): void;
}

export class ClusterLogStore implements SharedLogStore {
  readonly #clock: Clock;
  readonly #settings: SharedLogSettings;
  readonly #logger: LogLogger | undefined;
  readonly #tables: SharedLogTables;
  readonly #memory: TailMemory<SharedPartitionLog>;
  readonly #uploads: Uploads;
  readonly #commit: GroupCommit;
  readonly #snapshots: Snapshots;
  readonly #requests: OpenRequests;
  readonly #stored: StoredBatches;
  readonly #context: SharedLogContext;
  readonly #merger: Merger;
  readonly #compactor: Compactor;
  readonly #sweeper: Sweeper;
  readonly #health: StorageHealth | undefined;
  readonly #open = new Map<string, SharedPartitionLog>();
  readonly followed: Followers;
  readonly readOnly: boolean;
  #retention: Timer | undefined;
  #failure: LogError | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: SharedLogOptions, tables: SharedLogTables) {
    const { clock, random, objects, logger, deletion, readOnly = false } = options;
    const { upkeep } = tables;
    const settings = { ...DEFAULT_SHARED_LOG_SETTINGS, ...options.settings };
    const upload = async (body: readonly PartitionBatches[]): Promise<string> => {
      const id = await ids.take();
      // With a snapshot, the next leader need not read this object. Failover then works during an object
      // storage outage.
      await this.#snapshots.saveAfter(() => writeObject(objects, ids, id, body));
      return id.id;
    };
    const sequencer = new TurnSequencer(tables.sequencer, newObjectId(random), { settings, upload });
    const { settler } = sequencer;
    this.#clock = clock;
    this.#settings = settings;
    this.#tables = tables;
    this.#memory = new TailMemory(settings);
    const database = new Outage('postgres', { clock, logger, settings });
    const store = new Outage('object_store', { clock, logger, settings });
    const ids = new ObjectIds({ sequencer, clock, random, settings, mayBind: tables.mayBind });
    const outages = { database, store };
    this.#health =
      tables.database &&
      new StorageHealth({ database: tables.database, objects, clock, random, readOnly, outages });
    const finished = (): void => this.#commit.schedule();
    this.#uploads = new Uploads({ objects, ids, database, store, finished });
    const onFatal = (reason: LogError): void => {
      this.#fail(reason);
      options.onFatal(reason);
    };
    this.#commit = new GroupCommit({ clock, sequencer, uploads: this.#uploads, database, settings, onFatal });
    this.#snapshots = new Snapshots({ clock, sequencer, settings });
    this.#requests = new OpenRequests({ clock, sequencer, database });
    this.#stored = new StoredBatches({ sequencer, objects, settings, logger, outage: store });
    const cleaner = (): CleanerSettings => ({ ...DEFAULT_CLEANER_SETTINGS, ...options.cleaner?.() });
    this.#context = {
      clock,
      sequencer,
      upkeep,
      database,
      objects,
      ids,
      stored: this.#stored,
      settings,
      logger,
      cleaner,
      memory: this.#memory,
      commit: this.#commit,
      snapshots: this.#snapshots,
      cache: new ReadCache(this.#stored, settings),
      refusal: () => this.#refusal(),
    };
    this.followed = new Followers(this.#context);
    this.#logger = logger;
    const members = (): Iterable<SharedPartitionLog> => this.#open.values();
    this.#merger = new Merger({ clock, settler, upkeep, objects, ids, logger, settings, members });
    this.#compactor = new Compactor({ clock, logger, cleaner, logs: members });
    this.#sweeper = new Sweeper({ clock, random, settler, upkeep, objects, deletion, logger, settings });
    this.readOnly = readOnly;
    if (readOnly) void this.#stopMaintenance();
    else this.#retentionLater();
  }

  /** The committed end offsets of the partitions that are open here. */
  acknowledged(): LogEnd[] {
    return Array.from(this.#open.values(), ({ id, leaderEpoch, durableEndOffset }) => ({
      ...id,
      leaderEpoch,
      endOffset: durableEndOffset,
    }));
  }

  get pressure(): boolean {
    return this.#memory.pressure;
  }

  onPressure(listener: (pressure: boolean) => void): () => void {
    return this.#memory.onPressure(listener);
  }

  /** The number of group commits since startup. */
  get commits(): number {
    return this.#commit.count;
  }

  async open(
    id: PartitionId,
    config: LogConfig,
    observer: LogObserver,
    leaderEpoch: number,
  ): Promise<PartitionLog> {
    this.#refuseWhenClosed();
    const { topicId, partition } = id;
    const opened = await this.#requests.ask({ topicId, partition, leaderEpoch });
    this.#refuseWhenClosed();
    if (opened === undefined)
      throw new LogError(
        'FENCED',
        `This broker is no longer the leader of ${id.topic}-${partition} in epoch ${leaderEpoch}.`,
      );
    const log = new SharedPartitionLog(this.#context, id, leaderEpoch, opened, config, observer);
    const replayed = await replay(this.#stored, log, opened, observer).catch((cause: unknown) => {
      if (!(cause instanceof LogError)) throw cause;
      throw new LogError(
        cause.code,
        `Cannot become leader of ${id.topic}-${partition} (log ${opened.number} in PostgreSQL). ${cause.message}`,
        { cause },
      );
    });
    this.#refuseWhenClosed();
    if (replayed > 0) this.#snapshots.appended(log, replayed);
    const key = keyOf(id);
    this.#open.get(key)?.release();
    this.#open.set(key, log);
    return log;
  }

  async release(id: PartitionId): Promise<void> {
    const key = keyOf(id);
    this.#open.get(key)?.release();
    this.#open.delete(key);
  }

  /**
   * The metadata has already marked the partition as deleted. The garbage collector removes its rows and
   * objects.
   */
  remove(id: PartitionId): Promise<void> {
    return this.release(id);
  }

  /** Returns nothing, because the metadata tracks deleted partitions in this engine. */
  async stored(): Promise<readonly PartitionId[]> {
    return [];
  }

  /** Object storage does not report a capacity. */
  async space(): Promise<{ readonly free: number; readonly total: number }> {
    return { free: -1, total: -1 };
  }

  async checkHealth(): Promise<readonly StorageProblem[]> {
    return this.#health?.check() ?? [];
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const end = this.#clock.monotonic() + this.#settings.closeBudgetMs;
    const budget = this.#clock.setTimer(this.#settings.closeBudgetMs, () => this.#commit.stop());
    while (!this.#commit.idle && this.#failure === undefined && this.#clock.monotonic() < end)
      await this.#commit.next();
    budget.cancel();
    this.#retention?.cancel();
    this.#requests.stop();
    this.#uploads.stop();
    this.#commit.stop();
    this.#snapshots.stop();
    const upkeep = this.#stopMaintenance();
    // If this fails, the next leader replays more of the log.
    if (this.#failure === undefined) await this.#snapshots.saveAll().catch(() => {});
    for (const log of this.#open.values()) log.end(new LogError('CLOSED', 'The log store is closed.'));
    await upkeep;
    this.#tables.close?.();
  }

  async #stopMaintenance(): Promise<void> {
    await Promise.all([this.#merger.stop(), this.#compactor.stop(), this.#sweeper.stop()]);
  }

  #retentionLater(): void {
    this.#retention = this.#clock.setTimer(this.#settings.retentionCheckIntervalMs, () => {
      void this.#applyRetention().finally(() => {
        if (this.#closing === undefined && this.#failure === undefined) this.#retentionLater();
      });
    });
  }

  async #applyRetention(): Promise<void> {
    const logs = [...this.#open.values()];
    await sideBySide(logs, RETENTION_AT_ONCE, async (log) => {
      await log.applyRetention(expiryNow(this.#clock)).catch((error: unknown) => {
        if (log.gone) return;
        const { topic, partition } = log.id;
        this.#logger?.warn({ event: 'storage.retention_failed', topic, partition, err: error }, 'log retention failed');
      });
    });
  }

  #fail(reason: LogError): void {
    this.#failure = reason;
    void this.#stopMaintenance();
    this.#uploads.stop();
    this.#snapshots.stop();
    for (const log of this.#open.values()) log.end(reason);
  }

  #refusal(): LogError | undefined {
    if (this.#failure !== undefined) return this.#failure;
    if (this.#closing !== undefined) return new LogError('CLOSED', 'The log store is closed.');
    return this.#memory.exhausted
      ? new LogError(
          'UNAVAILABLE',
          `${this.#memory.unwrittenBytes} bytes are waiting for PostgreSQL or object storage, which is ` + 'unavailable or too slow',
        )
      : undefined;
  }

  #refuseWhenClosed(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closing !== undefined) throw new LogError('CLOSED', 'The log store is closed.');
  }
}

function keyOf({ topicId, partition }: PartitionId): string {
  return `${partition} ${topicId}`;
}
