// Tracks whether the disk accepts writes.
//
//   healthy --NO_SPACE--> full --a probe finds free space--> healthy
//   healthy or full --any other write or fsync error--> failed
//
// Invariants: the failed state is permanent. Only a restart, with recovery, clears it.
import { DiskError, type Clock, type Disk, type Timer } from '@moldau/runtime';

import { LogError } from '../partition-log.ts';
import type { LocalLogConfig } from './settings.ts';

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
    // Corruption takes only the affected partition offline.
    if (error instanceof LogError && (error.code === 'NO_SPACE' || error.code === 'DAMAGED')) return error;
    if (error instanceof DiskError && error.code === 'NO_SPACE') return this.#enterFullState(error);
    const writeError = new LogError(
      'FAILED',
      `Writing to ${this.#directory} failed: ${(error as Error).message}. Unacknowledged writes were ` + 'discarded. Restart the broker to recover.',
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
    const writeError = new LogError('NO_SPACE', `The disk that holds ${this.#directory} is full: ${cause.message}`, {
      cause,
    });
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
