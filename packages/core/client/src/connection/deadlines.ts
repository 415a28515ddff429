// Tracks the deadlines of all pending requests with a single timer. A timer per request would cost more than
// the rest of the request's bookkeeping, and requests rarely time out.
//
// Invariant: every tracked request settles, at the latest when its deadline passes or `close()` is called.

import type { Clock, Timer } from '@moldau/runtime';

import type { KafkaError } from '../errors/kafka-error.ts';
import type { PendingRequest } from './pending-request.ts';

export class Deadlines {
  readonly #clock: Clock;
  readonly #pending = new Set<PendingRequest>();
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#pending.size;
  }

  get requests(): Iterable<PendingRequest> {
    return this.#pending;
  }

  add(request: PendingRequest): void {
    if (request.settled) return;
    this.#pending.add(request);
    request.onSettled = this.#untrack;
    if (request.deadline < this.#timerAt) this.#arm(request.deadline);
  }

  /** Rejects all pending requests. */
  close(createError: () => KafkaError): void {
    this.#timer?.cancel();
    // Rejecting a request deletes it from the Set, which is safe during iteration.
    for (const request of this.#pending) request.reject(createError());
  }

  readonly #untrack = (request: PendingRequest): void => {
    this.#pending.delete(request);
  };

  #arm(at: number): void {
    this.#timer?.cancel();
    this.#timerAt = at;
    this.#timer = this.#clock.setTimer(Math.max(0, at - this.#clock.monotonic()), () => this.#expire());
  }

  #expire(): void {
    const now = this.#clock.monotonic();
    this.#timer = undefined;
    this.#timerAt = Infinity;
    const expired: PendingRequest[] = [];
    let earliest = Infinity;
    for (const request of this.#pending) {
      if (request.deadline <= now) expired.push(request);
      else if (request.deadline < earliest) earliest = request.deadline;
    }
    if (earliest < Infinity) this.#arm(earliest);
    for (const request of expired) request.rejectWithTimeout();
  }
}
