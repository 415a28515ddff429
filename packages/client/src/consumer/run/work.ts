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
import type { WorkLane } from './work-lane.ts';

export interface WorkEntry<R> extends PendingOffset {
  readonly record: R;
  /** Estimated memory size of the record. */
  readonly bytes: number;
}

export type WorkState = 'ready' | 'running' | 'waiting' | 'settling' | 'over';

export interface Work<R> {
  readonly lane: WorkLane<R>;
  /** At least one record. */
  readonly entries: readonly WorkEntry<R>[];
  state: WorkState;
  /** The attempt number, starting at 1. */
  attempt: number;
}
