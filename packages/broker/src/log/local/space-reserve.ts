// Reserves disk space for crash recovery. Recovery copies acknowledged batches from the WAL into segments. On
// a full disk that would fail, and the broker could not even serve reads.
//
// The file `<directory>/reserve` is created soon after the first commit. Startup deletes it if the disk is
// full.
//
// Invariants: without the reserve, a nearly full disk accepts no appends (`isMissingOnFullDisk`). Recovery
// therefore never needs more space than is available.
import type { Clock, Disk, Timer } from '@moldau/runtime';

import type { LocalLogSettings } from './settings.ts';

/** Delays the allocation, so that it does not compete with startup or the start of a benchmark. */
const MAKE_AFTER_MS = 5000;
/** The file grows by this much per step. */
const STEP_BYTES = 1024 * 1024;
/** The pause between steps, which leaves the disk to producers. */
const STEP_PAUSE_MS = 250;

export class SpaceReserve {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #folder: string;
  readonly #path: string;
  readonly #settings: LocalLogSettings;
  #timer: Timer | undefined;
  #growing: Promise<void> | undefined;
  #closed = false;
  /** True if the reserve exists or is being created. */
  #kept = false;

  constructor(disk: Disk, clock: Clock, folder: string, settings: LocalLogSettings) {
    this.#disk = disk;
    this.#clock = clock;
    this.#folder = folder;
    this.#path = `${folder}/reserve`;
    this.#settings = settings;
  }

  /** Call before recovery. Deletes the reserve if free space is low. */
  async release(): Promise<void> {
    const { free } = await this.#disk.space(this.#folder);
    if (free >= this.#settings.reserveBytes) return;
    for (const path of [this.#path, this.#aside]) await this.#disk.remove(path);
  }

  /** Call after recovery. Returns true if there is no reserve and too little space to create one. */
  async isMissed(): Promise<boolean> {
    this.#kept = await this.#disk.exists(this.#path);
    return !this.#kept && (await this.#disk.space(this.#folder)).free < this.#settings.diskFullReserveBytes;
  }

  /** Call after each commit. Starts creating the reserve if necessary. */
  keep(): void {
    if (this.#kept || this.#settings.reserveBytes === 0) return;
    this.#kept = true;
    this.#growLater(MAKE_AFTER_MS, STEP_BYTES);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#growing;
  }

  #growLater(afterMs: number, size: number): void {
    if (this.#closed) return;
    this.#timer = this.#clock.setTimer(afterMs, () => {
      this.#growing = this.#grow(size).catch(async () => {
        // The disk is full or failing. Leave the space to records, and retry after the next commit.
        await this.#disk.remove(this.#aside).catch(() => {});
        this.#kept = false;
      });
    });
  }

  async #grow(size: number): Promise<void> {
    const { reserveBytes } = this.#settings;
    const file = await this.#disk.open(this.#aside, { mode: 'create' });
    try {
      await file.allocate(Math.min(size, reserveBytes));
    } finally {
      await file.close();
    }
    if (size < reserveBytes) {
      this.#growLater(STEP_PAUSE_MS, size + STEP_BYTES);
      return;
    }
    await this.#disk.rename(this.#aside, this.#path);
    await this.#disk.syncDirectory(this.#folder);
  }

  get #aside(): string {
    return `${this.#path}.tmp`;
  }
}
