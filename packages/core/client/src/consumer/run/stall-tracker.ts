// Holds the latest stall reason of each `run()` task (one record or batch), for the consumer's status.
//
// Invariants: a task is never reported after it has ended or its partition's position has changed.

import type { Task } from './task-scheduler.ts';

export class StallTracker {
  readonly #reasons = new Map<Task<unknown>, string>();

  /** The oldest current stall reason, or undefined if there is none. */
  get reason(): string | undefined {
    for (const [task, reason] of this.#reasons) {
      if (task.state !== 'ended' && !task.queue.partition.moved) return reason;
      this.#reasons.delete(task);
    }
    return undefined;
  }

  report(task: Task<unknown>, reason: string): void {
    this.#reasons.set(task, reason);
  }

  clear(task: Task<unknown>): void {
    this.#reasons.delete(task);
  }
}
