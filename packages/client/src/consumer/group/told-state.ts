// Deduplicates membership state notifications. A `stalled` state with a new reason counts as a change.

import type { MembershipState } from '../membership.ts';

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
