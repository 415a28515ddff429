// Tracks whether the disk accepts writes.
//
//   healthy --NO_SPACE--> full --a probe finds free space--> healthy
//   healthy or full --any other write or fsync error--> failed
//
// Invariants: the failed state is permanent. Only a restart, with recovery, clears it.
import { DiskError, type Clock, type Disk, type Timer } from '@moldau/runtime';

import { LogError } from '../partition-log.ts';
import type { LocalLogSettings } from './settings.ts';

export class DiskState {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #folder: string;
  readonly #settings: LocalLogSettings;
  #refusal: LogError | undefined;
  #probe: Timer | undefined;
  #closed = false;
  /** Called once when the disk enters the failed state. */
  onFailed: (error: LogError) => void = () => {};
  onFull: (error: LogError) => void = () => {};
  onRoom: () => void = () => {};

  constructor(disk: Disk, clock: Clock, folder: string, settings: LocalLogSettings) {
    this.#disk = disk;
    this.#clock = clock;
    this.#folder = folder;
    this.#settings = settings;
  }

  /** The reason that appends are rejected, or undefined if the disk is healthy. */
  get refusal(): LogError | undefined {
    return this.#refusal;
  }

  get failed(): boolean {
    return this.#refusal?.code === 'FAILED';
  }

  /** Classifies a failed write or fsync and updates the state. Returns the error to pass to waiters. */
  writeFailed(error: unknown): LogError {
    if (this.#refusal?.code === 'FAILED') return this.#refusal;
    // Corruption takes only the affected partition offline.
    if (error instanceof LogError && (error.code === 'NO_SPACE' || error.code === 'DAMAGED')) return error;
    if (error instanceof DiskError && error.code === 'NO_SPACE') return this.#full(error);
    const refusal = new LogError(
      'FAILED',
      `Writing to ${this.#folder} failed: ${(error as Error).message}. Unacknowledged writes were ` + 'discarded. Restart the broker to recover.',
      { cause: error },
    );
    this.#refusal = refusal;
    this.#probe?.cancel();
    this.onFailed(refusal);
    return refusal;
  }

  /** Enters the full state at startup. */
  beginFull(): void {
    this.#full(new DiskError('NO_SPACE', this.#folder, 'no free space at startup'));
  }

  close(): void {
    this.#closed = true;
    this.#probe?.cancel();
  }

  #full(cause: DiskError): LogError {
    if (this.#refusal !== undefined) return this.#refusal;
    const refusal = new LogError('NO_SPACE', `The disk that holds ${this.#folder} is full: ${cause.message}`, {
      cause,
    });
    this.#refusal = refusal;
    this.#probeLater();
    this.onFull(refusal);
    return refusal;
  }

  #probeLater(): void {
    if (this.#closed) return;
    this.#probe = this.#clock.setTimer(this.#settings.diskFullProbeMs, () => void this.#look());
  }

  async #look(): Promise<void> {
    let free = 0;
    try {
      free = (await this.#disk.space(this.#folder)).free;
    } catch {
      // The next probe retries.
    }
    if (this.#refusal?.code !== 'NO_SPACE') return;
    if (free >= this.#settings.diskFullReserveBytes) {
      this.#refusal = undefined;
      this.onRoom();
    } else {
      this.#probeLater();
    }
  }
}
