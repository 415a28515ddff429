// Tracks whether the disk of the local storage engine accepts writes.
//
//   healthy --NO_SPACE--> full --a probe refills the space reserve and finds free space--> healthy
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
  #probing: Promise<void> | undefined;
  #closed = false;
  /** Called once when the disk enters the failed state. */
  onFailed: (error: LogError) => void = () => {};
  onFull: (error: LogError) => void = () => {};
  onSpaceAvailable: () => void = () => {};
  /** Called before each check for free space. Resolves to true if the space reserve is complete. */
  onProbe: () => Promise<boolean> = () => Promise.resolve(true);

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

  get isFull(): boolean {
    return this.#writeError?.code === 'NO_SPACE';
  }

  /** Classifies a failed write or fsync and updates the state. Returns the error to pass to waiters. */
  writeFailed(error: unknown): LogError {
    if (this.#writeError?.code === 'FAILED') return this.#writeError;
    // These LogErrors do not change the disk state. NO_SPACE has already been classified, and OFFLINE
    // (corruption) takes only the affected partition offline.
    if (error instanceof LogError && (error.code === 'NO_SPACE' || error.code === 'OFFLINE')) return error;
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

  /** Enters the full state although no write has failed. */
  markFull(): LogError {
    return this.#enterFullState(new DiskError('NO_SPACE', this.#directory, 'no space left for the reserve'));
  }

  /**
   * Returns true if the free space is below the margin of the reserve, and too low to leave the full state.
   * @throws DiskError
   */
  async isNearlyFull(): Promise<boolean> {
    const { free, total } = await this.#disk.space(this.#directory);
    return free < Math.min(this.#config.reserveBytes, this.#resumeBytes(total));
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#probe?.cancel();
    await this.#probing;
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

  #resumeBytes(totalBytes: number): number {
    const { diskFullResumeBytes, walSmallFileBytes } = this.#config;
    return Math.min(diskFullResumeBytes, Math.max(totalBytes / 10, 4 * walSmallFileBytes));
  }

  #scheduleProbe(): void {
    if (this.#closed) return;
    this.#probe = this.#clock.setTimer(this.#config.diskFullProbeMs, () => {
      this.#probing = this.#checkSpace();
    });
  }

  async #checkSpace(): Promise<void> {
    let hasSpace = false;
    try {
      const hasReserve = await this.onProbe();
      const { free, total } = await this.#disk.space(this.#directory);
      hasSpace = hasReserve && free >= this.#resumeBytes(total);
    } catch (error) {
      // The probe syncs files too, so it must not be repeated after an error other than NO_SPACE.
      this.writeFailed(error);
    }
    if (!this.isFull || this.#closed) return;
    if (hasSpace) {
      this.#writeError = undefined;
      this.onSpaceAvailable();
    } else {
      this.#scheduleProbe();
    }
  }
}
