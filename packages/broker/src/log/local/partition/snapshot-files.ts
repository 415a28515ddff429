// The producer snapshots of one partition. A snapshot is taken at each segment roll and checkpoint. It is
// stored as `<offset>.snapshot` once all batches below its offset are in segments.
//
// Invariants:
// - Files are written atomically and describe only durable batches.
// - The two newest files are kept.
import type { Disk } from '@moldau/runtime';

import { offsetName, parseOffsetName } from './partition-files.ts';
import { readFileIfExists, replaceFileAtomically } from '@moldau/runtime/small-files.ts';

const KEPT_SNAPSHOTS = 2;

export interface SnapshotMark {
  readonly offset: number;
  /** False if the state was empty and no file was written. */
  readonly stored: boolean;
}

export class SnapshotFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  #pending: { readonly offset: number; readonly content: Uint8Array | undefined }[] = [];
  #newest: SnapshotMark | undefined;

  constructor(disk: Disk, directory: string, newest: SnapshotMark | undefined) {
    this.#disk = disk;
    this.#directory = directory;
    this.#newest = newest;
  }

  get newest(): SnapshotMark | undefined {
    return this.#newest;
  }

  take(offset: number, content: Uint8Array | undefined): void {
    if ((this.#pending.at(-1) ?? this.#newest)?.offset !== offset) this.#pending.push({ offset, content });
  }

  /** Drops pending snapshots above `offset` after a failed commit. */
  truncate(offset: number): void {
    this.#pending = this.#pending.filter((snapshot) => snapshot.offset <= offset);
  }

  /** Stores the pending snapshots at or below `writtenOffset`. Returns true if the directory changed. */
  async store(writtenOffset: number): Promise<boolean> {
    let changed = false;
    while (this.#pending.length > 0 && this.#pending[0]!.offset <= writtenOffset) {
      const { offset, content } = this.#pending[0]!;
      if (content !== undefined) {
        await replaceFileAtomically(this.#disk, `${this.#directory}/${offsetName(offset)}.snapshot`, content);
        changed = true;
      }
      this.#pending.shift();
      this.#newest = { offset, stored: content !== undefined };
    }
    return changed;
  }

  /** Offsets of the stored snapshots, newest first. */
  async list(): Promise<number[]> {
    if (!(await this.#disk.exists(this.#directory))) return [];
    const offsets: number[] = [];
    for (const entry of await this.#disk.list(this.#directory)) {
      const parsed = parseOffsetName(entry.name);
      if (parsed?.suffix === 'snapshot') offsets.push(parsed.offset);
    }
    return offsets.sort((a, b) => b - a);
  }

  read(offset: number): Promise<Uint8Array | undefined> {
    return readFileIfExists(this.#disk, `${this.#directory}/${offsetName(offset)}.snapshot`);
  }

  /** Deletes all but the newest snapshots, and any above the log end offset. */
  async prune(endOffset: number): Promise<void> {
    let kept = 0;
    for (const offset of await this.list()) {
      if (offset <= endOffset && kept < KEPT_SNAPSHOTS) kept += 1;
      else await this.#disk.remove(`${this.#directory}/${offsetName(offset)}.snapshot`);
    }
  }
}
