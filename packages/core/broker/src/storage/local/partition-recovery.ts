// Recovers inaccessible partitions while the store runs, once an operator has repaired their files.
//
//   check access -> detach the log -> checkpoint -> replay its WAL ranges -> checkpoint -> close the log
//
// The first checkpoint lists every frame of the write-ahead log (WAL) that the partition needs. The replay is
// the one that a startup runs, and uses nothing of the old log except its checkpoint entry. The second
// checkpoint frees the retained WAL files. The owner of the partition then opens a new log.
//
// Invariants:
// - A partition is not retried after a failed fsync or a device error.
// - A partition is reopened only after its recovered entry is durable.
// - A partition is not removed during an attempt.
import { Mutex } from '@moldau/primitives';
import type { Disk, Timer } from '@moldau/runtime';
import { type LogError, partitionIdKey } from '../partition-log.ts';
import type { LogContext } from './log-context.ts';
import type { LocalPartitionLog } from './partition/local-partition-log.ts';
import { EPOCHS_FILE, parseOffsetName } from './partition/partition-files.ts';
import { recoverDeferred } from './recovery.ts';

const FIRST_DELAY_MS = 1000;
const MAX_DELAY_MS = 30_000;
const ACCESS_CHECK_FILE = 'access-check.tmp';

export interface PartitionRecoveryDeps {
  readonly context: LogContext;
  /** Returns the open logs. */
  logs(): Iterable<LocalPartitionLog>;
  /** Returns false while the disk is full, and after the store has failed. */
  isWritable(): boolean;
  /** Resolves once no commit includes the closed log, and fails its remaining appends with `reason`. */
  drain(log: LocalPartitionLog, reason: LogError): Promise<void>;
  /** Resolves once a new checkpoint is durable. */
  checkpoint(): Promise<void>;
  /** Called when the partition can be opened again from `log.state.checkpoint`. */
  onRecovered(log: LocalPartitionLog): void;
}

export class PartitionRecovery {
  readonly #deps: PartitionRecoveryDeps;
  readonly #attempts = new Mutex();
  /** Set from the moment an attempt is scheduled until it has ended. */
  #timer: Timer | undefined;
  #delayMs = FIRST_DELAY_MS;
  #scheduledAtMs = -Infinity;
  #stopped = false;

  constructor(deps: PartitionRecoveryDeps) {
    this.#deps = deps;
  }

  /** Starts retrying, unless retries are already scheduled. */
  schedule(): void {
    if (this.#stopped || this.#timer !== undefined) return;
    const { clock } = this.#deps.context;
    // The delay also grows if a partition fails again right after its recovery.
    const isRepeated = clock.monotonic() - this.#scheduledAtMs < 10 * MAX_DELAY_MS;
    this.#delayMs = isRepeated ? Math.min(2 * this.#delayMs, MAX_DELAY_MS) : FIRST_DELAY_MS;
    this.#scheduledAtMs = clock.monotonic();
    this.#timer = clock.setTimer(this.#delayMs, () => {
      void this.#attempts
        .run(() => this.#attempt())
        .finally(() => {
          this.#timer = undefined;
          if (this.#retriableLogs().length > 0) this.schedule();
        });
    });
  }

  /** Runs `work` while no attempt is running. */
  exclude(work: () => Promise<void>): Promise<void> {
    return this.#attempts.run(work);
  }

  /** Waits for a running attempt and starts no more. */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    return this.exclude(async () => {});
  }

  #retriableLogs(): LocalPartitionLog[] {
    return [...this.#deps.logs()].filter(({ state }) => state.isInaccessible && state.isRetriable);
  }

  async #attempt(): Promise<void> {
    const { disk, logger } = this.#deps.context;
    const logs = new Set<LocalPartitionLog>();
    const fail = (log: LocalPartitionLog, err: Error): void => {
      const { state } = log;
      const isRepeated = err.message === state.inaccessibleCause?.message;
      logs.delete(log);
      state.markInaccessible(err);
      // `markInaccessible` logs the error that ends the retries.
      if (!isRepeated && state.isRetriable) state.logFailedRecovery(err);
    };
    for (const log of this.#retriableLogs()) {
      if (this.#stopped || !this.#deps.isWritable()) return;
      logs.add(log);
      await checkAccess(disk, log.state.directory).catch((error: unknown) => fail(log, error as Error));
    }
    if (logs.size === 0) return;
    try {
      await this.#recover(logs, fail);
    } catch (error) {
      for (const log of logs) fail(log, error as Error);
    }
    for (const log of logs) {
      const partition = log.state.directory;
      logger?.info?.({ event: 'storage.partition_recovered', partition }, 'partition is accessible again');
      this.#deps.onRecovered(log);
    }
  }

  /** @param fail removes a partition that is still inaccessible from `logs` */
  async #recover(
    logs: ReadonlySet<LocalPartitionLog>,
    fail: (log: LocalPartitionLog, error: Error) => void,
  ): Promise<void> {
    for (const log of logs) {
      await this.#deps.drain(log, log.offlineError!);
      // A running compaction stops at its next step, because the log is closed.
      await log.state.compaction.run(async () => {});
      await log.detach();
    }
    await this.#deps.checkpoint();
    // Detaching waits for file operations, which can still have failed.
    for (const log of logs) if (!log.state.isRetriable) fail(log, log.state.inaccessibleCause!);
    const entries = new Map(logs.values().map(({ id, state }) => [partitionIdKey(id), state.checkpoint]));
    const failures = await recoverDeferred(this.#deps.context, entries);
    // Record the failures now. The error of the next checkpoint must not hide a failed fsync.
    for (const log of logs) {
      const key = partitionIdKey(log.id);
      const failure = failures.get(key);
      if (failure === undefined) log.state.checkpoint = entries.get(key)!;
      else fail(log, failure);
    }
    await this.#deps.checkpoint();
  }
}

/**
 * Checks that the partition's files can be opened, and that its directory accepts a new file. A partition
 * would otherwise come online only to fail again, because a replay touches few of its files.
 * @throws DiskError
 */
async function checkAccess(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.exists(directory))) return;
  for (const { name } of await disk.list(directory)) {
    const suffix = parseOffsetName(name)?.suffix;
    if ((suffix === undefined && name !== EPOCHS_FILE) || suffix?.endsWith('deleted') === true) continue;
    const file = await disk.open(`${directory}/${name}`, { mode: suffix === 'snapshot' ? 'read' : 'write' });
    await file.close();
  }
  const path = `${directory}/${ACCESS_CHECK_FILE}`;
  await (await disk.open(path, { mode: 'create' })).close();
  await disk.remove(path);
}
