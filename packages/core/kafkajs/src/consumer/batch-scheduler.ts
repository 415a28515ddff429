// Schedules the processing of fetched batches, with limited concurrency. Each running batch occupies one
// slot.
//
//   add ──> ready ──slot free──> running ──> finished
//    ├────> paused ──resumed──> ready
//   addLater ──delay──> ready
//
// Invariants:
// - At most `slots` batches run at a time.
// - At most one batch per partition runs at a time. After a seek, a new batch can arrive while the previous
//   one is still running, and has to wait for it.
// - A waiting batch uses no slot, and a dropped batch is never processed.
// - No batch starts after `stop`.

import type { Clock, Timer } from '@moldau/runtime';
import type { BatchTask } from './batch-task.ts';

export interface SchedulerHooks {
  readonly clock: Clock;
  /** Processes a batch. The returned promise must never reject. */
  readonly process: (task: BatchTask) => Promise<void>;
  readonly isPaused: (task: BatchTask) => boolean;
  /** Called for a waiting batch that will not be processed. */
  readonly onDropped: (task: BatchTask) => void;
}

export class BatchScheduler {
  readonly #hooks: SchedulerHooks;
  #freeSlots: number;
  readonly #ready: BatchTask[] = [];
  readonly #paused = new Set<BatchTask>();
  readonly #delayed = new Map<BatchTask, Timer>();
  readonly #running = new Map<BatchTask, Promise<void>>();
  #stopped = false;
  #onSlotFree: (() => void) | undefined;

  constructor(slots: number, hooks: SchedulerHooks) {
    this.#freeSlots = slots;
    this.#hooks = hooks;
  }

  get running(): IterableIterator<BatchTask> {
    return this.#running.keys();
  }

  add(task: BatchTask): void {
    if (this.#stopped || task.stale || task.revoking) this.#hooks.onDropped(task);
    else if (this.#hooks.isPaused(task)) this.#paused.add(task);
    else if (this.#freeSlots > 0 && !this.#isBusy(task)) this.#start(task);
    else this.#ready.push(task);
  }

  /** Adds the batch after `delayMs`. */
  addLater(task: BatchTask, delayMs: number): void {
    if (this.#stopped) {
      this.#hooks.onDropped(task);
      return;
    }
    const timer = this.#hooks.clock.setTimer(delayMs, () => {
      this.#delayed.delete(task);
      this.add(task);
    });
    this.#delayed.set(task, timer);
  }

  /**
   * Call this after partitions have been resumed. Schedules the waiting batches that are no longer paused.
   */
  resumed(): void {
    const resumed = [...this.#paused].filter((task) => !this.#hooks.isPaused(task));
    for (const task of resumed) {
      this.#paused.delete(task);
      this.add(task);
    }
  }

  /** Drops the waiting batches that match the predicate. Running batches are not affected. */
  drop(matches: (task: BatchTask) => boolean): void {
    const waiting = [...this.#ready, ...this.#paused, ...this.#delayed.keys()];
    for (const task of waiting.filter(matches)) {
      const index = this.#ready.indexOf(task);
      if (index >= 0) this.#ready.splice(index, 1);
      this.#paused.delete(task);
      this.#delayed.get(task)?.cancel();
      this.#delayed.delete(task);
      this.#hooks.onDropped(task);
    }
  }

  /** Resolves when a slot is free or the scheduler has stopped. */
  async waitForSlot(): Promise<void> {
    while (!this.#stopped && this.#freeSlots === 0)
      await new Promise<void>((resolve) => (this.#onSlotFree = resolve));
  }

  /** Resolves when the currently running batches that match the predicate have finished. */
  async waitForRunning(matches: (task: BatchTask) => boolean = () => true): Promise<void> {
    const matching = [...this.#running].filter(([task]) => matches(task));
    await Promise.all(matching.map(([, running]) => running));
  }

  stop(): void {
    this.#stopped = true;
    this.drop(() => true);
    this.#onSlotFree?.();
  }

  #start(task: BatchTask): void {
    this.#freeSlots--;
    this.#running.set(task, this.#process(task));
  }

  #isBusy({ fetched: { partition } }: BatchTask): boolean {
    const isSame = (other: BatchTask['fetched']['partition']): boolean =>
      other.topic === partition.topic && other.partition === partition.partition;
    return this.#running.keys().some(({ fetched }) => isSame(fetched.partition));
  }

  async #process(task: BatchTask): Promise<void> {
    await this.#hooks.process(task);
    this.#running.delete(task);
    this.#freeSlots++;
    const next = this.#ready.findIndex((ready) => !this.#isBusy(ready));
    if (next >= 0) this.add(this.#ready.splice(next, 1)[0]!);
    if (this.#freeSlots > 0) this.#onSlotFree?.();
  }
}
