// Removes members from a consumer group when they leave or time out. Their partitions are released
// immediately. The partitions are reassigned when a later heartbeat of a remaining member triggers a new
// target assignment.
import type { DecisionContext } from '../../runtime/coordinator-runtime.ts';
import type { GroupCoordinatorConfig } from '../group-coordinator-config.ts';
import { type GroupDecision, toDecision } from '../group-decision.ts';
import { type GroupError, unknownMemberError } from '../group-error.ts';
import { NO_PARTITIONS, type OwnedPartitions } from '../member-partitions.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { type ConsumerGroupStore, placeholderGroup } from './consumer-group-store.ts';
import { ConsumerGroupTransition } from './consumer-group-transition.ts';
import { validateStaticMember } from './consumer-heartbeat.ts';
import { type ConsumerMember, getPattern, LEAVE_GROUP_STATIC_MEMBER_EPOCH } from './consumer-member.ts';
import { downgrade } from './online-migration.ts';
import { computeMetadataHash, removeUnusedPattern } from './target-assignment.ts';

export interface ConsumerLeave {
  readonly memberId: string;
  /** The leave epoch: -1, or -2 for a static member that will return. */
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
}

/** Returns the member that is leaving, or an error. */
export function findLeavingConsumer(
  transition: ConsumerGroupTransition,
  { memberId, groupInstanceId }: ConsumerLeave,
): ConsumerMember | GroupError {
  if (groupInstanceId !== undefined)
    return validateStaticMember(transition.getByInstanceId(groupInstanceId), groupInstanceId, memberId);
  return transition.member(memberId) ?? unknownMemberError(transition.groupId, memberId);
}

/** Handles a static member's temporary leave. The member keeps its assignment until its session expires. */
export function leaveTemporarily(transition: ConsumerGroupTransition, member: ConsumerMember): void {
  transition.storeAssignment({
    ...member,
    memberEpoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH,
    revoking: NO_PARTITIONS,
    assigned: resetAssignmentEpochs(member.assigned),
  });
}

/**
 * Sets the assignment epoch of each partition to 0. When the static member that owns the partitions rejoins,
 * their old assignment epochs then cannot cause its offset commits to be rejected.
 */
export const resetAssignmentEpochs = (owned: OwnedPartitions): OwnedPartitions =>
  new Map(
    [...owned].map(([topicId, partitions]) => [
      topicId,
      new Map([...partitions.keys()].map((partition) => [partition, 0])),
    ]),
  );

/** Removes the members with a single group epoch bump. */
function removeMembers(transition: ConsumerGroupTransition, memberIds: ReadonlySet<string>): void {
  const removed = [...memberIds]
    .map((memberId) => transition.member(memberId))
    .filter((member) => member !== undefined);
  if (removed.length === 0) return;
  for (const member of removed) transition.removeMember(member);
  for (const pattern of new Set(removed.map(getPattern))) removeUnusedPattern(transition, pattern);
  transition.bumpEpoch(computeMetadataHash(transition));
  // An empty group has nothing to assign, so its target assignment is up to date.
  if (transition.size === 0) transition.markTargetCurrent(0);
}

interface ConsumerState {
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  readonly consumerGroups: ConsumerGroupStore;
}

/**
 * Removes the members, and returns the resulting records and replies. If all remaining members use the
 * classic protocol, converts the group back to a classic group.
 * @param response the reply to the request, or undefined if the members are removed because of a timeout
 */
export function decideRemoval(
  transition: ConsumerGroupTransition,
  removed: ReadonlySet<string>,
  response?: unknown,
): GroupDecision {
  const classicTransition = removed.size === 0 ? undefined : downgrade(transition, removed);
  if (classicTransition !== undefined) {
    if (response !== undefined) classicTransition.reply(response);
    return toDecision(classicTransition, undefined);
  }
  removeMembers(transition, removed);
  if (response !== undefined) transition.reply(response);
  // If there is no response to send, a timeout caused the removal, so mark the expired timers as handled.
  return toConsumerDecision(transition, undefined, response === undefined);
}

/** Removes the members whose timers have expired. */
export function expireMembers(
  state: ConsumerState,
  context: DecisionContext,
  groupId: string,
): GroupDecision {
  const transition = new ConsumerGroupTransition(
    state.consumerGroups.get(groupId) ?? placeholderGroup(groupId),
    context,
    state,
  );
  const removed = new Set<string>();
  for (const { memberId, kind } of state.consumerGroups.timers.expired(groupId, context.monotonicMs)) {
    const member = transition.member(memberId);
    // Ignore a revocation timer if the member is no longer UNREVOKED. A rollback may have undone the
    // revocation that started the timer.
    if (member !== undefined && (kind !== 'revocation' || member.state === 'UNREVOKED'))
      removed.add(memberId);
  }
  return decideRemoval(transition, removed);
}

/**
 * Converts a finished transition to a decision: the records, in-memory changes and replies that the
 * coordinator then applies.
 */
export function toConsumerDecision(
  { groupId, records, replies, timers, context }: ConsumerGroupTransition,
  checkedMetadata?: { readonly version: object; readonly groupEpoch: number },
  deadlinesHandled = false,
): GroupDecision {
  const change = {
    kind: 'consumer' as const,
    groupId,
    timers,
    nowMs: context.monotonicMs,
    deadlinesHandled,
    ...(checkedMetadata === undefined ? {} : { checkedMetadata }),
  };
  return { records, changes: [change], replies };
}
