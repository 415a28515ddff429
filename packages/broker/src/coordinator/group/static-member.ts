// Static membership (KIP-345). A restarted client joins with its instance ID but no member ID. It replaces
// the old member under a new member ID and inherits its assignment. The old member ID is fenced.
import { isLeader, selectProtocol } from './classic-group.ts';
import type { ClassicMember } from './classic-group.ts';
import type { ClassicGroupTransition } from './group-transition.ts';
import type { JoinRequest } from './join-group.ts';
import { joinedMembers, maybeCompleteJoin, prepareRebalance } from './rebalance.ts';

/** From this version on, the response can instruct the leader to skip the assignment (KIP-814). */
const SKIP_ASSIGNMENT_VERSION = 9;

/** Replaces `holder` with the joining client, under `memberId`. */
export function replaceStaticMember(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  holder: ClassicMember,
  memberId: string,
): void {
  const previousLeaderId = transition.group.leaderId;
  swapMember(transition, request, holder, memberId);
  switch (transition.group.state) {
    case 'Stable':
      if (selectProtocol(transition.group) === transition.group.protocolName)
        keepGeneration(transition, request, memberId, previousLeaderId);
      else prepareRebalance(transition);
      return;
    case 'CompletingRebalance':
      // The leader received the old member ID and would assign partitions to it, so the group must rebalance.
      prepareRebalance(transition);
      return;
    case 'PreparingRebalance':
    case 'Empty':
      maybeCompleteJoin(transition);
  }
}

function swapMember(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  holder: ClassicMember,
  memberId: string,
): void {
  transition.replyToJoin(holder, { error: 'FENCED_INSTANCE_ID', memberId: holder.memberId });
  transition.replyToSync(holder, { error: 'FENCED_INSTANCE_ID' });
  const { group } = transition;
  const members = group.members.without(holder.memberId).with({
    ...holder,
    memberId,
    protocols: request.protocols,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    sessionTimeoutMs: request.sessionTimeoutMs,
    isNew: false,
    awaitingJoin: transition.context.reply,
    awaitingSync: undefined,
  });
  const pendingSync = new Set(group.pendingSync);
  // As in Kafka, the new member may continue in this generation without sending SyncGroup.
  pendingSync.delete(holder.memberId);
  transition.update({
    members,
    pendingSync,
    leaderId: isLeader(group, holder.memberId) ? memberId : group.leaderId,
  });
  transition.startSession(memberId, holder.sessionTimeoutMs);
}

/**
 * Completes the replacement without a rebalance. Stores the new member ID and responds with the current
 * generation.
 */
function keepGeneration(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  memberId: string,
  previousLeaderId: string | null,
): void {
  const member = transition.group.members.get(memberId);
  if (member === undefined) return;
  transition.updateMember(member, { awaitingJoin: undefined });
  const { group } = transition;
  transition.store();
  const supportsSkipAssignment = request.apiVersion >= SKIP_ASSIGNMENT_VERSION;
  const isSkippingLeader = supportsSkipAssignment && isLeader(group, memberId);
  transition.reply({
    memberId,
    generationId: group.generationId,
    protocolType: group.protocolType,
    protocolName: group.protocolName,
    // An older client would compute a needless assignment if it saw itself as leader, so it gets the old
    // leader ID.
    leader: (supportsSkipAssignment ? group.leaderId : previousLeaderId) ?? '',
    skipAssignment: isSkippingLeader,
    members: isSkippingLeader ? joinedMembers(group) : [],
  });
}
