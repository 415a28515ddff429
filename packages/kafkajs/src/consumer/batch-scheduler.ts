// Schedules batches on a fixed number of concurrent slots.
//
//   add ──> ready ──slot free──> running ──> finished
//    ├────> paused ──resumed──> ready
//   addLater ──delay──> ready
//
// Invariants:
// - At most `slots` batches run at a time.
// - At most one batch per partition runs at a time. After a seek, the previous batch may still be running.
// - A waiting batch uses no slot, and a dropped batch is never processed.
// - No batch starts after `stop`.

import type { BatchTask } from './batch-task.ts';

export interface SchedulerHooks {
  /** Processes a batch. The returned promise must never reject. */
  readonly process: (work: BatchTask) => Promise<void>;
  readonly isPaused: (work: BatchTask) => boolean;
  /** Called for a waiting batch that will not be processed. */
  readonly onDropped: (work: BatchTask) => void;
}

export class BatchScheduler {
  readonly #hooks: SchedulerHooks;
  #slots: number;
  readonly #ready: BatchTask[] = [];
  readonly #paused = new Set<BatchTask>();
  readonly #delayed = new Map<BatchTask, NodeJS.Timeout>();
  readonly #running = new Map<BatchTask, Promise<void>>();
  #stopped = false;
  #onSlotFree: (() => void) | undefined;

  constructor(slots: number, hooks: SchedulerHooks) {
    this.#slots = slots;
    this.#hooks = hooks;
  }

  get running(): IterableIterator<BatchTask> {
    return this.#running.keys();
  }

  add(work: BatchTask): void {
    if (this.#stopped || work.stale || work.revoking) this.#hooks.onDropped(work);
    else if (this.#hooks.isPaused(work)) this.#paused.add(work);
    else if (this.#slots > 0 && !this.#isBusy(work)) this.#start(work);
    else this.#ready.push(work);
  }

  /** Adds the batch after `delayMs`. */
  addLater(work: BatchTask, delayMs: number): void {
    if (this.#stopped) {
      this.#hooks.onDropped(work);
      return;
    }
    const timer = setTimeout(() => {
      this.#delayed.delete(work);
      this.add(work);
    }, delayMs);
    this.#delayed.set(work, timer);
  }

  /** Schedules the batches that are no longer paused. */
  resumed(): void {
    const resumed = [...this.#paused].filter((work) => !this.#hooks.isPaused(work));
    for (const work of resumed) {
      this.#paused.delete(work);
      this.add(work);
    }
  }

  /** Drops the waiting batches that match. Running batches are not affected. */
  drop(matches: (work: BatchTask) => boolean): void {
    const waiting = [...this.#ready, ...this.#paused, ...this.#delayed.keys()];
    for (const work of waiting.filter(matches)) {
      const at = this.#ready.indexOf(work);
      if (at >= 0) this.#ready.splice(at, 1);
      this.#paused.delete(work);
      clearTimeout(this.#delayed.get(work));
      this.#delayed.delete(work);
      this.#hooks.onDropped(work);
    }
  }

  /** Resolves when a slot is free or the scheduler has stopped. */
  async waitForSlot(): Promise<void> {
    while (!this.#stopped && this.#slots === 0)
      await new Promise<void>((resolve) => (this.#onSlotFree = resolve));
  }

  /** Resolves when the matching batches that are running now have finished. */
  async waitForRunning(matches: (work: BatchTask) => boolean = () => true): Promise<void> {
    const matching = [...this.#running].filter(([work]) => matches(work));
    await Promise.all(matching.map(([, running]) => running));
  }

  stop(): void {
    this.#stopped = true;
    this.drop(() => true);
    this.#onSlotFree?.();
  }

  #start(work: BatchTask): void {
    this.#slots--;
    this.#running.set(work, this.#process(work));
  }

  #isBusy({ fetched: { partition } }: BatchTask): boolean {
    const isSame = (other: BatchTask['fetched']['partition']): boolean =>
      other.topic === partition.topic && other.partition === partition.partition;
    return this.#running.keys().some(({ fetched }) => isSame(fetched.partition));
  }

  async #process(work: BatchTask): Promise<void> {
    await this.#hooks.process(work);
    this.#running.delete(work);
    this.#slots++;
    const next = this.#ready.findIndex((ready) => !this.#isBusy(ready));
    if (next >= 0) this.add(this.#ready.splice(next, 1)[0]!);
    if (this.#slots > 0) this.#onSlotFree?.();
  }
}
