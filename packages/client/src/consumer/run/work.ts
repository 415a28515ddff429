// A task is one record, or one batch of consecutive records from a queue.
//
//                 slot free                  handler failed
//   (queued) ─────────────> running ──────────────────────────────> waiting
//                             │  ^                                     │ backoff ends
//                             │  └──────────── ready <─────────────────┘
//                             │ attempts exhausted
//                             ├───────────────> recovering ──┐
//                             │ success                      │ dead letter acknowledged
//                             v                              v
//                           ended <──────────────────────────┘     also from any state on revocation or loss
//
// Only `running` occupies a `concurrency` slot. A waiting or recovering task blocks only its own queue.

import type { PendingOffset } from './completed-prefix.ts';
import type { OrderedQueue } from './work-lane.ts';

export interface TaskEntry<R> extends PendingOffset {
  readonly record: R;
  /** Estimated memory size of the record. */
  readonly bytes: number;
}

export type TaskState = 'ready' | 'running' | 'waiting' | 'recovering' | 'ended';

export interface Task<R> {
  readonly queue: OrderedQueue<R>;
  /** At least one record. */
  readonly entries: readonly TaskEntry<R>[];
  state: TaskState;
  /** The attempt number, starting at 1. */
  attempt: number;
}
