// The log store of the local engine. All partitions of the process share one write-ahead log (WAL).
//
//   <directory>/
//     checkpoint                  the durable state of all segments
//     wal/00000001.wal ...        everything written since the checkpoint
//     <topic>-<partition>/ ...    segments
//     reserve                     space set aside for crash recovery
//     quarantine/                 copies of corrupt files
//
// Invariants:
// - Only one store uses a directory. The caller holds the directory's lock.
// - Nothing is written before the first append.
// - After a failed write or fsync, the store rejects all appends.
import { expiryNow, type Clock, type Disk, type Timer } from '@moldau/runtime';
import { makeDurableDirectory } from '@moldau/runtime/small-files.ts';

import {
  LogError,
  type LogConfig,
  type LogObserver,
  type LogStore,
  type PartitionId,
  type PartitionLog,
} from '../partition-log.ts';
import type { CarriedOver } from './carried-over.ts';
import type { PartitionCheckpoint } from './checkpoint-file.ts';
import { Checkpointer, type CheckpointMember } from './checkpointer.ts';
import { DEFAULT_CLEANER_SETTINGS, type CleanerSettings } from '../compaction/cleaner-settings.ts';
import { Compactor } from '../compaction/compactor.ts';
import { DiskState } from './disk-state.ts';
import { GroupCommit } from './wal/group-commit.ts';
import { LocalPartitionLog } from './partition/local-partition-log.ts';
import type { LogLogger } from '../log-logger.ts';
import type { LogContext } from './log-context.ts';
import { OpenFiles } from './segment/open-files.ts';
import { partitionFolderName, removedFolderName } from './partition/partition-files.ts';
import {
  NO_CONFIG,
  emptyCheckpoint,
  partitionKey,
  recoverStore,
  type RecoveredStore,
} from './store-recovery.ts';
import { ReadCache } from './segment/read-cache.ts';
import { replayInto } from './partition/replay.ts';
import { DEFAULT_LOCAL_LOG_SETTINGS, type LocalLogSettings } from './settings.ts';
import { takeFolderAway } from './partition/remove-partition.ts';
import { SpaceReserve } from './space-reserve.ts';
import { TailMemory } from '../tail-memory.ts';
import { TopicNames } from './topic-names.ts';
import { WalFiles } from './wal/wal-files.ts';

/** The delay between startup and the background check of partition files. */
const LOOK_OVER_AFTER_MS = 1000;

export interface LocalLogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The store's directory. Created if missing. */
  readonly folder: string;
  readonly settings?: Partial<LocalLogSettings>;
  /** Returns the log cleaner config. Called on each use, so changes take effect immediately. */
  readonly cleaner?: () => Partial<CleanerSettings>;
  readonly logger?: LogLogger;
  /** Called once if a write or fsync fails. The broker must stop and recover by restarting. */
  readonly onFatal: (reason: LogError) => void;
}

/**
 * Opens the store and recovers the WAL.
 * @throws LogError `CORRUPT` or `IO`
 */
export async function openLocalLogStore(options: LocalLogOptions): Promise<LocalLogStore> {
  const settings = { ...DEFAULT_LOCAL_LOG_SETTINGS, ...options.settings };
  const reserve = new SpaceReserve(options.disk, options.clock, options.folder, settings);
  const recover = async () => {
    // Create the directory now, because DescribeLogDirs may query its disk before the first append.
    await makeDurableDirectory(options.disk, options.folder);
    await reserve.release();
    const recovered = await recoverStore({ ...options, settings });
    const isNew = recovered.nextSequence === 1;
    return { recovered, isFull: !isNew && (await reserve.isMissed()) };
  };
  const { recovered, isFull } = await recover().catch((error: unknown) => {
    throw error instanceof LogError
      ? error
      : new LogError('IO', `Cannot recover the log in ${options.folder}: ${(error as Error).message}`, {
          cause: error,
        });
  });
  return new LocalLogStore(options, settings, recovered, reserve, isFull);
}

export class LocalLogStore implements LogStore {
  readonly #options: LocalLogOptions;
  readonly #settings: LocalLogSettings;
  readonly #memory: TailMemory<CheckpointMember>;
  readonly #files: OpenFiles;
  readonly #wal: WalFiles;
  readonly #commit: GroupCommit;
  readonly #disk: DiskState;
  readonly #reserve: SpaceReserve;
  readonly #checkpointer: Checkpointer;
  readonly #context: LogContext;
  /** The latest checkpoint entry of each partition that is not open. */
  readonly #stored: Map<string, PartitionCheckpoint>;
  readonly #open = new Map<string, LocalPartitionLog>();
  readonly #carried: CarriedOver | undefined;
  readonly #names: TopicNames;
  #nextWalNumber = 1;
  #retention: Timer | undefined;
  #lookOver: Timer | undefined;
  readonly #compactor: Compactor;
  #closing: Promise<void> | undefined;

  constructor(
    options: LocalLogOptions,
    settings: LocalLogSettings,
    recovered: RecoveredStore,
    reserve: SpaceReserve,
    isFull: boolean,
  ) {
    const { disk, clock, folder } = options;
    this.#options = options;
    this.#settings = settings;
    this.#stored = recovered.partitions;
    this.#carried = recovered.carried;
    this.#names = new TopicNames(this.#stored.values().map(({ id }) => id));
    this.#reserve = reserve;
    this.#memory = new TailMemory(settings);
    this.#files = new OpenFiles(disk, settings.maxOpenFiles);
    this.#wal = new WalFiles(disk, folder, settings, {
      nextEpoch: recovered.nextEpoch,
      nextFileNumber: recovered.nextFileNumber,
      free: recovered.files,
      sealed: recovered.sealed,
    });
    this.#commit = new GroupCommit(clock, this.#wal, settings, {
      nextSequence: recovered.nextSequence,
      durableSequence: recovered.nextSequence - 1,
    });
    this.#disk = new DiskState(disk, clock, folder, settings);
    const writeFailed = (error: unknown): LogError => this.#disk.writeFailed(error);
    this.#checkpointer = new Checkpointer({
      disk,
      folder,
      settings,
      memory: this.#memory,
      commit: this.#commit,
      wal: this.#wal,
      partitions: () => this.#checkpoints(),
      writeFailed,
      failure: () => (this.#disk.failed ? this.#disk.refusal : undefined),
      refusal: () => this.#disk.refusal,
    });
    this.#context = {
      disk,
      clock,
      folder,
      settings,
      files: this.#files,
      memory: this.#memory,
      cache: new ReadCache(settings),
      commit: this.#commit,
      logger: options.logger,
      cleaner: () => ({ ...DEFAULT_CLEANER_SETTINGS, ...options.cleaner?.() }),
      refusal: () => this.#refusal(),
      dirty: (log) => this.#checkpointer.dirty(log),
      checkpointed: (log) => this.#checkpointer.checkpointed(log),
      writeFailed,
    };
    this.#wire();
    if (this.#carried !== undefined) this.#checkpointer.dirty(this.#carried);
    if (isFull) this.#disk.beginFull();
    this.#retentionLater();
    this.#lookOverSoon();
    this.#compactor = new Compactor({
      clock,
      logger: options.logger,
      logs: () => [...this.#open.values()],
      cleaner: () => this.#context.cleaner(),
    });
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

  /**
   * Memory use in bytes, for metrics. `unwritten` is the part of `tails` that has not been flushed to
   * segments.
   */
  get memoryUse(): { readonly tails: number; readonly unwritten: number; readonly readCache: number } {
    return {
      tails: this.#memory.heldBytes,
      unwritten: this.#memory.unwrittenBytes,
      readCache: this.#context.cache.bytes,
    };
  }

  async open(id: PartitionId, config: LogConfig, observer: LogObserver): Promise<PartitionLog> {
    this.#refuseWhenClosed();
    const key = partitionKey(id);
    if (this.#open.has(key)) throw new LogError('FAILED', `The log ${partitionFolderName(id)} is already open.`);
    await this.#names.take(id, () => this.#removeNamesakes(id));
    const checkpoint = this.#stored.get(key) ?? emptyCheckpoint(id);
    const log = new LocalPartitionLog(this.#context, this.#nextWalNumber++, checkpoint, config);
    if (log.damage !== undefined) {
      this.#options.logger?.error?.({ event: 'storage.partition_offline', partition: log.state.folder, err: log.damage }, 'partition is offline');
    } else {
      try {
        await replayInto(log.state, observer);
        this.#carried?.give(key, log, observer);
      } catch (error) {
        // Take only this partition offline.
        log.state.takeOut(error as Error);
      }
    }
    log.state.observer = observer;
    this.#stored.delete(key);
    this.#open.set(key, log);
    return log;
  }

  async remove(id: PartitionId): Promise<void> {
    this.#refuseWhenClosed();
    const key = partitionKey(id);
    const log =
      this.#open.get(key) ??
      new LocalPartitionLog(
        this.#context,
        this.#nextWalNumber++,
        this.#stored.get(key) ?? emptyCheckpoint(id),
        NO_CONFIG,
      );
    try {
      log.close();
      // An in-flight commit may reference the log's batches, so wait for it. Later commits will not include
      // the log.
      while (log.tail.taken > log.tail.durable && !this.#disk.failed) await this.#commit.next();
      // The remaining batches will never be committed, so fail their waiters now.
      log.discard(new LogError('CLOSED', `The log ${log.state.folder} was removed.`));
      await log.detach();
      log.release();
      await takeFolderAway(this.#options.disk, this.#options.folder, id);
    } catch (error) {
      throw this.#disk.writeFailed(error);
    } finally {
      this.#open.delete(key);
      this.#stored.delete(key);
      this.#carried?.forget(key);
      this.#names.give(id);
    }
    this.#checkpointer.forget(log, key);
    // The WAL may still have frames of this partition. Until a checkpoint records the removal, an empty
    // marker directory makes recovery ignore them. If deleting the marker fails, the next startup deletes it.
    this.#checkpointer
      .covered()
      .then(() => this.#options.disk.removeTree(`${this.#options.folder}/${removedFolderName(id)}`))
      .catch(() => {});
  }

  async stored(): Promise<readonly PartitionId[]> {
    const ids = [...this.#stored.values()].map((checkpoint) => checkpoint.id);
    for (const log of this.#open.values()) if (log.endOffset > 0) ids.push(log.id);
    return ids;
  }

  space(): Promise<{ readonly free: number; readonly total: number }> {
    return this.#options.disk.space(this.#options.folder);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#retention?.cancel();
    this.#lookOver?.cancel();
    this.#disk.close();
    while (!this.#commit.idle && !this.#disk.failed) await this.#commit.next();
    // Confirm the last frame as durable, in case there is no time to flush it to segments.
    await this.#commit.mark();
    this.#commit.stop();
    for (const log of this.#open.values()) log.close();
    await this.#compactor.stop();
    if (this.#disk.failed || (this.#commit.untouched && !this.#checkpointer.changed)) {
      await this.#checkpointer.stop();
    } else {
      const end = this.#options.clock.monotonic() + this.#settings.closeBudgetMs;
      const inTime = (): boolean => this.#options.clock.monotonic() < end;
      await this.#checkpointer.finish(inTime);
      // Missing index entries are rebuilt from the segment later.
      for (const log of this.#open.values()) if (inTime()) await log.writeAllIndexes();
    }
    await this.#reserve.close();
    await this.#files.close();
    await this.#wal.close();
  }

  #wire(): void {
    this.#commit.onCommitted = () => {
      this.#reserve.keep();
      this.#checkpointer.committed();
    };
    this.#commit.onFailure = (error) => {
      const reason = this.#disk.writeFailed(error);
      for (const log of this.#open.values()) log.discard(reason);
      this.#commit.forgetWaiting();
    };
    this.#wal.onSealed = () => this.#checkpointer.committed();
    this.#disk.onFull = (reason) =>
      this.#options.logger?.warn({ event: 'storage.disk_full', folder: this.#options.folder, err: reason }, 'disk is full, rejecting appends');
    this.#disk.onRoom = () => {
      this.#options.logger?.warn(
        { event: 'storage.disk_space_available', folder: this.#options.folder },
        'disk space is available again, accepting appends',
      );
      this.#checkpointer.start();
      this.#checkpointer.flush();
    };
    this.#disk.onFailed = (reason) => {
      this.#commit.stop();
      for (const log of this.#open.values()) log.discard(reason);
      this.#options.onFatal(reason);
    };
  }

  #refusal(): LogError | undefined {
    if (this.#disk.refusal !== undefined) return this.#disk.refusal;
    return this.#memory.exhausted
      ? new LogError(
          'NO_SPACE',
          `${this.#memory.unwrittenBytes} bytes are waiting to be written to ${this.#options.folder}: ` + 'the disk is too slow',
        )
      : undefined;
  }

  #refuseWhenClosed(): void {
    if (this.#closing !== undefined)
      throw new LogError('CLOSED', `The log store in ${this.#options.folder} is closed.`);
    if (this.#disk.failed) throw this.#disk.refusal!;
  }

  #checkpoints(): PartitionCheckpoint[] {
    const checkpoints = [...this.#stored.values()];
    for (const log of this.#open.values()) {
      if (log.state.checkpoint.endOffset > 0 || log.state.checkpoint.active !== undefined)
        checkpoints.push(log.state.checkpoint);
    }
    return checkpoints;
  }

  async #removeNamesakes({ topic, topicId }: PartitionId): Promise<void> {
    const ids = [...this.#stored.values().map(({ id }) => id), ...this.#open.values().map(({ id }) => id)];
    for (const id of ids) if (id.topic === topic && id.topicId !== topicId) await this.remove(id);
  }

  #retentionLater(): void {
    this.#retention = this.#options.clock.setTimer(this.#settings.retentionCheckIntervalMs, () => {
      void this.#applyRetention().finally(() => {
        if (this.#closing === undefined) this.#retentionLater();
      });
    });
  }

  /**
   * Startup skips partitions that need no recovery. Check their files in the background once the broker is
   * serving.
   */
  #lookOverSoon(): void {
    this.#lookOver = this.#options.clock.setTimer(LOOK_OVER_AFTER_MS, () => void this.#lookOverAll());
  }

  async #lookOverAll(): Promise<void> {
    for (const log of this.#open.values()) {
      if (this.#closing !== undefined) return;
      await log.lookOver().catch((error: unknown) => {
        const details = { event: 'storage.partition_check_failed', partition: log.state.folder, err: error };
        this.#options.logger?.warn(details, 'partition file check failed');
      });
    }
  }

  async #applyRetention(): Promise<void> {
    const now = expiryNow(this.#options.clock);
    const work = [...this.#open.values()].map(async (log) => {
      try {
        await log.applyRetention(now);
      } catch (error) {
        this.#options.logger?.warn(
          { event: 'storage.retention_failed', partition: log.state.folder, err: error }, 'log retention failed',
        );
      }
    });
    await Promise.all(work);
  }
}
