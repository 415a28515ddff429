import { ASSIGNORS, type AssignorName } from './assignor.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { NO_PARTITIONS } from './member-partitions.ts';
import { subscribedTopicIds } from './subscriptions.ts';

/**
 * Computes a new target assignment if the group epoch has advanced, at most once per
 * `group.consumer.assignment.interval.ms`. Changes within the interval are picked up by a later heartbeat.
 */
export function maybeUpdateTargetAssignment(transition: ConsumerGroupTransition): void {
  const { groupEpoch, assignmentEpoch, assignedAtMs } = transition.epochs;
  if (assignmentEpoch >= groupEpoch) return;
  const { assignmentIntervalMs } = transition.config.consumer.forGroup(transition.groupId);
  const isTooSoon = transition.context.nowMs < assignedAtMs + assignmentIntervalMs;
  if (assignedAtMs !== 0 && assignmentIntervalMs !== 0 && isTooSoon) return;
  const partitions = new Map<string, number>();
  const members = [...transition.members()].map((member) => ({
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    topicIds: subscribedTopicIds(transition, member),
    current: transition.target(member.memberId),
  }));
  const targets = ASSIGNORS[preferredAssignor(transition)](members, (topicId) => {
    let count = partitions.get(topicId);
    if (count === undefined) {
      count = transition.topics.topic(transition.topics.topicName(topicId) ?? '')?.partitions ?? 0;
      partitions.set(topicId, count);
    }
    return count;
  });
  for (const { memberId } of members) transition.putTarget(memberId, targets.get(memberId) ?? NO_PARTITIONS);
  transition.markTargetCurrent();
}

/** Returns the assignor that most members request, or the first configured one if none does. */
export function preferredAssignor(group: {
  members(): Iterable<{ readonly serverAssignor: string | null }>;
  readonly config: { readonly consumer: { readonly assignors: readonly AssignorName[] } };
}): AssignorName {
  const votes = new Map<string, number>();
  for (const { serverAssignor } of group.members())
    if (serverAssignor !== null) votes.set(serverAssignor, (votes.get(serverAssignor) ?? 0) + 1);
  const { assignors } = group.config.consumer;
  let preferred = assignors[0] ?? 'uniform';
  for (const name of assignors) if ((votes.get(name) ?? 0) > (votes.get(preferred) ?? 0)) preferred = name;
  return preferred;
}
