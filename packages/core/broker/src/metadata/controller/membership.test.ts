import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { planMembershipChange } from './membership.ts';
import type { BrokerImage, MetadataImage, PartitionImage } from '../../metadata-image/image.ts';

const brokers = (count: number): BrokerImage[] =>
  Array.from({ length: count }, (_, id) => ({ id, host: 'h', port: id, rack: null }));
const withReplicas = (...lists: number[][]): MetadataImage =>
  applyChanges(emptyImage(), [
    {
      kind: 'topic-created',
      name: 't',
      id: 'id',
      internal: false,
      partitions: lists.map((replicas): PartitionImage => ({
        leader: replicas[0] as number,
        leaderEpoch: 0,
        replicas,
        isr: replicas,
      })),
      configs: {},
    },
  ]);
const withBrokers = (image: MetadataImage, count: number): MetadataImage =>
  applyChanges(image, planMembershipChange(image, brokers(count)));
const partitions = (image: MetadataImage): (readonly PartitionImage[])[0][] => [
  ...(image.topics.get('t')?.partitions ?? []),
];

describe('a membership change', () => {
  it('changes no partition if the brokers are the same', () => {
    const image = withBrokers(withReplicas([0, 1], [1, 0]), 2);
    assert.deepEqual(
      planMembershipChange(image, brokers(2)).map(({ kind }) => kind),
      ['brokers-set'],
    );
  });

  it('fails over with a new epoch and restores the preferred leader when it returns', () => {
    const [, lost] = partitions(withBrokers(withReplicas([0, 1], [1, 0]), 1));
    assert.deepEqual(lost, { leader: 0, leaderEpoch: 1, replicas: [1, 0], isr: [0] });
    const [, back] = partitions(withBrokers(withBrokers(withReplicas([0, 1], [1, 0]), 1), 2));
    assert.deepEqual(back, { leader: 1, leaderEpoch: 2, replicas: [1, 0], isr: [1, 0] });
  });

  it("keeps a queue's priorities on one broker", () => {
    let image = withReplicas([2]);
    const created = { kind: 'topic-created', internal: false, partitions: partitions(image) } as const;
    const configs = { 'moldau.share.priority': '1' };
    image = applyChanges(
      image,
      ['t.high', 't.low'].map((name) => ({ ...created, name, id: name, configs })),
    );
    for (const count of [2, 1, 3]) {
      image = withBrokers(image, count);
      assert.equal(new Set([...image.topics.values()].map((topic) => topic.partitions[0]!.leader)).size, 1);
    }
  });

  it('keeps the current leader if rebalancing is disabled', () => {
    const image = withBrokers(withReplicas([1, 0]), 1);
    const [back] = partitions(
      applyChanges(image, planMembershipChange(image, brokers(2), { rebalance: false })),
    );
    assert.deepEqual(back, { leader: 0, leaderEpoch: 1, replicas: [1, 0], isr: [1, 0] });
  });

  it('spreads partitions whose replicas are all gone over the live brokers', () => {
    const after = partitions(withBrokers(withReplicas([2], [3], [2], [3]), 2));
    assert.deepEqual(
      after.map(({ leader, leaderEpoch }) => [leader, leaderEpoch]),
      [
        [0, 1],
        [1, 1],
        [0, 1],
        [1, 1],
      ],
    );
  });

  it('gives every partition a live leader and bumps the epoch on every leader change', () => {
    const replicas = fc.uniqueArray(fc.integer({ min: 0, max: 4 }), { minLength: 1, maxLength: 4 });
    fc.assert(
      fc.property(
        fc.array(replicas, { minLength: 1, maxLength: 8 }),
        fc.array(fc.integer({ min: 1, max: 5 }), { maxLength: 8 }),
        (lists, brokerCounts) => {
          let image = withReplicas(...lists);
          for (const count of brokerCounts) {
            const before = partitions(image);
            const previousBrokers = image.brokers;
            image = withBrokers(image, count);
            for (const [index, after] of partitions(image).entries()) {
              assert.ok(
                image.brokers.has(after.leader) &&
                  after.isr.includes(after.leader) &&
                  after.isr.every((id) => after.replicas.includes(id)),
              );
              const previous = before[index] as PartitionImage;
              assert.equal(
                new Set(after.replicas).size,
                previous.replicas.length,
                'the replication factor is unchanged',
              );
              const sameLeader = after.leader === previous.leader && previousBrokers.has(previous.leader);
              assert.equal(after.leaderEpoch, previous.leaderEpoch + (sameLeader ? 0 : 1));
            }
          }
        },
      ),
    );
  });
});
