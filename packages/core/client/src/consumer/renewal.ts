// One repeated commit of unchanged offsets. Kafka has no conditional commit, so a renewal that reaches the
// coordinator after a transaction's offset would undo that offset.
//
//   unsent ──request written──> in flight ──response──> unsent (retry) or ended
//      │                            └──no response──> in flight (retry) or ended
//      └──canceled──> ended
//
// A request without a response can still be applied. The renewal then stays in flight while it is retried.
//
// Invariants:
// - A canceled renewal writes a request only if it is already in flight.
// - No request is written for a partition that the consumer no longer owns.

import type { Clock } from '@moldau/runtime';
import { clientError } from '../errors/kafka-error.ts';
import type { CommitGuard } from './membership.ts';

export interface RenewalOptions {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Whether the partitions deliver no records while the renewal is in flight. */
  readonly holdsDelivery: boolean;
  /** Returns whether the consumer still owns all partitions of the renewal. */
  readonly isOwned: () => boolean;
  /** Called when the renewal is no longer in flight. */
  readonly onReleased: () => void;
}

export class Renewal implements CommitGuard {
  readonly #options: RenewalOptions;
  #isCanceled = false;
  #inFlight: (PromiseWithResolvers<void> & { readonly since: number }) | undefined;

  constructor(options: RenewalOptions) {
    this.#options = options;
  }

  /** A promise that resolves when the renewal is no longer in flight. Undefined if it is not in flight. */
  get inFlight(): Promise<void> | undefined {
    return this.#inFlight?.promise;
  }

  /** The monotonic time, in ms, since which the partitions must not deliver. Undefined if they may. */
  get heldSince(): number | undefined {
    return this.#options.holdsDelivery ? this.#inFlight?.since : undefined;
  }

  /** Whether no further request may be written. */
  get isObsolete(): boolean {
    return (this.#isCanceled && this.#inFlight === undefined) || !this.#options.isOwned();
  }

  /** Call this when a transaction could commit another offset for one of the partitions. */
  cancel(): void {
    this.#isCanceled = true;
  }

  check(): void {
    if (this.isObsolete) throw clientError('ABORTED', 'the offsets no longer need a renewal');
  }

  onWrite(): void {
    this.#inFlight ??= { ...Promise.withResolvers<void>(), since: this.#options.clock.monotonic() };
  }

  release(): void {
    const inFlight = this.#inFlight;
    if (inFlight === undefined) return;
    this.#inFlight = undefined;
    inFlight.resolve();
    this.#options.onReleased();
  }
}
