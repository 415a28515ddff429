// Decides when an operator may close a window or fire a timer. Its time is kept in the operator's store.
//
// The newest timestamp is not enough, because partitions are read at different speeds:
//
//   partition 0:  10:00:58  10:01:20
//   partition 1:  10:00:31               <- can still deliver 10:00:45
//
// Closing the window from 10:00 to 10:01 now would lose that record. The clock therefore follows the
// watermark, which is the time of the slowest partition: 10:00:31.
//
// But if partition 1 has nothing more to send, the window would stay open forever. A timeout therefore
// releases the clock from a quiet partition, up to the time that the others have reached: 10:01:20. A
// partition that only lags is never skipped, because its records exist. It sets the ceiling.
//
//   time = max(watermark, min(released, ceiling)) - grace
//
// Invariants:
// - The time never decreases.
// - Without a record, the time moves only if something is due, so an idle operator writes nothing.

import type { Store } from '../state/store.ts';
import { IdleTimeout } from '../time/idle-timeout.ts';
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
  readonly #grace: number;
  readonly #nextDue: () => number;
  /** Ends the wait for a quiet partition. */
  readonly #timeout: QuietTimeout | IdleTimeout;
  #cachedFlow: Flow | undefined;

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
    this.#grace = grace;
    this.#nextDue = nextDue;
    this.#timeout =
      idleTimeout === undefined ? new QuietTimeout() : new IdleTimeout(idleTimeout, context.monotonic);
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

  /** Call it for each record. `observed` is the highest timestamp that this operator has received. */
  observe(timestamp: number): void {
    if (this.#timeout instanceof IdleTimeout) this.#timeout.noteRecord(this.#context.monotonic);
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
    let reachedByOtherTasks = NO_TIME;
    // An idle timeout must see each move of the watermark, so it has no shortcut.
    if (this.#timeout instanceof QuietTimeout) {
      if (due === Infinity) return false;
      reachedByOtherTasks = this.#flow.reachedByOtherTasks();
      if (due > Math.max(order, observed, reachedByOtherTasks)) return false;
    }
    const next = this.#findTime(observed, Math.min(reachedByOtherTasks, this.#limitOfRule(observed)));
    // Each move is a write to the changelog, so the clock moves only if that closes something.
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

  /**
   * A processor can emit a record for 9:00 while its input is at 10:00. The times of the input then say
   * nothing about that record, so the clock does not pass the timestamps that it has received. The same
   * applies with `ordering: 'arrival'`.
   */
  #limitOfRule(observed: number): number {
    return this.#rule === 'watermark' ? Infinity : observed;
  }

  /** @param reachedByOtherTasks closes the last windows of a task whose streams are all quiet */
  #findTime(observed: number, reachedByOtherTasks = NO_TIME): number {
    const times = this.#flow.times();
    // A timestamp in the future takes effect only as the wall clock passes. One producer with a wrong clock
    // would otherwise make the records of all others late.
    const { latestEventTime } = this.#context;
    // With `ordering: 'arrival'`, no partition is waited for. The time is like Kafka Streams' stream time.
    const slowest = this.#rule === 'timestamps' ? Infinity : times.watermark;
    const watermark = Math.min(slowest, this.#limitOfRule(observed), latestEventTime);
    const released = Math.max(reachedByOtherTasks, this.#release(observed, watermark, times.order));
    return Math.max(watermark, Math.min(released, times.ceiling, latestEventTime)) - this.#grace;
  }

  /** Returns the time up to which the quiet partitions no longer count, or NO_TIME. */
  #release(observed: number, watermark: number, order: number): number {
    const timeout = this.#timeout;
    // The quiet timeout also runs while an earlier operator holds back a result. Otherwise each operator of a
    // chain would add its own ten minutes.
    const isHeldBack = watermark < order;
    if (timeout instanceof QuietTimeout && !isHeldBack) return NO_TIME;
    // A filter can drop the latest records, so the partitions can be ahead of this operator's records.
    const reached = this.#rule === 'watermark' ? Math.max(observed, this.#flow.highest()) : observed;
    const { monotonic } = this.#context;
    return timeout instanceof QuietTimeout
      ? timeout.advance(Math.min(order, reached), monotonic, this.#flow.confirmedAt())
      : timeout.advance(watermark, reached, monotonic, this.#flow.confirmedAt());
  }
}
