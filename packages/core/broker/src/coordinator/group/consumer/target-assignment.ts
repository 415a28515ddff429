// Computes the subscribed topics and the target assignment of a consumer group. Members subscribe by topic
// name or by regular expression.
import { NO_PARTITIONS } from '../member-partitions.ts';
import { isWithinAssignmentInterval } from '../member-timers.ts';
import { groupHash } from '../topic-hash.ts';
import { type AssignorName, ASSIGNORS } from './assignors.ts';
import type { ConsumerGroupTransition } from './consumer-group-transition.ts';
import type { ResolvedPattern } from './consumer-group.ts';
import { type ConsumerMember, getPattern, sameTopics } from './consumer-member.ts';

/** Returns the IDs of the existing topics that the member subscribes to. */
export function subscribedTopicIds(
  transition: ConsumerGroupTransition,
  member: ConsumerMember,
): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const name of subscribedTopicNames(transition, member)) {
    const topic = transition.topics.topic(name);
    if (topic !== undefined) ids.add(topic.id);
  }
  return ids;
}

/** Hashes the current metadata of all subscribed topics. */
export function computeMetadataHash(transition: ConsumerGroupTransition): bigint {
  const hashes = new Map<string, bigint>();
  for (const member of transition.members()) {
    for (const name of subscribedTopicNames(transition, member)) {
      if (hashes.has(name)) continue;
      const hash = transition.topics.hash(name);
      if (hash !== undefined) hashes.set(name, hash);
    }
  }
  return groupHash(hashes);
}

function subscribedTopicNames(transition: ConsumerGroupTransition, member: ConsumerMember): Iterable<string> {
  const pattern = getPattern(member);
  const matched = pattern === undefined ? [] : (transition.pattern(pattern)?.topics ?? []);
  return matched.length === 0 ? member.subscribedTopics : [...member.subscribedTopics, ...matched];
}

/** Counts the members that subscribe with the regular expression. */
function countPatternSubscribers(transition: ConsumerGroupTransition, pattern: string): number {
  let count = 0;
  for (const member of transition.members()) if (getPattern(member) === pattern) count++;
  return count;
}

/**
 * Stores the matching topics of each regular expression that still has subscribers. Returns true if any set
 * of matching topics changed.
 */
export function applyPatterns(
  transition: ConsumerGroupTransition,
  matched: ReadonlyMap<string, ResolvedPattern>,
): boolean {
  let changed = false;
  for (const [pattern, resolved] of matched) {
    const before = transition.pattern(pattern);
    // Skip this result if another request has stored a newer one in the meantime.
    // A stored time in the future only shows that the wall clock has jumped back.
    const storedAtMs = before?.resolvedAtMs ?? -Infinity;
    if (storedAtMs > resolved.resolvedAtMs && storedAtMs <= transition.context.nowMs) continue;
    if (countPatternSubscribers(transition, pattern) === 0) continue;
    if (!sameTopics(before?.topics ?? [], resolved.topics)) changed = true;
    transition.putPattern(pattern, resolved);
  }
  return changed;
}

/** Deletes the stored matches of a regular expression if the expression has no subscribers left. */
export function removeUnusedPattern(transition: ConsumerGroupTransition, pattern: string | undefined): void {
  if (
    pattern !== undefined &&
    transition.pattern(pattern) !== undefined &&
    countPatternSubscribers(transition, pattern) === 0
  )
    transition.removePattern(pattern);
}

/**
 * Computes a new target assignment if the group epoch is newer than the assignment epoch, but at most once
 * per `group.consumer.assignment.interval.ms`. Changes within the interval are picked up by a later
 * heartbeat.
 */
export function maybeUpdateTargetAssignment(transition: ConsumerGroupTransition): void {
  const { groupEpoch, assignmentEpoch, assignedAtMs } = transition.epochs;
  if (assignmentEpoch >= groupEpoch) return;
  const { assignmentIntervalMs } = transition.config.consumer.forGroup(transition.groupId);
  if (isWithinAssignmentInterval(assignedAtMs, assignmentIntervalMs, transition.context.nowMs)) return;
  const partitionCounts = new Map<string, number>();
  const members = [...transition.members()].map((member) => ({
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    topicIds: subscribedTopicIds(transition, member),
    current: transition.target(member.memberId),
  }));
  const targets = ASSIGNORS[preferredAssignor(transition)](members, (topicId) => {
    let count = partitionCounts.get(topicId);
    if (count === undefined) {
      count = transition.topics.topic(transition.topics.topicName(topicId) ?? '')?.partitions ?? 0;
      partitionCounts.set(topicId, count);
    }
    return count;
  });
  for (const { memberId } of members) transition.putTarget(memberId, targets.get(memberId) ?? NO_PARTITIONS);
  transition.markTargetCurrent();
}

/**
 * Returns the configured assignor that the largest number of members request. A tie goes to the assignor that
 * comes earlier in the config. If no member requests an assignor, returns the first configured one.
 */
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
