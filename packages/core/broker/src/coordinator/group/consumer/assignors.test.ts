// Both assignors give every partition of a subscribed topic to one subscriber. `uniform` also minimizes
// movement.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ASSIGNORS, type MemberSubscription } from './assignors.ts';
import { countPartitions, eachPartition, type TargetPartitions } from '../member-partitions.ts';

const TOPICS = ['t0', 't1', 't2', 't3'];
const partitionCounter = (counts: readonly number[]) => (topicId: string) =>
  counts[TOPICS.indexOf(topicId)] ?? 0;

const subscriber = (memberId: string, topics: readonly string[], current: TargetPartitions = new Map()) =>
  ({ memberId, groupInstanceId: null, topicIds: new Set(topics), current }) satisfies MemberSubscription;

const groups = fc.record({
  counts: fc.array(fc.integer({ min: 0, max: 9 }), { minLength: 4, maxLength: 4 }),
  rounds: fc.array(
    fc.array(fc.tuple(fc.integer({ min: 0, max: 9 }), fc.subarray(TOPICS)), { minLength: 1, maxLength: 8 }),
    { minLength: 1, maxLength: 3 },
  ),
});

for (const [name, assign] of Object.entries(ASSIGNORS)) {
  test(`${name}: assigns each partition to exactly one subscriber of its topic`, () => {
    fc.assert(
      fc.property(groups, ({ counts, rounds }) => {
        let targets: ReadonlyMap<string, TargetPartitions> = new Map();
        for (const round of rounds) {
          const members = [...new Map(round)].map(([id, topics]) =>
            subscriber(`m${id}`, topics, targets.get(`m${id}`)),
          );
          targets = assign(members, partitionCounter(counts));
          const assigned = members.flatMap(({ memberId, topicIds }) =>
            [...eachPartition(targets.get(memberId) ?? new Map())].map(([topicId, partition]) => {
              assert(topicIds.has(topicId));
              return `${topicId}-${partition}`;
            }),
          );
          const subscribed = new Set(members.flatMap(({ topicIds }) => [...topicIds]));
          const all = [...subscribed].flatMap((topicId) =>
            Array.from(
              { length: partitionCounter(counts)(topicId) },
              (_, partition) => `${topicId}-${partition}`,
            ),
          );
          assert.deepEqual(assigned.toSorted(), all.toSorted());
        }
      }),
    );
  });
}

test('uniform: with equal subscriptions, sizes differ by at most one and partitions move only to the new member', () => {
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 4, maxLength: 4 }),
      fc.integer({ min: 1, max: 7 }),
      (counts, size) => {
        const ids = Array.from({ length: size }, (_, at) => `m${at}`);
        const before = ASSIGNORS.uniform(
          ids.map((id) => subscriber(id, TOPICS)),
          partitionCounter(counts),
        );
        const after = ASSIGNORS.uniform(
          [...ids, 'm9'].map((id) => subscriber(id, TOPICS, before.get(id))),
          partitionCounter(counts),
        );
        const sizes = [...after.values()].map(countPartitions);
        assert(Math.max(...sizes) - Math.min(...sizes) <= 1, sizes.join(' '));
        for (const id of ids)
          for (const [topicId, partition] of eachPartition(after.get(id) ?? new Map()))
            assert(before.get(id)?.get(topicId)?.has(partition), `${id} was given ${topicId}-${partition}`);
      },
    ),
  );
});

test('uniform: members above their quota keep their lowest partitions', () => {
  const joined = ['a', 'b', 'c'].map((_, last, ids) => ids.slice(0, last + 1));
  let targets: ReadonlyMap<string, TargetPartitions> = new Map();
  const assignments = joined.map((ids) => {
    const members = ids.map((id) => subscriber(id, ['t0'], targets.get(id)));
    targets = ASSIGNORS.uniform(members, partitionCounter([6, 0, 0, 0]));
    return ids.map((id) => [...(targets.get(id)?.get('t0') ?? [])].join(' '));
  });
  assert.deepEqual(assignments, [['0 1 2 3 4 5'], ['0 1 2', '3 4 5'], ['0 1', '3 4', '2 5']]);
});

test('range: orders static members first and gives the remainder to the first members', () => {
  const members = [
    subscriber('b', ['t0']),
    subscriber('a', ['t0', 't1']),
    { ...subscriber('z', ['t0']), groupInstanceId: 'i' },
  ];
  const targets = ASSIGNORS.range(members, partitionCounter([8, 2, 0, 0]));
  assert.deepEqual(
    targets,
    new Map([
      ['z', new Map([['t0', new Set([0, 1, 2])]])],
      [
        'a',
        new Map([
          ['t0', new Set([3, 4, 5])],
          ['t1', new Set([0, 1])],
        ]),
      ],
      ['b', new Map([['t0', new Set([6, 7])]])],
    ]),
  );
});
