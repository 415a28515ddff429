// Models the content of one file: what reads return now, what is durable, and the pending changes in between.
//
//   durable  --- change 0 --- change 1 --- change 2 --->  current
//                (write)      (resize)     (write)
//
// A sync takes the changes that existed when it started and applies them to `durable`. After a power loss,
// each 512-byte sector independently holds either its durable content or its content after one of the changes
// that touched it. The file size is chosen in the same way. So writes stay ordered within a sector, but not
// across sectors.
//
// A truncation survives together with the file size. If the surviving size dates from the truncation or from
// a later change, the truncated bytes are lost.
//
// Invariants:
// - A byte covered by a successful sync is in `durable`, and only newer changes can modify it there.
// - In SparseBytes, all bytes at or above `size` are zero, so extending the array exposes zeros.

import type { SeededRandom } from './seeded-random.ts';

export const PAGE_BYTES = 4096;

/** The unit that the device writes atomically. */
export const SECTOR_BYTES = 512;

interface Change {
  readonly sequence: number;
  /** The written bytes. Undefined for a resize. */
  readonly bytes: Uint8Array | undefined;
  /** For a write, the start position. For a truncation, the new size. For an extension, Infinity. */
  readonly position: number;
  /** The end position of a write. It is lowered when a later truncation becomes durable. */
  end: number;
  /** The file size after the change. */
  sizeAfter: number;
}

/**
 * Maps a sector to the index of the last pending change that survives in that sector, or to -1 if none
 * survives.
 */
type SectorChoice = (sector: number) => number;

interface Survival {
  readonly sectors: SectorChoice;
  /** The index of the pending change whose size survives, or -1 for the durable size. */
  readonly sizeIndex: number;
}

export class SimulatedFileContent {
  #current = new SparseBytes();
  #durable = new SparseBytes();
  /**
   * The durable file size. `#durable` can be longer, because a full sector can reach the device before the
   * new size does.
   */
  #durableSize = 0;
  #pending: Change[] = [];
  /**
   * Maps each sector that `syncLatestWrite` made durable to the sequence number of the synced write. Older
   * changes that are still pending must not overwrite such a sector.
   */
  readonly #durableSequenceBySector = new Map<number, number>();
  #sequence = 0;

  get size(): number {
    return this.#current.size;
  }

  /** The sequence number of the latest change. A sync that starts now covers all changes up to it. */
  get sequence(): number {
    return this.#sequence;
  }

  read(target: Uint8Array, position: number): number {
    return this.#current.read(target, position);
  }

  /** Writes a copy of `bytes` without making it durable. */
  write(bytes: Uint8Array, position: number): void {
    if (bytes.length === 0) {
      return;
    }
    this.#current.write(bytes, position);
    this.#add({ bytes: bytes.slice(), position, end: position + bytes.length });
  }

  resize(size: number): void {
    const shrinks = size < this.#current.size;
    this.#current.resize(size);
    this.#add({ bytes: undefined, position: shrinks ? size : Infinity, end: Infinity });
  }

  /** Completes a sync that covers all changes up to `sequence`. */
  sync(sequence: number): void {
    const covered = this.#takePending(sequence);
    this.#durable = this.#apply(covered, { sectors: () => Infinity, sizeIndex: covered.length - 1 });
    if (this.#pending.length === 0) {
      this.#durableSequenceBySector.clear();
    }
  }

  /**
   * Makes the latest write durable, as O_DSYNC does. Only the sectors that it touches are synced, plus the
   * file size if necessary.
   */
  syncLatestWrite(): void {
    const latest = this.#pending.at(-1);
    if (latest?.bytes === undefined) {
      return;
    }
    const truncated = this.#pending.some(
      (change) => change.position === change.sizeAfter && change.bytes === undefined,
    );
    if (latest.end > this.#durableSize || truncated) {
      this.#syncSize();
    }
    // The page cache writes full sectors, so earlier changes to the same sectors also become durable.
    const first = Math.floor(latest.position / SECTOR_BYTES);
    const last = Math.floor((latest.end - 1) / SECTOR_BYTES);
    for (const change of this.#pending) {
      if (change.position < (last + 1) * SECTOR_BYTES && change.end > first * SECTOR_BYTES) {
        this.#applySectors(this.#durable, change, (sector) => sector >= first && sector <= last);
      }
    }
    for (let sector = first; sector <= last; sector++) {
      this.#durableSequenceBySector.set(sector, latest.sequence);
    }
    this.#pending.pop();
  }

  /**
   * Fails a sync that covers all changes up to `sequence`. A random part of the covered changes reaches the
   * device, as in a power loss. The rest is marked clean too, so no later sync writes it.
   * @param evicted whether the page cache drops the covered changes. If false, reads still return them.
   */
  failSync(sequence: number, random: SeededRandom, evicted: boolean): void {
    const covered = this.#takePending(sequence);
    this.#durable = this.#apply(covered, this.#chooseSurvival(covered, random));
    if (evicted) {
      const size = this.#current.size;
      this.#current = this.#durable.clone();
      for (const change of this.#pending) {
        if (change.bytes !== undefined) {
          this.#current.write(change.bytes.subarray(0, change.end - change.position), change.position);
        }
      }
      this.#current.resize(size);
    }
  }

  /** Simulates a power loss. Subsequent reads return the surviving content. */
  powerCut(random: SeededRandom): void {
    const unsynced = this.#takePending(Infinity);
    this.#durable = this.#apply(unsynced, this.#chooseSurvival(unsynced, random));
    this.#current = this.#durable.clone();
    this.#durableSequenceBySector.clear();
  }

  /** Flips one bit in both the current and the durable content. */
  flipBit(position: number, bit: number): void {
    const byte = new Uint8Array(1);
    for (const bytes of [this.#current, this.#durable]) {
      if (bytes.read(byte, position) === 1) {
        byte[0]! ^= 1 << bit;
        bytes.write(byte, position);
      }
    }
  }

  #add(change: Pick<Change, 'bytes' | 'position' | 'end'>): void {
    this.#sequence += 1;
    this.#pending.push({ ...change, sequence: this.#sequence, sizeAfter: this.#current.size });
  }

  /** Removes and returns the pending changes up to `sequence`. */
  #takePending(sequence: number): Change[] {
    const firstUncovered = this.#pending.findIndex((change) => change.sequence > sequence);
    return this.#pending.splice(0, firstUncovered === -1 ? this.#pending.length : firstUncovered);
  }

  /** Makes the current size and all pending truncations durable. */
  #syncSize(): void {
    const kept: Change[] = [];
    for (const change of this.#pending) {
      if (change.bytes === undefined) {
        if (change.position !== Infinity) {
          this.#durable.zero(change.position, Infinity);
          for (const older of kept) {
            older.end = Math.max(older.position, Math.min(older.end, change.position));
          }
        }
      } else {
        kept.push(change);
      }
    }
    const size = this.#current.size;
    for (const change of kept) {
      change.sizeAfter = size;
    }
    this.#pending = kept;
    this.#durable.resize(size);
    this.#durableSize = size;
  }

  /** Applies the surviving parts of `changes` to the durable content. */
  #apply(changes: readonly Change[], survival: Survival): SparseBytes {
    const result = this.#durable;
    const size = survival.sizeIndex < 0 ? this.#durableSize : changes[survival.sizeIndex]!.sizeAfter;
    for (const [index, change] of changes.entries()) {
      if (change.bytes !== undefined) {
        this.#applySectors(result, change, (sector) => index <= survival.sectors(sector));
      } else if (index <= survival.sizeIndex && change.position !== Infinity) {
        result.zero(change.position, Infinity);
      }
    }
    result.resize(size);
    this.#durableSize = size;
    return result;
  }

  /**
   * Applies a write to the sectors that `wanted` selects, except those that already hold this change or a
   * newer one.
   */
  #applySectors(target: SparseBytes, change: Change, wanted: (sector: number) => boolean): void {
    if (change.bytes === undefined) {
      return;
    }
    for (let at = change.position; at < change.end;) {
      const sector = Math.floor(at / SECTOR_BYTES);
      const end = Math.min(change.end, (sector + 1) * SECTOR_BYTES);
      if (change.sequence > (this.#durableSequenceBySector.get(sector) ?? 0) && wanted(sector)) {
        target.write(change.bytes.subarray(at - change.position, end - change.position), at);
      }
      at = end;
    }
  }

  /** Randomly chooses which changes survive. Each case models one possible write-back order. */
  #chooseSurvival(changes: readonly Change[], random: SeededRandom): Survival {
    const count = changes.length;
    switch (random.integer(8)) {
      case 0: // Nothing was written back.
        return { sectors: () => -1, sizeIndex: -1 };
      case 1: // Everything was written back.
        return { sectors: () => count - 1, sizeIndex: count - 1 };
      case 2:
      case 3: {
        // Changes were written back in order, and the last one is torn.
        const torn = random.integer(count + 1);
        const choice = memoize(() => (random.integer(2) === 0 ? torn : torn - 1));
        return { sectors: choice, sizeIndex: Math.min(count, torn + random.integer(2)) - 1 };
      }
      case 4:
      case 5: {
        // Each change survives completely or not at all.
        const kept = changes.map(() => random.integer(2) === 0);
        const writesBySector = indexWritesBySector(changes);
        return {
          sectors: memoize((sector) => writesBySector.get(sector)?.findLast((index) => kept[index]) ?? -1),
          sizeIndex: random.integer(count + 1) - 1,
        };
      }
      default: {
        // Each sector survives independently.
        const writesBySector = indexWritesBySector(changes);
        return {
          sectors: memoize((sector) => {
            const indexes = writesBySector.get(sector) ?? [];
            return indexes[random.integer(indexes.length + 1)] ?? -1;
          }),
          sizeIndex: random.integer(count + 1) - 1,
        };
      }
    }
  }
}

/**
 * A byte array that stores only the pages that were written. A preallocated 64 MB file then uses almost no
 * memory, which matters when a test runs a thousand seeds.
 */
export class SparseBytes {
  readonly #pages = new Map<number, Uint8Array>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Truncates the content or extends it with zeros. */
  resize(size: number): void {
    if (size < this.#size) {
      this.zero(size, this.#size);
    }
    this.#size = size;
  }

  /** Zeroes the range from `from` to `to` without changing the size. */
  zero(from: number, to: number): void {
    for (const [index, page] of this.#pages) {
      const start = index * PAGE_BYTES;
      if (start >= from && start + PAGE_BYTES <= to) {
        this.#pages.delete(index);
      } else if (start < to && start + PAGE_BYTES > from) {
        page.fill(0, Math.max(0, from - start), Math.min(PAGE_BYTES, to - start));
      }
    }
  }

  /** Writes `bytes` at `position`, extending the size if necessary. */
  write(bytes: Uint8Array, position: number): void {
    this.#size = Math.max(this.#size, position + bytes.length);
    let done = 0;
    while (done < bytes.length) {
      const at = position + done;
      const offset = at % PAGE_BYTES;
      const count = Math.min(PAGE_BYTES - offset, bytes.length - done);
      this.#page(Math.floor(at / PAGE_BYTES)).set(bytes.subarray(done, done + count), offset);
      done += count;
    }
  }

  /** Reads into `target` from `position`. Returns the number of bytes read. */
  read(target: Uint8Array, position: number): number {
    const length = Math.max(0, Math.min(target.length, this.#size - position));
    let done = 0;
    while (done < length) {
      const at = position + done;
      const offset = at % PAGE_BYTES;
      const count = Math.min(PAGE_BYTES - offset, length - done);
      const page = this.#pages.get(Math.floor(at / PAGE_BYTES));
      if (page === undefined) {
        target.fill(0, done, done + count);
      } else {
        target.set(page.subarray(offset, offset + count), done);
      }
      done += count;
    }
    return length;
  }

  clone(): SparseBytes {
    const copy = new SparseBytes();
    copy.#size = this.#size;
    for (const [index, page] of this.#pages) {
      copy.#pages.set(index, page.slice());
    }
    return copy;
  }

  #page(index: number): Uint8Array {
    let page = this.#pages.get(index);
    if (page === undefined) {
      page = new Uint8Array(PAGE_BYTES);
      this.#pages.set(index, page);
    }
    return page;
  }
}

/** Maps each sector to the indexes of the writes that touch it, in order. */
function indexWritesBySector(changes: readonly Change[]): Map<number, number[]> {
  const writesBySector = new Map<number, number[]>();
  for (const [index, change] of changes.entries()) {
    if (change.bytes === undefined || change.end <= change.position) {
      continue;
    }
    const last = Math.floor((change.end - 1) / SECTOR_BYTES);
    for (let sector = Math.floor(change.position / SECTOR_BYTES); sector <= last; sector++) {
      const indexes = writesBySector.get(sector);
      if (indexes === undefined) {
        writesBySector.set(sector, [index]);
      } else {
        indexes.push(index);
      }
    }
  }
  return writesBySector;
}

function memoize(choose: SectorChoice): SectorChoice {
  const chosen = new Map<number, number>();
  return (sector) => {
    let choice = chosen.get(sector);
    if (choice === undefined) {
      choice = choose(sector);
      chosen.set(sector, choice);
    }
    return choice;
  };
}
