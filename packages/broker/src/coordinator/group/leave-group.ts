// LeaveGroup removes one or more members and triggers a single rebalance. An administrator may identify a
// static member by its instance ID alone.
//
// Unlike Kafka, the coordinator persists the departure. Otherwise a restart during the rebalance would
// restore the member and wait for its session to expire.
import { findMember } from './classic-group.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { ClassicGroupTransition } from './group-transition.ts';
import { removeAndRebalance } from './rebalance.ts';

/**
 * Departures from larger groups are not persisted. If all members left one by one, the bytes written would be
 * quadratic in the group size.
 */
const MAX_STORED_MEMBERS = 100;

export interface LeavingMember {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}

export interface LeaveGroupResult extends LeavingMember {
  readonly error: ErrorName;
}

export function leaveGroup(transition: ClassicGroupTransition, leaving: readonly LeavingMember[]): LeaveGroupResult[] {
  const removed = new Set<string>();
  const responses = leaving.map(({ memberId, groupInstanceId }) => {
    const found = findLeavingMember(transition, removed, memberId, groupInstanceId);
    if (found.error === 'NONE') removed.add(found.memberId);
    return { memberId, groupInstanceId, error: found.error };
  });
  if (removed.size === 0) return responses;
  const { members } = transition.group;
  const wasStored = [...removed].some((memberId) => members.get(memberId)?.isNew === false);
  removeAndRebalance(transition, removed);
  if (wasStored && members.size <= MAX_STORED_MEMBERS) transition.storeRebalancing();
  return responses;
}

function findLeavingMember(
  transition: ClassicGroupTransition,
  removed: ReadonlySet<string>,
  memberId: string,
  groupInstanceId: string | null,
): { readonly error: ErrorName; readonly memberId: string } {
  const { group } = transition;
  if (memberId !== '' && group.pendingJoin.has(memberId) && !removed.has(memberId))
    return { error: 'NONE', memberId };
  const member =
    memberId === ''
      ? groupInstanceId !== null && group.members.getByInstanceId(groupInstanceId)
      : findMember(group, memberId, groupInstanceId);
  if (member === false || member === undefined) return { error: 'UNKNOWN_MEMBER_ID', memberId };
  if (typeof member === 'string') return { error: member, memberId };
  return removed.has(member.memberId)
    ? { error: 'UNKNOWN_MEMBER_ID', memberId }
    : { error: 'NONE', memberId: member.memberId };
}
