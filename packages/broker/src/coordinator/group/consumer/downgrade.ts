// Converts a consumer group back to a classic group when only classic members remain.
//
// Invariants: the classic group skips the rebalance only if every member already owns its target assignment.
import { emptyGroup, selectProtocol, type ClassicGroup } from '../classic-group.ts';
import { CONSUMER_PROTOCOL_TYPE, computeSubscribedTopics } from '../consumer-subscription.ts';
import { GroupMembers } from '../group-members.ts';
import { ClassicGroupTransition } from '../group-transition.ts';
import { prepareRebalance } from '../rebalance.ts';
import { consumerGroupTombstones } from './consumer-deletion.ts';
import { isReconciledTo, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { writeAssignment } from './embedded-protocol.ts';

/**
 * Returns the classic group, or undefined if the group must remain a consumer group.
 * @param removed the members that leave. Empty if a classic member replaces a static member.
 */
export function downgrade(
  transition: ConsumerGroupTransition,
  removed: ReadonlySet<string>,
): ClassicGroupTransition | undefined {
  const { context, config, groupId, epochs } = transition;
  const { migrationPolicy } = config.consumer;
  const members = [...transition.members()].filter(({ memberId }) => !removed.has(memberId));
  if (members.length === 0 || members.length > config.maxGroupSize) return undefined;
  if (members.some(({ classic }) => classic === undefined)) return undefined;
  if (migrationPolicy !== 'downgrade' && migrationPolicy !== 'bidirectional') return undefined;
  const empty = emptyGroup(groupId, context.nowMs);
  const classic = new ClassicGroupTransition(empty, context, config);
  classic.records.push(...consumerGroupTombstones(transition.before));
  const group: ClassicGroup = {
    ...empty,
    state: 'Stable',
    generationId: epochs.groupEpoch,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    leaderId: members[0]?.memberId ?? null,
    members: GroupMembers.of(members.map((member) => toClassicMember(transition, member))),
  };
  const withProtocol = { ...group, protocolName: selectProtocol(group) ?? null };
  classic.update({ ...withProtocol, subscribedTopics: computeSubscribedTopics(withProtocol) });
  for (const { memberId, sessionTimeoutMs } of classic.group.members.values())
    classic.startSession(memberId, sessionTimeoutMs);
  if (removed.size === 0 && members.every((member) => isReconciledTo(member, epochs.groupEpoch))) {
    classic.store();
    return classic;
  }
  prepareRebalance(classic);
  classic.storeRebalancing();
  return classic;
}

const toClassicMember = (
  transition: ConsumerGroupTransition,
  { memberId, groupInstanceId, clientId, clientHost, rebalanceTimeoutMs, classic }: ConsumerMember,
) => {
  const { sessionTimeoutMs = 0, protocols = [] } = classic ?? {};
  const subscription = protocols[0]?.metadata ?? new Uint8Array(2);
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs,
    protocols,
    assignment: writeAssignment(transition.topics, transition.target(memberId), subscription),
    isNew: false,
    awaitingJoin: undefined,
    awaitingSync: undefined,
  };
};
