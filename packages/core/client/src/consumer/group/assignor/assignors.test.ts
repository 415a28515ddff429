// Property tests that hold for every assignment.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import fc from 'fast-check';

import { partitionKey } from '@moldau/primitives';
import { PartitionSet } from '../partition-set.ts';
import { resolveAssignor } from './assignors.ts';
import type { GroupAssignment, GroupTopics, MemberSubscription } from './assignor.ts';

const TOPICS = ['a', 'b', 'c'];

const idArbitrary = fc.string({
  unit: fc.constantFrom('0', '1', '9', 'a', 'b', 'f'),
  minLength: 1,
  maxLength: 6,
});

const topicsArbitrary = fc
  .dictionary(fc.constantFrom(...TOPICS), fc.integer({ min: 1, max: 9 }))
  .map((counts): GroupTopics => {
    return new Map(
      Object.entries(counts).map(([topic, count]) => [topic, Array.from({ length: count }, () => [])]),
    );
  });

const membersArbitrary = fc.uniqueArray(idArbitrary, { minLength: 1, maxLength: 8 }).chain((ids) =>
  fc.tuple(
    ...ids.map((memberId) =>
      fc.record({
        memberId: fc.constant(memberId),
        groupInstanceId: fc.constantFrom(null, `i-${memberId}`),
        topics: fc.uniqueArray(fc.constantFrom(...TOPICS)),
        owned: fc.array(
          fc.record({ topic: fc.constantFrom(...TOPICS), partition: fc.integer({ min: 0, max: 10 }) }),
        ),
        generation: fc.integer({ min: -1, max: 3 }),
        userData: fc.constantFrom(null, new Uint8Array([1, 2]), new Uint8Array([0, 0, 0, 2])),
        rack: fc.constant(null),
      }),
    ),
  ),
);

/** Asserts that each partition has at most one owner, which subscribes to its topic. */
function checkAllowed(
  topics: GroupTopics,
  members: readonly MemberSubscription[],
  assignment: GroupAssignment,
): Map<string, string> {
  const owners = new Map<string, string>();
  for (const [memberId, partitions] of assignment) {
    const subscribed = members.find((member) => member.memberId === memberId)!.topics;
    for (const partition of partitions) {
      assert.ok(subscribed.includes(partition.topic), `${memberId} subscribed to ${partition.topic}`);
      assert.ok(partition.partition < topics.get(partition.topic)!.length, 'the partition exists');
      assert.ok(!owners.has(partitionKey(partition)), `${partitionKey(partition)} has one owner`);
      owners.set(partitionKey(partition), memberId);
    }
  }
  return owners;
}

/** Simulates cooperative rebalances until no member has to revoke a partition. */
function converge(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment {
  let joining = members;
  for (let round = 1; ; round++) {
    const assignment = resolveAssignor('cooperative-sticky').assign(topics, joining);
    const anyRevoked = joining.some((member) => {
      const after = new PartitionSet(assignment.get(member.memberId));
      return new PartitionSet(member.owned).minus(after).length > 0;
    });
    if (!anyRevoked) return assignment;
    assert.ok(round < 4, 'the assignment converges in a few rounds');
    joining = joining.map((member) => ({
      ...member,
      owned: assignment.get(member.memberId)!,
      generation: 3 + round,
    }));
  }
}

for (const name of ['range', 'roundrobin', 'cooperative-sticky'] as const) {
  test(`${name} assigns each partition to at most one subscriber`, () => {
    fc.assert(
      fc.property(topicsArbitrary, membersArbitrary, (topics, members) => {
        const owners = checkAllowed(topics, members, resolveAssignor(name).assign(topics, members));
        if (name === 'cooperative-sticky') return;
        for (const [topic, partitions] of topics) {
          if (!members.some((member) => member.topics.includes(topic))) continue;
          for (const partition of partitions.keys()) {
            assert.ok(owners.has(partitionKey({ topic, partition })), 'every partition has an owner');
          }
        }
      }),
    );
  });
}

test('cooperative-sticky converges to a complete and balanced assignment', () => {
  fc.assert(
    fc.property(topicsArbitrary, membersArbitrary, (topics, members) => {
      const assignment = converge(topics, members);
      const owners = checkAllowed(topics, members, assignment);
      for (const [topic, partitions] of topics) {
        const subscribers = members.filter((member) => member.topics.includes(topic));
        for (const partition of partitions.keys()) {
          const owner = owners.get(partitionKey({ topic, partition }));
          assert.equal(owner === undefined, subscribers.length === 0);
          for (const subscriber of subscribers) {
            const gap = assignment.get(owner!)!.length - assignment.get(subscriber.memberId)!.length;
            assert.ok(gap <= 1, `${topic}-${partition} could move from ${owner} to ${subscriber.memberId}`);
          }
        }
      }
    }),
  );
});

test('cooperative-sticky moves nothing when nothing changed', () => {
  fc.assert(
    fc.property(topicsArbitrary, membersArbitrary, (topics, members) => {
      const before = converge(topics, members);
      const rejoining = members.map((member) => ({
        ...member,
        owned: before.get(member.memberId)!,
        generation: 9,
      }));
      const after = resolveAssignor('cooperative-sticky').assign(topics, rejoining);
      for (const [memberId, partitions] of before) {
        assert.ok(new PartitionSet(partitions).equals(new PartitionSet(after.get(memberId))));
      }
    }),
  );
});

test('cooperative-sticky moves only the partitions of a member that leaves', () => {
  fc.assert(
    fc.property(
      topicsArbitrary,
      fc.uniqueArray(idArbitrary, { minLength: 2, maxLength: 8 }),
      (topics, ids) => {
        const joining = ids.map((memberId): MemberSubscription => ({
          memberId,
          groupInstanceId: null,
          topics: TOPICS,
          owned: [],
          generation: -1,
          userData: null,
          rack: null,
        }));
        const before = converge(topics, joining);
        const remaining = joining
          .slice(1)
          .map((member) => ({ ...member, owned: before.get(member.memberId)!, generation: 4 }));
        const after = converge(topics, remaining);
        for (const { memberId } of remaining) {
          assert.deepEqual(
            new PartitionSet(before.get(memberId)).minus(new PartitionSet(after.get(memberId))),
            [],
          );
        }
      },
    ),
  );
});
