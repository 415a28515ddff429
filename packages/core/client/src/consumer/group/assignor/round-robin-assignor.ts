// The `roundrobin` assignor. It assigns all partitions, sorted by topic, to the members in turn, skipping
// members that do not subscribe to the topic.

import assert from 'node:assert/strict';

import {
  byInstanceThenMember,
  type Assignor,
  type GroupAssignment,
  type GroupTopics,
  type MemberSubscription,
} from './assignor.ts';

export const roundRobinAssignor: Assignor = {
  name: 'roundrobin',
  cooperative: false,
  userData: () => null,
  assign: assignRoundRobin,
};

function assignRoundRobin(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment {
  const assignment: GroupAssignment = new Map(members.map((member) => [member.memberId, []]));
  const ring = members
    .toSorted(byInstanceThenMember)
    .map(({ memberId, topics: subscribed }) => ({ memberId, subscribed: new Set(subscribed) }));
  const subscribedTopics = new Set(members.flatMap((member) => member.topics));
  let next = 0;
  for (const topic of [...topics.keys()].toSorted()) {
    if (!subscribedTopics.has(topic)) continue;
    for (const partition of topics.get(topic)!.keys()) {
      while (!ring[next]!.subscribed.has(topic)) next = (next + 1) % ring.length;
      const memberPartitions = assignment.get(ring[next]!.memberId);
      assert(memberPartitions !== undefined, 'every member has a list');
      memberPartitions.push({ topic, partition });
      next = (next + 1) % ring.length;
    }
  }
  return assignment;
}
