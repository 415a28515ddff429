// Time-slices long-running work on the event loop, such as a request with 500,000 elements or a batch of a
// million records.
//
//   task A:      [ step ] [ step ] [ step ] yield                         [ step ] ...
//   event loop:                             sockets, timers, task B ...
//
// A long-running task calls `yieldIfNeeded` between steps, and awaits the result if it is a promise. One
// waiting task resumes per event loop iteration, round-robin by owner (usually a connection). A client that
// sends a hundred large requests therefore delays only itself.
//
// Invariants:
// - Every waiting task resumes, in FIFO order per owner.
// - The event loop completes a full iteration between two slices.
import { FairQueue } from './fair-queue.ts';

/** The part of the runtime's Clock that the scheduler uses. */
interface Clock {
  monotonic(): number;
  defer(callback: () => void): void;
}

/** The length of a time slice. */
const SLICE_MS = 2;
/** A slice is overdue once it has lasted this many times its length. */
const OVERDUE_FACTOR = 3;

export class CooperativeScheduler {
  readonly #clock: Clock;
  readonly #sliceMs: number;
  /**
   * The monotonic time at which the current slice began. Undefined if no slice has begun in this event loop
   * iteration.
   */
  #sliceStartMs: number | undefined;
  readonly #waiting = new FairQueue<() => void>();
  #isNextSliceScheduled = false;

  constructor(clock: Clock, sliceMs = SLICE_MS) {
    this.#clock = clock;
    this.#sliceMs = sliceMs;
  }

  /** The number of tasks waiting to resume. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /**
   * True if the current slice has lasted far too long. Work that is costly to pause checks this property
   * instead of calling `yieldIfNeeded`.
   */
  get isOverdue(): boolean {
    const startMs = this.#sliceStartMs;
    return startMs !== undefined && this.#clock.monotonic() - startMs > OVERDUE_FACTOR * this.#sliceMs;
  }

  /**
   * Starts a slice if none is running, so that work done before the first `yieldIfNeeded` call is counted.
   */
  startSlice(): void {
    if (this.#sliceStartMs !== undefined) return;
    this.#sliceStartMs = this.#clock.monotonic();
    this.#scheduleNextSlice();
  }

  /**
   * Returns undefined if the slice has time left, else a promise that resolves when the task may resume. Call
   * this method between steps that each take well under a millisecond.
   *
   * @param owner the client that the task works for, usually a connection. Waiting tasks resume round-robin
   *   by owner.
   */
  yieldIfNeeded(owner: object | string): Promise<void> | undefined {
    this.startSlice();
    if (this.#clock.monotonic() - (this.#sliceStartMs as number) < this.#sliceMs) return undefined;
    return new Promise((resolve) => this.#waiting.add(owner, resolve));
  }

  /** Calls `work` for each item, yielding whenever the slice is used up. */
  async forEach<Item>(owner: object, items: Iterable<Item>, work: (item: Item) => unknown): Promise<void> {
    for (const item of items) {
      const resumption = this.yieldIfNeeded(owner);
      if (resumption !== undefined) await resumption;
      work(item);
    }
  }

  #scheduleNextSlice(): void {
    if (this.#isNextSliceScheduled) return;
    this.#isNextSliceScheduled = true;
    this.#clock.defer(() => {
      this.#isNextSliceScheduled = false;
      this.#sliceStartMs = undefined;
      const next = this.#waiting.next();
      if (next === undefined) return;
      this.startSlice();
      next();
    });
  }
}
