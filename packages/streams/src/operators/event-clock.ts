// The event time of one operator, by which it closes windows. It is kept in the operator's store.
//
// Normally the time is the highest timestamp so far, like Kafka Streams' stream time. In three cases, the
// operator only states which time it wants. The runtime grants it once the operator has received everything
// that was in the input topics at that moment (see runtime/time-barrier.ts):
//
// - After a repartition, one upstream task can be far ahead of another. Its timestamps alone would make the
//   records of the other task late.
// - After `idleTimeout` without a record, the time follows the wall clock.
// - A timestamp in the future takes effect only as the wall clock passes. One producer with a wrong clock
//   would otherwise make the records of all others late.
//
// Invariant: the time never decreases.

import type { Store } from '../state/store.ts';
import type { Node, OperatorClock, TaskContext } from '../topology/node.ts';

export class EventClock implements OperatorClock {
  readonly #context: TaskContext;
  readonly #store: Store;
  readonly #isRepartitioned: boolean;
  readonly #idleTimeout: number;
  readonly #nextDue: () => number;
  #lastRecordAtMs: number;

  /** @param nextDue returns the time at which the operator closes its next window, or Infinity */
  constructor(
    context: TaskContext,
    store: Store,
    { node, idleTimeout }: { readonly node: Node; readonly idleTimeout: number | undefined },
    nextDue: () => number,
  ) {
    this.#context = context;
    this.#store = store;
    this.#isRepartitioned = context.isRepartitioned(node);
    this.#idleTimeout = idleTimeout ?? Infinity;
    this.#nextDue = nextDue;
    this.#lastRecordAtMs = context.monotonic;
  }

  get time(): number {
    return this.#store.progress.time;
  }

  observe(timestamp: number): void {
    this.#lastRecordAtMs = this.#context.monotonic;
    const { observed, time, sequence, head } = this.#store.progress;
    if (timestamp <= observed) return;
    const next = this.#isRepartitioned
      ? time
      : Math.max(time, Math.min(timestamp, this.#context.latestEventTime));
    this.#store.setProgress({ observed: timestamp, time: next, sequence, head }, this.#context);
  }

  wanted(): number | undefined {
    const { observed, time } = this.#store.progress;
    const idleMs = Math.floor(this.#context.monotonic - this.#lastRecordAtMs);
    const { latestEventTime } = this.#context;
    // A time that follows the wall clock is worth a barrier only if it closes a window.
    if (idleMs >= this.#idleTimeout || observed > latestEventTime) {
      const moving = Math.min(observed + idleMs, latestEventTime);
      if (moving > time && moving >= this.#nextDue()) return moving;
    }
    return observed > time && observed <= latestEventTime ? observed : undefined;
  }

  advance(time: number): void {
    if (time <= this.time) return;
    this.#store.setProgress({ ...this.#store.progress, time }, this.#context);
    this.#context.requestResume();
  }
}
