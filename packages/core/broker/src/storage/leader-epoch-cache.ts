// The leader epoch cache of one log: the start offset of each epoch. Encoded in the format of Kafka's
// `leader-epoch-checkpoint` file.
//
//   0                     version
//   2                     number of entries
//   3 0                   epoch, start offset
//   7 1500
//
// Invariants: epochs and start offsets both increase. An epoch without records has no entry.
export interface EpochEntry {
  readonly epoch: number;
  readonly startOffset: number;
}

export class LeaderEpochCache {
  #entries: readonly EpochEntry[];
  /** True if there are changes that have not been written to the file. */
  dirty = false;

  constructor(entries: readonly EpochEntry[] = []) {
    this.#entries = entries;
  }

  get entries(): readonly EpochEntry[] {
    return this.#entries;
  }

  get latest(): number | undefined {
    return this.#entries.at(-1)?.epoch;
  }

  /** Records that a batch of `epoch` was appended at `offset`. Returns true if this starts a new epoch. */
  assign(epoch: number, offset: number): boolean {
    const last = this.#entries.at(-1);
    if (epoch < 0 || (last !== undefined && last.epoch >= epoch)) return false;
    this.#entries = this.#entries.concat([{ epoch, startOffset: offset }]);
    this.dirty = true;
    return true;
  }

  /** Removes the epochs that start at or after `offset`. */
  truncateFromEnd(offset: number): void {
    this.#entries = this.#entries.filter((entry) => entry.startOffset < offset);
    this.dirty = true;
  }

  /** Moves the start of the epoch that contains `offset` to `offset`, and removes earlier epochs. */
  truncateFromStart(offset: number): void {
    const before = this.#entries.filter((entry) => entry.startOffset <= offset);
    const current = before.at(-1);
    if (current === undefined) return;
    this.#entries = [{ epoch: current.epoch, startOffset: offset }, ...this.#entries.slice(before.length)];
    this.dirty = true;
  }

  /**
   * Returns the largest known epoch at or below `epoch`, with its end offset (KIP-101). The latest epoch ends
   * at `logEnd`. Returns undefined if the cache is empty, or if `epoch` is negative or above the latest
   * epoch.
   */
  endOffsetFor(epoch: number, logEnd: number): { epoch: number; endOffset: number } | undefined {
    const latest = this.latest;
    if (epoch < 0 || latest === undefined || epoch > latest) return undefined;
    if (epoch === latest) return { epoch, endOffset: logEnd };
    const higher = this.#entries.findIndex((entry) => entry.epoch > epoch);
    const endOffset = this.#entries[higher]!.startOffset;
    // An epoch older than the first known epoch ends where the first known epoch starts.
    return { epoch: higher === 0 ? epoch : this.#entries[higher - 1]!.epoch, endOffset };
  }

  encode(): Uint8Array {
    const lines = this.#entries.map((entry) => `${entry.epoch} ${entry.startOffset}\n`);
    return Buffer.from(`0\n${lines.length}\n${lines.join('')}`);
  }
}
