// Code shared by the classic and KIP-848 group members: the `Member` interface, the state machine runner and
// state reporting.
//
//   dispatch(input) ──> machine.handle(input, now) ──> effects, in order ──> perform
//        ^                      │ due
//        └──────── timer <──────┘
//
// Invariants:
// - All effects of one input are performed before the next input is handled, even if they dispatch new
//   inputs.

import type { Clock, Timer } from '@moldau/runtime';
import type { GroupMetadata, MembershipHandler, MembershipState } from '../membership.ts';
import type { Ownership, OwnershipEffect } from './ownership.ts';

export interface Member {
  readonly state: MembershipState;
  readonly metadata: GroupMetadata;
  readonly ownership: Ownership;
  /** Whether OffsetFetch must carry the member id and epoch (KIP-848). */
  readonly validatesOffsetFetch: boolean;
  subscribe(topics: readonly string[]): void;
  /**
   * Handles an OffsetCommit or OffsetFetch that was rejected with a membership error, such as
   * UNKNOWN_MEMBER_ID.
   */
  onCommitRejected(errorCode: number, member: GroupMetadata): void;
  /** Stops the member. If `notify` is set, resolves after the attempt to notify the coordinator. */
  leave(notify: boolean): Promise<void>;
}

/**
 * Notifies the consumer that partitions were assigned, were lost or are being revoked. Calls `onRevoked` when
 * a revocation completes.
 */
export function applyOwnershipEffect(
  effect: OwnershipEffect,
  handler: MembershipHandler,
  onRevoked: (revocation: number) => void,
): void {
  switch (effect.type) {
    case 'assigned':
      handler.assigned(effect.partitions);
      break;
    case 'lost':
      handler.lost(effect.partitions);
      break;
    case 'revoke': {
      // Release the partitions even if the handler fails, because the group is waiting.
      void handler
        .revoke(effect.partitions, effect.deadline)
        .catch(() => {})
        .then(() => onRevoked(effect.revocation));
      break;
    }
  }
}

export interface MemberMachine<Input, Effect> {
  /** Monotonic time of the next tick in ms, or Infinity if none is scheduled. */
  readonly due: number;
  handle(input: Input | { readonly type: 'tick' }, now: number): readonly Effect[];
}

/** Drives a member's state machine: feeds it inputs and the time, performs its effects and runs its timer. */
export class MemberRunner<Input, Effect> {
  readonly #clock: Clock;
  readonly #machine: MemberMachine<Input, Effect>;
  readonly #perform: (effect: Effect) => void;
  readonly #queue: (Input | { readonly type: 'tick' })[] = [];
  #busy = false;
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(clock: Clock, machine: MemberMachine<Input, Effect>, perform: (effect: Effect) => void) {
    this.#clock = clock;
    this.#machine = machine;
    this.#perform = perform;
  }

  dispatch(input: Input | { readonly type: 'tick' }): void {
    this.#queue.push(input);
    if (this.#busy) return;
    this.#busy = true;
    try {
      for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
        for (const effect of this.#machine.handle(next, this.#clock.monotonic())) this.#perform(effect);
      }
    } finally {
      this.#busy = false;
      this.#setTimer();
    }
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timerAt = -Infinity;
  }

  #setTimer(): void {
    const { due } = this.#machine;
    if (due === this.#timerAt || this.#timerAt === -Infinity) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = due;
    if (due === Infinity) return;
    this.#timer = this.#clock.setTimer(Math.max(0, due - this.#clock.monotonic()), () => {
      this.#timerAt = Infinity;
      this.dispatch({ type: 'tick' });
    });
  }
}

/** Deduplicates membership state notifications. A `stalled` state with a new reason counts as a change. */
export class ReportedState {
  #state: MembershipState = { state: 'joining' };

  get current(): MembershipState {
    return this.#state;
  }

  /** Sets the state. Returns true if it changed. */
  change(state: MembershipState): boolean {
    const before = this.#state;
    const stalled = state.state === 'stalled' && before.state === 'stalled';
    if (stalled ? state.reason === before.reason : state.state === before.state) return false;
    this.#state = state;
    return true;
  }
}
