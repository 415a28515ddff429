// Protects the local storage engine against a full or failing disk. DiskState tracks whether the disk accepts
// writes. SpaceReserve sets disk space aside for crash recovery.
//
//   healthy --NO_SPACE--> full --a probe finds free space--> healthy
//   healthy or full --any other write or fsync error--> failed
//
// Invariants: the failed state is permanent. Only a restart, with recovery, clears it.
import { type Clock, type Disk, DiskError, type Timer } from '@moldau/runtime';
import { LogError } from '../partition-log.ts';
import type { LocalLogConfig } from './config.ts';

export class DiskState {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #config: LocalLogConfig;
  #writeError: LogError | undefined;
  #probe: Timer | undefined;
  #closed = false;
  /** Called once when the disk enters the failed state. */
  onFailed: (error: LogError) => void = () => {};
  onFull: (error: LogError) => void = () => {};
  onSpaceAvailable: () => void = () => {};

  constructor(disk: Disk, clock: Clock, directory: string, config: LocalLogConfig) {
    this.#disk = disk;
    this.#clock = clock;
    this.#directory = directory;
    this.#config = config;
  }

  /** The reason that appends are rejected, or undefined if the disk is healthy. */
  get writeError(): LogError | undefined {
    return this.#writeError;
  }

  get failed(): boolean {
    return this.#writeError?.code === 'FAILED';
  }

  /** Classifies a failed write or fsync and updates the state. Returns the error to pass to waiters. */
  writeFailed(error: unknown): LogError {
    if (this.#writeError?.code === 'FAILED') return this.#writeError;
    // These LogErrors do not change the disk state. NO_SPACE has already been classified, and DAMAGED
    // (corruption) takes only the affected partition offline.
    if (error instanceof LogError && (error.code === 'NO_SPACE' || error.code === 'DAMAGED')) return error;
    if (error instanceof DiskError && error.code === 'NO_SPACE') return this.#enterFullState(error);
    const writeError = new LogError(
      'FAILED',
      `Writing to ${this.#directory} failed: ${(error as Error).message}. Unacknowledged writes were ` +
        'discarded. Restart the broker to recover.',
      { cause: error },
    );
    this.#writeError = writeError;
    this.#probe?.cancel();
    this.onFailed(writeError);
    return writeError;
  }

  /** Enters the full state at startup. */
  markFullAtStartup(): void {
    this.#enterFullState(new DiskError('NO_SPACE', this.#directory, 'no free space at startup'));
  }

  close(): void {
    this.#closed = true;
    this.#probe?.cancel();
  }

  #enterFullState(cause: DiskError): LogError {
    if (this.#writeError !== undefined) return this.#writeError;
    const writeError = new LogError(
      'NO_SPACE',
      `The disk that holds ${this.#directory} is full: ${cause.message}`,
      {
        cause,
      },
    );
    this.#writeError = writeError;
    this.#scheduleProbe();
    this.onFull(writeError);
    return writeError;
  }

  #scheduleProbe(): void {
    if (this.#closed) return;
    this.#probe = this.#clock.setTimer(this.#config.diskFullProbeMs, () => void this.#checkSpace());
  }

  async #checkSpace(): Promise<void> {
    let free = 0;
    try {
      free = (await this.#disk.space(this.#directory)).free;
    } catch {
      // The next probe retries.
    }
    if (this.#writeError?.code !== 'NO_SPACE') return;
    if (free >= this.#config.diskFullReserveBytes) {
      this.#writeError = undefined;
      this.onSpaceAvailable();
    } else {
      this.#scheduleProbe();
    }
  }
}

// SpaceReserve sets disk space aside for crash recovery. Recovery copies acknowledged batches from the
// write-ahead log into segments. On a full disk the copy would fail, and the broker could not even serve
// reads.
//
// The file `<directory>/reserve` is created soon after the first commit. Startup deletes it if the disk is
// full.
//
// Invariant: if the reserve file is missing and the disk is nearly full, appends are rejected (see
// `checkMissingOnFullDisk`). Recovery therefore never needs more space than is available.

/**
 * The delay before the reserve is created, so that the allocation does not compete with startup or with the
 * start of a benchmark.
 */
const CREATE_DELAY_MS = 5000;
/** The file grows by this much per step. */
const STEP_BYTES = 1024 * 1024;
/** The pause between steps, which leaves disk bandwidth for produce requests. */
const STEP_PAUSE_MS = 250;

export class SpaceReserve {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #path: string;
  readonly #config: LocalLogConfig;
  #timer: Timer | undefined;
  #growing: Promise<void> | undefined;
  #closed = false;
  /** True if the reserve exists or is being created. */
  #reserved = false;

  constructor(disk: Disk, clock: Clock, directory: string, config: LocalLogConfig) {
    this.#disk = disk;
    this.#clock = clock;
    this.#directory = directory;
    this.#path = `${directory}/reserve`;
    this.#config = config;
  }

  /** Call before recovery. Deletes the reserve if free space is low. */
  async releaseIfLowOnSpace(): Promise<void> {
    const { free } = await this.#disk.space(this.#directory);
    if (free >= this.#config.reserveBytes) return;
    for (const path of [this.#path, this.#tempPath]) await this.#disk.remove(path);
  }

  /**
   * Call after recovery. Records whether the reserve file exists. Returns true if the file is missing and the
   * free space is below `diskFullReserveBytes`.
   */
  async checkMissingOnFullDisk(): Promise<boolean> {
    this.#reserved = await this.#disk.exists(this.#path);
    return (
      !this.#reserved && (await this.#disk.space(this.#directory)).free < this.#config.diskFullReserveBytes
    );
  }

  /** Call after each commit. Starts creating the reserve if necessary. */
  ensure(): void {
    if (this.#reserved || this.#config.reserveBytes === 0) return;
    this.#reserved = true;
    this.#scheduleGrow(CREATE_DELAY_MS, STEP_BYTES);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#growing;
  }

  #scheduleGrow(afterMs: number, size: number): void {
    if (this.#closed) return;
    this.#timer = this.#clock.setTimer(afterMs, () => {
      this.#growing = this.#grow(size).catch(async () => {
        // The disk is full or failing. Delete the partial reserve file, so that records can use its space.
        // The next commit starts a new attempt.
        await this.#disk.remove(this.#tempPath).catch(() => {});
        this.#reserved = false;
      });
    });
  }

  async #grow(size: number): Promise<void> {
    const { reserveBytes } = this.#config;
    const file = await this.#disk.open(this.#tempPath, { mode: 'create' });
    try {
      await file.allocate(Math.min(size, reserveBytes));
    } finally {
      await file.close();
    }
    if (size < reserveBytes) {
      this.#scheduleGrow(STEP_PAUSE_MS, size + STEP_BYTES);
      return;
    }
    await this.#disk.rename(this.#tempPath, this.#path);
    await this.#disk.syncDirectory(this.#directory);
  }

  get #tempPath(): string {
    return `${this.#path}.tmp`;
  }
}
