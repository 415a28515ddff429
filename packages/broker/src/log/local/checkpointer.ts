// The background work after commits: flushing and checkpointing.
//
// - A flush writes tails to segments to free memory. It starts with the partition that has waited longest.
// - A checkpoint frees full WAL files. It syncs every partition that still depends on them, then replaces the
//   checkpoint file.
//
// Invariants:
// - A checkpoint's `walSequence` is never above the first frame that any partition still needs.
// - The checkpoint file is durable before a WAL file is reused.
import type { Disk } from '@moldau/runtime';

import type { LogError } from '../partition-log.ts';
import { writeCheckpoint, type PartitionCheckpoint, type RemovedPartition } from './checkpoint-file.ts';
import type { GroupCommit } from './wal/group-commit.ts';
import type { LocalLogSettings } from './settings.ts';
import type { TailMemory, TailOwner } from '../tail-memory.ts';
import type { WalFiles } from './wal/wal-files.ts';

/** The size of the thread pool, less one thread for commits. */
const SETTLE_PARALLEL = 3;

/** The view of a partition that the checkpointer needs. */
export interface CheckpointMember extends TailOwner {
  /** The first WAL frame that is not yet durable in the partition's segments, or 0 if there is none. */
  readonly dirtyFrom: number;
  /** Writes the committed batches to the segments. */
  flush(): Promise<void>;
  /** Flushes and fsyncs the segments. If `snapshot` is true, also writes a producer snapshot. */
  settle(snapshot: boolean): Promise<void>;
  /** Called once a checkpoint that includes the synced state is durable. */
  checkpointed(): void;
}

export interface CheckpointerParts {
  readonly disk: Disk;
  readonly folder: string;
  readonly settings: LocalLogSettings;
  readonly memory: TailMemory<CheckpointMember>;
  readonly commit: GroupCommit;
  readonly wal: WalFiles;
  /** Returns the latest checkpoint entry of every partition. */
  partitions(): readonly PartitionCheckpoint[];
  writeFailed(error: unknown): LogError;
  /**
   * Returns the error if the engine has failed. A failed fsync must not be retried, because the retry can
   * succeed without writing anything.
   */
  failure(): LogError | undefined;
  /** Returns an error if the engine has failed or the disk is full. Background work pauses meanwhile. */
  refusal(): LogError | undefined;
}

export class Checkpointer {
  readonly #parts: CheckpointerParts;
  readonly #dirty = new Set<CheckpointMember>();
  /** Callers that are waiting for a checkpoint, by the partition that it must cover. */
  #wanted = new Map<
    CheckpointMember | undefined,
    { resolve: () => void; reject: (error: unknown) => void }[]
  >();
  #flushing: Promise<void> | undefined;
  #running: Promise<void> | undefined;
  #again = false;
  #stopped = false;
  #inTime: () => boolean = () => true;
  #removed: RemovedPartition[] = [];
  /** True if the checkpoint file is out of date, for example because a partition was removed. */
  changed = false;

  constructor(parts: CheckpointerParts) {
    this.#parts = parts;
  }

  dirty(log: CheckpointMember): void {
    this.#dirty.add(log);
  }

  /** Records that a partition was removed, so that recovery ignores its remaining WAL frames. */
  forget(log: CheckpointMember, key: string): void {
    this.#dirty.delete(log);
    this.#removed.push({ key, sequence: this.#parts.commit.nextSequence });
    this.changed = true;
  }

  /** Resolves once a checkpoint records all partition removals so far. */
  covered(): Promise<void> {
    return this.changed ? this.checkpointed(undefined) : Promise.resolve();
  }

  /** Call after each commit. */
  committed(): void {
    if (this.#stopped) return;
    const { settings, wal, commit } = this.#parts;
    if (this.#flushIsDue) this.flush();
    const much =
      wal.sealedBytes >= settings.walCheckpointBytes || commit.directBytes >= settings.directCheckpointBytes;
    if (much || wal.full) this.start();
  }

  /** Flushes tails to segments until the unwritten bytes are below half of `flushBytes`. */
  flush(): void {
    this.#flushing ??= this.#flush().finally(() => {
      this.#flushing = undefined;
      // Commits during the last write could not start a new flush.
      if (!this.#stopped && this.#flushIsDue) this.flush();
    });
  }

  get #flushIsDue(): boolean {
    const { memory, settings } = this.#parts;
    return (
      this.#parts.refusal() === undefined &&
      memory.unwrittenBytes > settings.flushBytes &&
      memory.oldestUnwritten !== undefined
    );
  }

  /** Starts a checkpoint, or queues one if a checkpoint is running. */
  start(): void {
    if (this.#stopped) return;
    if (this.#running !== undefined) {
      this.#again = true;
      return;
    }
    this.#running = this.#run(false)
      .catch(() => {})
      .finally(() => {
        this.#running = undefined;
        if (this.#parts.failure() !== undefined) {
          this.#rejectWaiters();
        } else if (this.#again || this.#wanted.size > 0) {
          this.#again = false;
          this.start();
        }
      });
  }

  /**
   * Resolves once a checkpoint that covers all current data of `log` is durable. Without a log, any new
   * checkpoint suffices.
   */
  checkpointed(log: CheckpointMember | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiters = this.#wanted.get(log) ?? [];
      waiters.push({ resolve, reject });
      this.#wanted.set(log, waiters);
      if (this.#running === undefined) this.start();
    });
  }

  /** Writes the final checkpoint. Syncs partitions for as long as `inTime` returns true. */
  async finish(inTime: () => boolean): Promise<void> {
    this.#stopped = true;
    this.#inTime = inTime;
    await this.#flushing;
    await this.#running;
    await this.#run(true);
  }

  /** Waits for running work and starts no more. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#flushing;
    await this.#running;
  }

  async #flush(): Promise<void> {
    const { memory, settings } = this.#parts;
    try {
      while (memory.unwrittenBytes > settings.flushBytes / 2) {
        const log = memory.oldestUnwritten;
        if (log === undefined) return;
        await log.flush();
      }
    } catch (error) {
      this.#parts.writeFailed(error);
    }
  }

  async #run(everything: boolean): Promise<void> {
    const { commit, wal, disk, folder, settings } = this.#parts;
    const wanted = this.#wanted;
    this.#wanted = new Map();
    try {
      this.#refuseAfterFailure();
      // After many direct writes, cover all partitions. Otherwise cover only those that pin full WAL files.
      const direct = commit.directBytes >= settings.directCheckpointBytes;
      const before = direct ? commit.nextSequence : wal.sealedUpTo;
      commit.directBytes = 0;
      const logs = new Set<CheckpointMember>();
      for (const log of wanted.keys()) if (log !== undefined) logs.add(log);
      for (const log of this.#dirty) {
        if (everything || (log.dirtyFrom !== 0 && log.dirtyFrom <= before)) logs.add(log);
      }
      const due = everything || wanted.size > 0 || logs.size > 0 || this.changed || wal.sealedBytes > 0;
      const settled = [...logs];
      await this.#settle([...settled]);
      this.#refuseAfterFailure();
      if (due) {
        if (everything) wal.seal();
        let walSequence = commit.nextSequence;
        for (const log of this.#dirty) {
          if (log.dirtyFrom === 0) this.#dirty.delete(log);
          else walSequence = Math.min(walSequence, log.dirtyFrom);
        }
        this.changed = false;
        this.#removed = this.#removed.filter((removed) => removed.sequence > walSequence);
        await wal.makeFolder();
        await writeCheckpoint(disk, folder, {
          walSequence,
          walEpoch: wal.epochFloor(walSequence),
          partitions: this.#parts.partitions(),
          removed: this.#removed,
        });
        for (const log of settled) log.checkpointed();
        wal.release(walSequence);
      }
      for (const waiters of wanted.values()) for (const waiter of waiters) waiter.resolve();
    } catch (error) {
      const reason = this.#parts.failure() ?? this.#parts.writeFailed(error);
      for (const waiters of wanted.values()) for (const waiter of waiters) waiter.reject(reason);
      this.changed = true;
      throw reason;
    }
  }

  #rejectWaiters(): void {
    const wanted = this.#wanted;
    this.#wanted = new Map();
    for (const waiters of wanted.values()) for (const waiter of waiters) waiter.reject(this.#parts.failure());
  }

  #refuseAfterFailure(): void {
    const failure = this.#parts.failure();
    if (failure !== undefined) throw failure;
  }

  async #settle(logs: CheckpointMember[]): Promise<void> {
    const goesOn = (): boolean => this.#inTime() && this.#parts.failure() === undefined;
    const lane = async (): Promise<void> => {
      for (let log = logs.pop(); log !== undefined && goesOn(); log = logs.pop()) {
        await log.settle(true);
      }
    };
    await Promise.all(Array.from({ length: SETTLE_PARALLEL }, lane));
  }
}
