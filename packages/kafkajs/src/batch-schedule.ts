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

import type { BatchWork } from './batch-work.ts';

export interface ScheduleHooks {
  /** Never rejects. */
  readonly process: (work: BatchWork) => Promise<void>;
  readonly isPaused: (work: BatchWork) => boolean;
  /** Called for a waiting batch that will not be processed. */
  readonly dropped: (work: BatchWork) => void;
}

export class BatchSchedule {
  readonly #hooks: ScheduleHooks;
  #slots: number;
  readonly #ready: BatchWork[] = [];
  readonly #paused = new Set<BatchWork>();
  readonly #later = new Map<BatchWork, NodeJS.Timeout>();
  readonly #working = new Map<BatchWork, Promise<void>>();
  #stopped = false;
  #onSlotFree: (() => void) | undefined;

  constructor(slots: number, hooks: ScheduleHooks) {
    this.#slots = slots;
    this.#hooks = hooks;
  }

  get working(): IterableIterator<BatchWork> {
    return this.#working.keys();
  }

  add(work: BatchWork): void {
    if (this.#stopped || work.stale || work.revoking) this.#hooks.dropped(work);
    else if (this.#hooks.isPaused(work)) this.#paused.add(work);
    else if (this.#slots > 0 && !this.#isBusy(work)) this.#begin(work);
    else this.#ready.push(work);
  }

  /** Adds the batch after `delayMs`. */
  addLater(work: BatchWork, pause: number): void {
    if (this.#stopped) {
      this.#hooks.dropped(work);
      return;
    }
    const timer = setTimeout(() => {
      this.#later.delete(work);
      this.add(work);
    }, pause);
    this.#later.set(work, timer);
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
  drop(matches: (work: BatchWork) => boolean): void {
    const waiting = [...this.#ready, ...this.#paused, ...this.#later.keys()];
    for (const work of waiting.filter(matches)) {
      const at = this.#ready.indexOf(work);
      if (at >= 0) this.#ready.splice(at, 1);
      this.#paused.delete(work);
      clearTimeout(this.#later.get(work));
      this.#later.delete(work);
      this.#hooks.dropped(work);
    }
  }

  /** Resolves when a slot is free or the scheduler has stopped. */
  async room(): Promise<void> {
    while (!this.#stopped && this.#slots === 0) await new Promise<void>((resolve) => (this.#onSlotFree = resolve));
  }

  /** Resolves when the matching batches that are running now have finished. */
  async over(matches: (work: BatchWork) => boolean = () => true): Promise<void> {
    const theirs = [...this.#working].filter(([work]) => matches(work));
    await Promise.all(theirs.map(([, working]) => working));
  }

  stop(): void {
    this.#stopped = true;
    this.drop(() => true);
    this.#onSlotFree?.();
  }

  #begin(work: BatchWork): void {
    this.#slots--;
    this.#working.set(work, this.#process(work));
  }

  #isBusy({ taken: { partition } }: BatchWork): boolean {
    const isSame = (other: BatchWork['taken']['partition']): boolean =>
      other.topic === partition.topic && other.partition === partition.partition;
    return this.#working.keys().some(({ taken }) => isSame(taken.partition));
  }

  async #process(work: BatchWork): Promise<void> {
    await this.#hooks.process(work);
    this.#working.delete(work);
    this.#slots++;
    const next = this.#ready.findIndex((ready) => !this.#isBusy(ready));
    if (next >= 0) this.add(this.#ready.splice(next, 1)[0]!);
    if (this.#slots > 0) this.#onSlotFree?.();
  }
}
