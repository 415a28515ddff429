// Spreads the free space of the write-ahead log (WAL) over a long checkpoint. Commits may use a quarter of it
// at once, and the rest in step with the partitions that the checkpoint has reached.
//
// Invariants: a commit waits only for the checkpoint's progress. It never waits after the pacer is disposed
// of.

const IMMEDIATE_FRACTION = 0.25;

export class CommitPacer implements Disposable {
  readonly #bytesPerStep: number;
  /** The size that the WAL may have now. */
  #allowedBytes: number;
  /** Only one commit is in flight at a time. */
  #waiting: { readonly walBytes: number; readonly resume: () => void } | undefined;

  /** @param steps the number of partitions to sync */
  constructor(steps: number, walBytes: number, maxWalBytes: number) {
    const freeBytes = Math.max(0, maxWalBytes - walBytes);
    this.#allowedBytes = walBytes + freeBytes * IMMEDIATE_FRACTION;
    this.#bytesPerStep = (freeBytes * (1 - IMMEDIATE_FRACTION)) / steps;
  }

  /** Returns a promise if the WAL is ahead of the checkpoint. */
  wait(walBytes: number): Promise<void> | undefined {
    if (walBytes <= this.#allowedBytes) return undefined;
    return new Promise((resume) => (this.#waiting = { walBytes, resume }));
  }

  step(): void {
    this.#allow(this.#allowedBytes + this.#bytesPerStep);
  }

  [Symbol.dispose](): void {
    this.#allow(Infinity);
  }

  #allow(bytes: number): void {
    this.#allowedBytes = bytes;
    if (this.#waiting === undefined || this.#waiting.walBytes > bytes) return;
    this.#waiting.resume();
    this.#waiting = undefined;
  }
}
