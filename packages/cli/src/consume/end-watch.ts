// Detects when `consume --exit` has read everything that existed at startup. It compares consumer positions,
// because transaction markers and compacted offsets are never delivered as records.
//
// A group member may receive its assignment late or incrementally. If it has finished fewer partitions than
// exist, it waits for ASSIGNMENT_WAIT_MS. Partitions that are not assigned by then belong to other members.

import type { Consumer } from '@moldau/client/consumer/consumer-api.ts';

const WAIT_FOR_PARTITIONS = 3_000;

export class EndWatch {
  readonly #consumer: Pick<Consumer, 'assignment' | 'status' | 'position'>;
  readonly #ends: ReadonlyMap<string, number>;
  readonly #group: boolean;
  /** When the consumer reached the end of all its assigned partitions. */
  #since: number | undefined;

  /** @param endOffsets keyed by `topic partition` */
  constructor(
    consumer: Pick<Consumer, 'assignment' | 'status' | 'position'>,
    ends: ReadonlyMap<string, number>,
    group: boolean,
  ) {
    this.#consumer = consumer;
    this.#ends = ends;
    this.#group = group;
  }

  /** Call this periodically with the current time in ms. */
  isOver(now: number): boolean {
    const { assignment, status } = this.#consumer;
    const joined = !this.#group || status.state === 'running';
    if (!joined || !assignment.every((partition) => this.#isRead(partition))) {
      this.#since = undefined;
      return false;
    }
    this.#since ??= now;
    return assignment.length >= this.#ends.size || (this.#group && now - this.#since >= WAIT_FOR_PARTITIONS);
  }

  #isRead(partition: { readonly topic: string; readonly partition: number }): boolean {
    const end = this.#ends.get(`${partition.topic} ${partition.partition}`) ?? 0;
    return (this.#consumer.position(partition) ?? -1) >= end;
  }
}

const LOOK_EVERY_MS = 25;

/** Returns a signal that aborts when `watch` is finished. Dispose the result to stop polling. */
export function endSignal(watch: EndWatch): Disposable & { readonly signal: AbortSignal } {
  const end = new AbortController();
  const timer = setInterval(() => {
    if (watch.isOver(performance.now())) end.abort();
  }, LOOK_EVERY_MS);
  return { signal: end.signal, [Symbol.dispose]: () => clearInterval(timer) };
}
