// Keeps the expired tombstones and transaction markers that a copy of a partition has yet to read. Without
// them the copy must start again, so one that takes longer than `delete.retention.ms` would never end.
//
// Invariants:
// - All logs together keep at most `limitBytes` of unread tombstones. Further ones expire.
// - No restore depends on a hold. A copy notices every tombstone that it has missed (`mayLackTombstones`).
import type { PartitionLog } from '../storage/partition-log.ts';

export class TombstoneHolds {
  limitBytes = 0;
  readonly #findFirstNeeded: (log: PartitionLog) => number;
  /** Has only the logs that keep anything. */
  readonly #bytesByLog = new Map<PartitionLog, number>();
  #totalBytes = 0;

  /** @param findFirstNeeded returns the offset of the first needed tombstone, or Infinity */
  constructor(findFirstNeeded: (log: PartitionLog) => number) {
    this.#findFirstNeeded = findFirstNeeded;
  }

  attach(log: PartitionLog): void {
    log.holdTombstones?.({ startPass: () => this.#startPass(log) });
  }

  /** Stops counting the logs that are closed, and those whose next pass removes what they have kept. */
  releaseUnneeded(): void {
    for (const log of this.#bytesByLog.keys())
      if (this.#findFirstNeeded(log) >= (log.compactedBelow ?? 0)) this.#release(log);
  }

  #startPass(log: PartitionLog): (offset: number, bytes: number) => boolean {
    // A pass visits every tombstone that the previous one has kept.
    this.#release(log);
    const firstNeeded = this.#findFirstNeeded(log);
    return (offset, bytes) => {
      if (offset < firstNeeded || this.#totalBytes + bytes > this.limitBytes) return false;
      this.#totalBytes += bytes;
      this.#bytesByLog.set(log, (this.#bytesByLog.get(log) ?? 0) + bytes);
      return true;
    };
  }

  #release(log: PartitionLog): void {
    this.#totalBytes -= this.#bytesByLog.get(log) ?? 0;
    this.#bytesByLog.delete(log);
  }
}
