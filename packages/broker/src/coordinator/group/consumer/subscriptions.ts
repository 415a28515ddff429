// Computes the subscribed topics and the target assignment of a consumer group. Members subscribe by topic
// name or by regular expression.
import { getPattern, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { groupHash } from './topic-hash.ts';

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
export function countPatternSubscribers(transition: ConsumerGroupTransition, pattern: string): number {
  let count = 0;
  for (const member of transition.members()) if (getPattern(member) === pattern) count++;
  return count;
}
