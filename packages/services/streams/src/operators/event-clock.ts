// The event time of one operator, by which it closes windows. It is kept in the operator's store.
//
// The time is the watermark of the operator's records (see task/timeline.ts), with these exceptions:
//
// - Without `idleTimeout`, the time is at most ten minutes behind the partitions that are not quiet.
//   Those of other tasks count only once all streams of the operator have been quiet for that time.
// - After `idleTimeout` without a higher watermark, quiet inputs stop counting. After that time without a
//   record too, the time follows the wall clock. It never passes a record or a result that is on its way.
// - After a processor, which can choose any timestamps, the time does not pass the highest of them.
// - With `ordering: 'arrival'`, the time is the highest timestamp so far, like Kafka Streams' stream time.
// - A timestamp in the future takes effect only as the wall clock passes. One producer with a wrong clock
//   would otherwise make the records of all others late.
//
// Invariants:
// - The time never decreases.
// - Without a record, the time moves only if something is due, so an idle operator writes nothing.

import type { Store } from '../state/store.ts';
import { QuietTimeout } from '../time/quiet-timeout.ts';
import { NO_TIME } from '../topology/times.ts';
import type { ClockRule, Flow, OperatorClock, Receiver, TaskContext } from '../topology/node.ts';

interface EventClockOptions {
  readonly node: Receiver;
  readonly idleTimeout: number | undefined;
  /** How far the time stays behind the watermark, in ms. Default: 0. */
  readonly grace?: number;
}

export class EventClock implements OperatorClock {
  readonly #context: TaskContext;
  readonly #store: Store;
  readonly #node: Receiver;
  readonly #rule: ClockRule;
  readonly #idleTimeout: number | undefined;
  readonly #grace: number;
  readonly #nextDue: () => number;
  readonly #quietTimeout = new QuietTimeout();
  #cachedFlow: Flow | undefined;
  #lastRecordAtMs: number;
  #watermark = NO_TIME;
  #watermarkMovedAtMs: number;

  /** @param nextDue returns the time at which the operator closes its next window, or Infinity */
  constructor(
    context: TaskContext,
    store: Store,
    { node, idleTimeout, grace = 0 }: EventClockOptions,
    nextDue: () => number,
  ) {
    this.#context = context;
    this.#store = store;
    this.#node = node;
    this.#rule = context.clockRuleOf(node);
    this.#idleTimeout = idleTimeout;
    this.#grace = grace;
    this.#nextDue = nextDue;
    this.#lastRecordAtMs = context.monotonic;
    this.#watermarkMovedAtMs = context.monotonic;
  }

  get time(): number {
    return this.#store.progress.time;
  }

  get nextDue(): number {
    return this.#nextDue() + this.#grace;
  }

  get needsRecord(): boolean {
    return this.#rule === 'both' && this.#store.progress.observed < this.nextDue;
  }

  observe(timestamp: number): void {
    this.#lastRecordAtMs = this.#context.monotonic;
    const observed = Math.max(timestamp, this.#store.progress.observed);
    this.#update(observed, this.#findTime(observed));
  }

  /** Moves the time to the latest record without waiting for quiet inputs, as that record has not either. */
  passQuietInputs(): void {
    const { observed } = this.#store.progress;
    this.#update(observed, Math.min(observed, this.#flow.times().ceiling, this.#context.latestEventTime));
  }

  poll(order: number): boolean {
    const { observed, time } = this.#store.progress;
    const due = this.#nextDue();
    if (due === Infinity && this.#idleTimeout === undefined) return false;
    const passed = this.#idleTimeout === undefined ? this.#flow.passed() : NO_TIME;
    if (this.#idleTimeout === undefined && due > Math.max(order, observed, passed)) return false;
    const next = this.#findTime(observed, this.#rule === 'watermark' ? passed : Math.min(passed, observed));
    if (next <= time || next < due) return false;
    this.#update(observed, next);
    this.#context.requestResume();
    return true;
  }

  get #flow(): Flow {
    return (this.#cachedFlow ??= this.#context.flowInto(this.#node));
  }

  #update(observed: number, time: number): void {
    const { progress } = this.#store;
    if (observed === progress.observed && time <= progress.time) return;
    const { sequence, head } = progress;
    this.#store.setProgress({ observed, time: Math.max(time, progress.time), sequence, head }, this.#context);
  }

  /** Returns the time that the partitions have reached that are not quiet. */
  #highest(observed: number): number {
    return this.#rule === 'watermark' ? Math.max(observed, this.#flow.highest()) : observed;
  }

  /** @param passedByTasks the time to which the partitions of other tasks have moved the operator */
  #findTime(observed: number, passedByTasks = NO_TIME): number {
    const times = this.#flow.times();
    const { latestEventTime } = this.#context;
    const watermark = Math.min(
      this.#rule === 'timestamps' ? Infinity : times.watermark,
      this.#rule === 'watermark' ? Infinity : observed,
      latestEventTime,
    );
    const passed =
      this.#idleTimeout === undefined
        ? Math.max(passedByTasks, this.#passByQuietTimeout(observed, watermark, times.order))
        : this.#passByIdleTimeout(observed, watermark, this.#idleTimeout);
    return Math.max(watermark, Math.min(passed, times.ceiling, latestEventTime)) - this.#grace;
  }

  /** Returns the time up to which the quiet partitions no longer count, or NO_TIME. */
  #passByQuietTimeout(observed: number, watermark: number, order: number): number {
    // The ten minutes also run while a result is held back. Each operator of a chain would add its own.
    if (watermark >= order) return NO_TIME;
    const reached = Math.min(order, this.#highest(observed));
    return this.#quietTimeout.advance(reached, this.#context.monotonic, this.#flow.confirmedAt());
  }

  /** Like `#passByQuietTimeout()`. The result can follow the wall clock. */
  #passByIdleTimeout(observed: number, watermark: number, idleTimeout: number): number {
    const { monotonic } = this.#context;
    if (watermark > this.#watermark) {
      this.#watermark = watermark;
      this.#watermarkMovedAtMs = monotonic;
      return NO_TIME;
    }
    const nowMs = Math.min(monotonic, this.#flow.confirmedAt());
    const heldMs = nowMs - this.#watermarkMovedAtMs;
    if (heldMs < idleTimeout) return NO_TIME;
    const quietMs = Math.floor(Math.min(heldMs, nowMs - this.#lastRecordAtMs));
    return Math.max(this.#highest(observed), watermark) + (quietMs < idleTimeout ? 0 : quietMs);
  }
}
