// Tracks the compaction progress of one log, as stored in its checkpoint, and serializes its compactions.
//
// Invariants:
// - `cleanedTo` and `gapsBelow` never decrease. During a compaction, `gapsBelow >= cleanedTo`.
// - `gapsBelow` is durable before the first segment with gaps is installed.
import type { CompactionMark } from '../checkpoint-file.ts';

export class CompactionProgress {
  #cleanedTo: number;
  #gapsBelow: number;
  #running: Promise<unknown> = Promise.resolve();

  constructor(mark: CompactionMark | undefined) {
    this.#cleanedTo = mark?.cleanedTo ?? 0;
    this.#gapsBelow = mark?.gapsBelow ?? 0;
  }

  /** All offsets below this have been compacted. */
  get cleanedTo(): number {
    return this.#cleanedTo;
  }

  /** The state to checkpoint, or undefined if the log was never compacted. */
  get mark(): CompactionMark | undefined {
    return this.#gapsBelow === 0 ? undefined : { cleanedTo: this.#cleanedTo, gapsBelow: this.#gapsBelow };
  }

  /** Makes the next checkpoint record that segments below `offset` may have gaps. */
  allowGapsBelow(offset: number): void {
    this.#gapsBelow = Math.max(this.#gapsBelow, offset);
  }

  advanceTo(offset: number): void {
    this.#cleanedTo = offset;
  }

  /** Runs `compaction` after any earlier ones. */
  run<Result>(compaction: () => Promise<Result>): Promise<Result> {
    const result = this.#running.then(compaction, compaction);
    this.#running = result.catch(() => {});
    return result;
  }
}
