// Detects when `consume --exit` has read everything that existed at startup. It compares the consumer's
// positions with the end offsets. Waiting for a record at the last offset would not work, because that offset
// can hold a transaction marker or can have been removed by compaction.
//
// A group member can receive its assignment late or incrementally. If the member has finished its assigned
// partitions but was not assigned all partitions, it waits for `ASSIGNMENT_WAIT_MS`. Partitions that it has
// not received by then are assumed to belong to other members.

import type { Consumer } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';

const ASSIGNMENT_WAIT_MS = 3_000;

export class EndWatch {
  readonly #consumer: Pick<Consumer, 'assignment' | 'status' | 'position'>;
  readonly #endOffsets: ReadonlyMap<string, number>;
  readonly #inGroup: boolean;
  /**
   * The time at which the consumer reached the end of all its assigned partitions, or undefined if it is not
   * there yet.
   */
  #caughtUpAt: number | undefined;

  /** @param endOffsets the end offset of each partition at startup, keyed by `partitionKey` */
  constructor(
    consumer: Pick<Consumer, 'assignment' | 'status' | 'position'>,
    endOffsets: ReadonlyMap<string, number>,
    inGroup: boolean,
  ) {
    this.#consumer = consumer;
    this.#endOffsets = endOffsets;
    this.#inGroup = inGroup;
  }

  /** Returns true once everything has been read. Call this periodically with the current time in ms. */
  checkFinished(now: number): boolean {
    const { assignment, status } = this.#consumer;
    const joined = !this.#inGroup || status.state === 'running';
    if (!joined || !assignment.every((partition) => this.#isAtEnd(partition))) {
      this.#caughtUpAt = undefined;
      return false;
    }
    this.#caughtUpAt ??= now;
    return (
      assignment.length >= this.#endOffsets.size ||
      (this.#inGroup && now - this.#caughtUpAt >= ASSIGNMENT_WAIT_MS)
    );
  }

  #isAtEnd(partition: { readonly topic: string; readonly partition: number }): boolean {
    const end = this.#endOffsets.get(partitionKey(partition)) ?? 0;
    return (this.#consumer.position(partition) ?? -1) >= end;
  }
}

const END_POLL_INTERVAL_MS = 25;

/** Returns a signal that aborts when `watch` is finished. Dispose the result to stop polling. */
export function createEndSignal(watch: EndWatch): Disposable & { readonly signal: AbortSignal } {
  const end = new AbortController();
  const timer = setInterval(() => {
    if (watch.checkFinished(performance.now())) end.abort();
  }, END_POLL_INTERVAL_MS);
  return { signal: end.signal, [Symbol.dispose]: () => clearInterval(timer) };
}
