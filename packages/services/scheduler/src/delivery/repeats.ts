// Computes the successors of repeating schedules. A delivery writes the successor instead of the tombstone,
// so one transaction delivers an occurrence and schedules the next.
//
//   declared --at its due time, without a record--> started --each occurrence, with a record--> started
//
// Invariants:
// - A successor is due after its predecessor, even if a clock has jumped back.
// - The occurrences that were missed are delivered as one: the first of them.
// - A process evaluates one cron expression per turn of its event loop.
// - The repeats of a topic have a limited byte rate, because no client's quota applies to them.

import { nextOccurrence } from '@moldau/client/queue-admin';
import type { Mutex } from '@moldau/primitives';
import type { ScheduleRecord } from '@moldau/protocol/records/schedule';
import type { Clock } from '@moldau/runtime';

const MAX_BYTES_PER_MS = 1000;
/** The repeats of a topic may use the bytes of this much time at once. */
const BURST_MS = 60_000;
/** About the size of the scheduler's own headers. */
const RECORD_OVERHEAD = 100;

export type Successor =
  | { readonly ok: true; readonly schedule: ScheduleRecord }
  | { readonly ok: false; readonly code: string; readonly message: string };

export class Repeats {
  readonly #dueClock: Clock;
  readonly #eventLoop: Pick<Clock, 'defer'>;
  readonly #cronEvaluations: Mutex;
  /** How far the clock was ahead of the broker's. Occurrences in that time have not been missed. */
  #aheadMs = 0;
  /** The monotonic time from which the delivered occurrences are within the rate. */
  #withinRateAtMs = -Infinity;

  constructor(dueClock: Clock, eventLoop: Pick<Clock, 'defer'>, cronEvaluations: Mutex) {
    this.#dueClock = dueClock;
    this.#eventLoop = eventLoop;
    this.#cronEvaluations = cronEvaluations;
  }

  /** For how long occurrences are skipped, because the earlier ones have exceeded the rate. */
  get throttleMs(): number {
    return Math.max(0, Math.ceil(this.#withinRateAtMs - this.#dueClock.monotonic()));
  }

  /** Counts a committed occurrence towards the rate. */
  onDelivered({ key, value, headers }: ScheduleRecord): void {
    let bytes = RECORD_OVERHEAD + (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0);
    const fromMs = Math.max(this.#withinRateAtMs, this.#dueClock.monotonic() - BURST_MS);
    this.#withinRateAtMs = fromMs + bytes / MAX_BYTES_PER_MS;
  }

  /** Requires a schedule that repeats. */
  async findSuccessor(schedule: ScheduleRecord, dueMs: number): Promise<Successor> {
    const { rule, isStarted } = schedule.repeat!;
    const afterMs = isStarted
      ? Math.max(dueMs, this.#dueClock.now() - this.#aheadMs + this.throttleMs)
      : dueMs;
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
