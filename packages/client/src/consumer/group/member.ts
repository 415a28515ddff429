// What the members of both protocols share: the `Member` interface, the state machine runner and state
// reporting.

import type { GroupMetadata, MembershipHandler, MembershipState } from '../membership.ts';
import type { Ownership, OwnershipEffect } from './ownership.ts';

export interface Member {
  readonly state: MembershipState;
  readonly metadata: GroupMetadata;
  readonly ownership: Ownership;
  /** Whether OffsetFetch must carry the member id and epoch (KIP-848). */
  readonly validatesOffsetFetch: boolean;
  subscribe(topics: readonly string[]): void;
  /** Handles a commit that was rejected with a membership error. */
  onCommitRejected(errorCode: number, member: GroupMetadata): void;
  /** Stops the member. If `notify` is set, resolves after the attempt to notify the coordinator. */
  leave(notify: boolean): Promise<void>;
}

/** Passes an ownership effect to the consumer, and calls `revoked` when a revocation completes. */
export function applyOwnershipEffect(
  effect: OwnershipEffect,
  handler: MembershipHandler,
  revoked: (revocation: number) => void,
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
        .then(() => revoked(effect.revocation));
      break;
    }
  }
}
