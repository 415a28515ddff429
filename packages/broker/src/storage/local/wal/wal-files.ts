// Manages the files of the write-ahead log (WAL). They are preallocated, filled in sequence with frames (one
// per group commit), and reused once a checkpoint has made their content obsolete.
//
//            prepare                 seal                     release (a checkpoint)
//     free ----------> next --> current --> sealed, sealed, ... --------> free
//      ^ a new file is allocated if none is free
//
// A new file is filled with zeros, so that a commit changes no file system metadata. While commits are large,
// a new file is sparse instead. A write to a sparse file can fail because the disk is full.
//
// Invariants:
// - A reused file gets an epoch that no file has had before, so that its old frames are recognized as stale.
// - A file's directory entry is durable before a frame is written to the file.
// - A sealed file is unchanged until `release` declares all of its frames obsolete.
// - The sealed and current files total at most `walMaxBytes`. Beyond that, commits wait for a checkpoint.
import { type Disk, type DiskFile, makeDurableDirectory } from '@moldau/runtime';

import type { LocalLogConfig } from '../config.ts';
import { alignUp } from './wal-frame.ts';

export interface WalFile {
  readonly path: string;
  readonly file: DiskFile;
  readonly capacity: number;
  epoch: number;
  /** The file position at which the next frame is written. */
  end: number;
  lastSequence: number;
}

export interface WalFilesState {
  readonly nextEpoch: number;
  readonly nextFileNumber: number;
  /** Files whose content is not needed. */
  readonly free: WalFile[];
  /** Full files that are needed until a checkpoint releases them. */
  readonly sealed: WalFile[];
}

export const WAL_DIRECTORY = 'wal';

export function walFileName(fileNumber: number): string {
  return `${String(fileNumber).padStart(8, '0')}.wal`;
}

export class WalFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  #directoryCreated: Promise<void> | undefined;
  readonly #config: LocalLogConfig;
  #nextEpoch: number;
  #nextFileNumber: number;
  readonly #free: WalFile[];
  #sealed: WalFile[];
  #current: WalFile | undefined;
  #next: Promise<WalFile> | undefined;
  #waiting: (() => void)[] = [];
  /** The number of frames in the current file. */
  #frames = 0;
  /** The average size of the frames in the file that was written last. */
  #averageFrameBytes = 0;
  /** Called when a file has been sealed, or when a commit is waiting for a file to be released. */
  onCheckpointMayBeDue: () => void = () => {};

  constructor(disk: Disk, storeDirectory: string, config: LocalLogConfig, state: WalFilesState) {
    this.#disk = disk;
    this.#directory = `${storeDirectory}/${WAL_DIRECTORY}`;
    this.#config = config;
    this.#nextEpoch = state.nextEpoch;
    this.#nextFileNumber = state.nextFileNumber;
    this.#free = state.free;
    this.#sealed = state.sealed;
  }

  /** Total size of the sealed files. */
  get sealedBytes(): number {
    let bytes = 0;
    for (const file of this.#sealed) bytes += file.capacity;
    return bytes;
  }

  /** The sequence number of the last frame in the sealed files, or 0 if no file is sealed. */
  get sealedUpTo(): number {
    return this.#sealed.at(-1)?.lastSequence ?? 0;
  }

  /**
   * Returns the epoch of the oldest file that holds frames at or after `sequence`. Files with older epochs
   * are obsolete.
   */
  epochFloor(sequence: number): number {
    const oldest = this.#sealed.find((file) => file.lastSequence >= sequence) ?? this.#current;
    return oldest?.epoch ?? this.#nextEpoch;
  }

  /** True if a commit is waiting for a checkpoint to free a WAL file. */
  get full(): boolean {
    return this.#waiting.length > 0;
  }

  /** Returns the current file if it has space for `bytes`. */
  current(bytes: number): WalFile | undefined {
    const file = this.#current;
    return file !== undefined && file.end + bytes <= file.capacity ? file : undefined;
  }

  /**
   * Seals the current file and returns a new one with space for `bytes`.
   * @throws DiskError, including `NO_SPACE`
   */
  async advance(bytes: number): Promise<WalFile> {
    const needed = Math.max(alignUp(bytes), this.#config.walFileBytes);
    if (this.#current !== undefined) {
      this.#sealed.push(this.#current);
      this.#current = undefined;
      this.onCheckpointMayBeDue();
    }
    while (this.#sealed.length > 0 && this.sealedBytes + needed > this.#config.walMaxBytes) {
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
        this.onCheckpointMayBeDue();
      });
    }
    let file = await this.#takeNext();
    if (file.capacity < needed) {
      this.#free.push(file);
      file = await this.#prepare(needed);
    }
    file.epoch = this.#nextEpoch++;
    file.end = 0;
    file.lastSequence = 0;
    this.#frames = 0;
    this.#current = file;
    return file;
  }

  /** Call after each write. Prepares the next file once the current file is half full. */
  recordWrite(file: WalFile, bytes: number, sequence: number): void {
    file.end += bytes;
    file.lastSequence = sequence;
    this.#frames += 1;
    this.#averageFrameBytes = file.end / this.#frames;
    if (
      this.#next === undefined &&
      file.end > file.capacity / 2 &&
      this.sealedBytes + file.capacity < this.#config.walMaxBytes
    ) {
      const next = this.#prepare(this.#config.walFileBytes);
      this.#next = next;
      // Ignore a failure here. The commit that needs the file prepares it again and reports the error.
      next.catch(() => {
        if (this.#next === next) this.#next = undefined;
      });
    }
  }

  /** Seals the current file, so that a checkpoint can release it. */
  seal(): void {
    if (this.#current !== undefined && this.#current.end > 0) {
      this.#sealed.push(this.#current);
      this.#current = undefined;
    }
  }

  /** Frees the sealed files whose frames are all below `sequence`. */
  release(sequence: number): void {
    const kept: WalFile[] = [];
    for (const file of this.#sealed) {
      if (file.lastSequence < sequence) {
        this.#free.push(file);
      } else {
        kept.push(file);
      }
    }
    if (kept.length !== this.#sealed.length) {
      this.#sealed = kept;
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const wake of waiting) wake();
    }
  }

  /**
   * Closes all files. Keeps free files up to a total size of `walKeptBytes`, and deletes the other free
   * files.
   */
  async close(): Promise<void> {
    await this.#next?.then(
      (file) => this.#free.push(file),
      () => {},
    );
    let kept = 0;
    for (const file of this.#free) {
      await file.file.close();
      kept += file.capacity;
      if (kept > this.#config.walKeptBytes) {
        await this.#disk.remove(file.path);
      }
    }
    for (const file of this.#sealed) await file.file.close();
    await this.#current?.file.close();
  }

  async #takeNext(): Promise<WalFile> {
    const next = this.#next;
    if (next === undefined) {
      return this.#prepare(this.#config.walFileBytes);
    }
    this.#next = undefined;
    return next;
  }

  /**
   * Creates the WAL directory when the first commit or checkpoint needs it. Also syncs it and its parent
   * directories, because a killed process may have left unsynced entries there: those of the checkpoint file
   * and of a WAL file that is about to be reused.
   */
  ensureDirectory(): Promise<void> {
    this.#directoryCreated ??= makeDurableDirectory(this.#disk, this.#directory)
      .then(() => this.#disk.syncDirectory(this.#directory))
      .catch((error: unknown) => {
        this.#directoryCreated = undefined;
        throw error;
      });
    return this.#directoryCreated;
  }

  async #prepare(capacity: number): Promise<WalFile> {
    await this.ensureDirectory();
    const found = this.#free.findIndex((file) => file.capacity >= capacity);
    if (found >= 0) {
      return this.#free.splice(found, 1)[0]!;
    }
    const path = `${this.#directory}/${walFileName(this.#nextFileNumber++)}`;
    const file = await this.#disk.open(path, { mode: 'create' });
    try {
      if (this.#averageFrameBytes < this.#config.walZeroFillMaxCommitBytes) await file.allocate(capacity);
      else await file.truncate(capacity);
      await this.#disk.syncDirectory(this.#directory);
    } catch (error) {
      await file.close().catch(() => {});
      await this.#disk.remove(path).catch(() => {});
      throw error;
    }
    return { path, file, capacity, epoch: 0, end: 0, lastSequence: 0 };
  }
}
