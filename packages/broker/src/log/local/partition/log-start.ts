// The log start offset: its durable value, a pending value for the next commit, and the callers that wait for
// it.
//
// Invariants: the offset never decreases, and advances only to a value that is durable.
import type { LogError } from '../../partition-log.ts';

interface StartOffsetWaiter {
  readonly offset: number;
  readonly done: (error: LogError | undefined) => void;
}

export class LogStartOffset {
  #offset: number;
  #pending: number | undefined;
  #waiters: StartOffsetWaiter[] = [];

  constructor(offset: number) {
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  /** The value that the next commit will make durable, if any. */
  get pending(): number | undefined {
    return this.#pending;
  }

  /**
   * Resolves once the start offset is durably at least `offset` and `notifyWaiters` has been called.
   * @throws LogError if the commit fails
   */
  move(offset: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#pending = Math.max(offset, this.#pending ?? 0);
      this.#waiters.push({ offset, done: (error) => (error === undefined ? resolve() : reject(error)) });
    });
  }

  durable(offset: number): void {
    this.#offset = Math.max(this.#offset, offset);
    if (this.#pending !== undefined && this.#pending <= offset) this.#pending = undefined;
  }

  /** Resolves the waiters whose offset is durable. */
  notifyWaiters(): void {
    const done = this.#waiters.filter((waiter) => waiter.offset <= this.#offset);
    this.#waiters = this.#waiters.filter((waiter) => waiter.offset > this.#offset);
    for (const waiter of done) waiter.done(undefined);
  }

  discarded(error: LogError): void {
    this.#pending = undefined;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.done(error);
  }
}
