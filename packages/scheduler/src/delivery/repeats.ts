// Computes the successors of repeating schedules. A delivery writes the successor instead of the tombstone,
// so one transaction delivers an occurrence and schedules the next.
//
//   declared --at its due time, without a record--> started --each occurrence, with a record--> started
//
// Invariants:
// - A successor is due after its predecessor, even if a clock has jumped back.
// - The occurrences that were missed are delivered as one: the first of them.
// - A process evaluates one cron expression per turn of its event loop.

import { nextOccurrence } from '@moldau/client/service';
import type { Mutex } from '@moldau/primitives';
import type { ScheduleRecord } from '@moldau/protocol/records/schedule';
import type { Clock } from '@moldau/runtime';

export type Successor =
  | { readonly ok: true; readonly schedule: ScheduleRecord }
  | { readonly ok: false; readonly code: string; readonly message: string };

export class Repeats {
  readonly #dueClock: Clock;
  readonly #eventLoop: Pick<Clock, 'defer'>;
  readonly #cronEvaluations: Mutex;
  /** How far the clock was ahead of the broker's. Occurrences in that time have not been missed. */
  #aheadMs = 0;

  constructor(dueClock: Clock, eventLoop: Pick<Clock, 'defer'>, cronEvaluations: Mutex) {
    this.#dueClock = dueClock;
    this.#eventLoop = eventLoop;
    this.#cronEvaluations = cronEvaluations;
  }

  /** Requires a schedule that repeats. */
  async findSuccessor(schedule: ScheduleRecord, dueMs: number): Promise<Successor> {
    const { rule, isStarted } = schedule.repeat!;
    const afterMs = isStarted ? Math.max(dueMs, this.#dueClock.now() - this.#aheadMs) : dueMs;
    const next = await (rule.cron === undefined
      ? nextOccurrence(rule, afterMs)
      : this.#cronEvaluations.run(async () => {
          await new Promise<void>((resolve) => this.#eventLoop.defer(resolve));
          return await nextOccurrence(rule, afterMs);
        }));
    if (!next.ok) return next;
    return {
      ok: true,
      schedule: { ...schedule, due: { atMs: next.atMs }, repeat: { rule, isStarted: true } },
    };
  }

  /** Call this before a write, and the result with the timestamp that the broker has given to it. */
  compareClocks(): (brokerMs: number) => void {
    const ownMs = this.#dueClock.now();
    return (brokerMs) => void (this.#aheadMs = Math.max(0, ownMs - brokerMs));
  }
}
