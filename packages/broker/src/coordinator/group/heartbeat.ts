import { findMember } from './classic-group.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { ClassicGroupTransition } from './group-transition.ts';

export interface ClassicHeartbeatRequest {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
}

/**
 * Handles Heartbeat. Extends the member's session and reports whether it must rejoin. Never changes the
 * group.
 */
export function heartbeat(transition: ClassicGroupTransition, request: ClassicHeartbeatRequest): ErrorName {
  const { group } = transition;
  const member = findMember(group, request.memberId, request.groupInstanceId);
  if (typeof member === 'string') return member;
  if (request.generationId !== group.generationId) return 'ILLEGAL_GENERATION';
  if (group.state === 'Empty') return 'UNKNOWN_MEMBER_ID';
  transition.startSession(member.memberId, member.sessionTimeoutMs);
  return group.state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
}
