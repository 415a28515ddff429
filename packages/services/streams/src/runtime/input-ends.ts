// Lists the ends of the empty inputs for which a record waits. There are two reasons for such a wait:
//
// - The input has another leader than the record's partition. A pending fetch would return a new row at once,
//   but it looks the same if the broker has stopped responding, and an idle fetch takes 500 ms.
// - A transaction becomes visible in one partition after the other, so a fetch can return an outbox event
//   before the row that was written with it. That row is already before the table's high watermark.
//
// A survey does the same for a table that reaches the join through a link.
//
// Invariant: it has at most one request in progress, and none while no record waits.

import type { Timeline } from '../task/timeline.ts';
import { type Environment, listEnds, retry } from './environment.ts';

const INTERVAL_MS = 25;

export class InputEnds {
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  /** In monotonic time. Infinity during a request. */
  #nextAtMs = -Infinity;

  constructor(env: Environment, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
  }

  /** Starts a request if one of these tasks needs it. */
  poll(timelines: readonly Timeline[], onApplied: () => void): void {
    const { clock, kafka } = this.#env;
    const nowMs = clock.monotonic();
    const inputs = nowMs < this.#nextAtMs ? [] : timelines.flatMap(({ awaitedInputs }) => awaitedInputs);
    if (inputs.length === 0) return;
    this.#nextAtMs = Infinity;
    retry(this.#env, this.#signal, () => listEnds(kafka, inputs, this.#signal))
      .then((ends) => {
        for (const [index, { input }] of inputs.entries()) input.observeHighWatermark(ends[index]!, nowMs);
        this.#nextAtMs = nowMs + INTERVAL_MS;
        onApplied();
      })
      .catch((error: unknown) => {
        if (!this.#signal.aborted) this.#env.fail(error);
      });
  }
}
