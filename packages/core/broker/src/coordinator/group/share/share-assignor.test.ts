import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { countPartitions, type TargetPartitions } from '../member-partitions.ts';
import { assignShares, type ShareSubscriber } from './share-membership.ts';

const members = (count: number, before?: ReadonlyMap<string, TargetPartitions>): ShareSubscriber[] =>
  Array.from({ length: count }, (_, at) => ({
    memberId: `m${at}`,
    topicIds: new Set(['t', 'u']),
    current: before?.get(`m${at}`) ?? new Map(),
  }));

const createPartitions = (t: number, u: number): ReadonlyMap<string, number[]> =>
  new Map([
    ['t', Array.from({ length: t }, (_, at) => at)],
    ['u', Array.from({ length: u }, (_, at) => at)],
  ]);

test('spreads members evenly over partitions and gives every member at least one', () => {
  fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 12 }),
      fc.integer({ min: 1, max: 12 }),
      fc.nat(9),
      fc.nat(9),
      (firstCount, secondCount, t, u) => {
        let assigned = assignShares(members(firstCount), createPartitions(t + 1, u));
        // Reassign with another member count, starting from the first assignment.
        assigned = assignShares(members(secondCount, assigned), createPartitions(t + 1, u));
        const sizes = [...assigned.values()].map(countPartitions);
        const partitionCount = t + 1 + u;
        const read = [...assigned.values()].flatMap((byTopic) =>
          [...byTopic].flatMap(([id, all]) => [...all].map((one) => `${id}${one}`)),
        );
        const readers = Math.ceil(secondCount / partitionCount);
        const counts = Map.groupBy(read, (one) => one);
        assert.equal(counts.size, partitionCount);
        assert.ok([...counts.values()].every(({ length }) => length >= readers));
        assert.ok(Math.min(...sizes) >= 1);
        assert.ok(Math.max(...sizes) <= Math.ceil((partitionCount * readers) / secondCount));
      },
    ),
  );
});

test('existing members keep their partitions when a new member joins and shares one', () => {
  const one = assignShares(members(2), createPartitions(4, 0));
  const two = assignShares(members(3, one), createPartitions(4, 0));
  const kept = [...one].flatMap(([memberId, before]) =>
    [...(before.get('t') ?? [])].filter((partition) => two.get(memberId)?.get('t')?.has(partition)),
  );
  assert.equal(kept.length, 4);
  assert.equal(countPartitions(two.get('m2') ?? new Map()), 1);
});

test('assigns only partitions of subscribed topics', () => {
  const subscribers = members(2).map((member, at) => ({
    ...member,
    topicIds: new Set([at === 0 ? 't' : 'u']),
  }));
  const assigned = assignShares(subscribers, createPartitions(1, 5));
  assert.deepEqual(
    [...assigned.values()].map((byTopic) => [...byTopic].map(([id, all]) => `${id}:${all.size}`)),
    [['t:1'], ['u:5']],
  );
});
