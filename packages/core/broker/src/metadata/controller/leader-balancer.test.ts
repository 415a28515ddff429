import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { BrokerImage, MetadataImage, PartitionImage } from '../../metadata-image/image.ts';
import { planMembershipChange } from './membership.ts';
import { ReplicaPlacer } from './replica-placement.ts';

const RACKS = ['a', 'b', 'c'];
const broker = (id: number): BrokerImage => ({ id, host: 'h', port: id, rack: RACKS[id % 3] as string });

const withBrokers = (image: MetadataImage, ids: Iterable<number>): MetadataImage =>
  applyChanges(image, planMembershipChange(image, [...ids].map(broker)));

const withTopic = (image: MetadataImage, count: number, replicationFactor: number): MetadataImage => {
  const name = `t${image.topics.size}`;
  const factor = Math.min(replicationFactor, image.brokers.size);
  const partitions = new ReplicaPlacer(image).place(count, factor) as readonly PartitionImage[];
  const created = {
    kind: 'topic-created',
    name,
    id: name,
    internal: false,
    partitions,
    configs: {},
  } as const;
  return applyChanges(image, [created]);
};

const partitions = (image: MetadataImage): PartitionImage[] =>
  [...image.topics.values()].flatMap((topic) => topic.partitions);

const loads = (image: MetadataImage, subset = partitions(image)): number[] =>
  [...image.brokers.keys()].map((id) => subset.filter(({ leader }) => leader === id).length);

const spread = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts);

describe('leader balancing', () => {
  it('spreads every topic evenly over the brokers, even with one replica', () => {
    let image = withBrokers(emptyImage(), [0]);
    for (const count of [12, 1, 6, 1, 1]) image = withTopic(image, count, 1);
    for (const ids of [
      [0, 1],
      [0, 1, 2],
      [1, 2],
      [0, 1, 2],
      [0, 1, 2, 3],
    ]) {
      image = withBrokers(image, ids);
      assert.ok(spread(loads(image)) <= 1, loads(image).join());
      const largest = loads(image, [...(image.topics.get('t0')?.partitions ?? [])]);
      assert.ok(spread(largest) <= 1, `t0: ${largest.join()}`);
    }
  });

  it('keeps manual placements except to balance a new broker', () => {
    const image = withBrokers(emptyImage(), [0, 1, 2]);
    const onOne = Array.from({ length: 6 }, () => ({ leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] }));
    const topic = { kind: 'topic-created', name: 't', id: 't', internal: false, configs: {} } as const;
    const placed = applyChanges(image, [{ ...topic, partitions: onOne }]);
    assert.deepEqual(loads(withBrokers(placed, [0, 1, 2])), [6, 0, 0]);
    assert.deepEqual(loads(withBrokers(placed, [0, 1])), [6, 0]);
    assert.deepEqual(loads(withBrokers(placed, [0, 1, 2, 3])), [5, 0, 0, 1]);
  });

  it('keeps every partition led, epochs monotonic, loads roughly equal and moves minimal', () => {
    const topic = fc.tuple(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 3 }));
    const step = fc.record({ id: fc.integer({ min: 0, max: 5 }), topic: fc.option(topic, { freq: 3 }) });
    fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 25 }), (steps) => {
        let image = withBrokers(emptyImage(), [0]);
        for (const { id, topic } of steps) {
          if (topic !== null && image.brokers.size > 0) image = withTopic(image, ...topic);
          const before = image;
          const live = new Set(before.brokers.keys());
          const joins = !live.delete(id);
          if (joins) live.add(id);
          image = withBrokers(before, live);
          if (live.size > 0) assertInvariants(before, image, id, joins);
        }
      }),
      { numRuns: 300 },
    );
  });
});

function assertInvariants(before: MetadataImage, image: MetadataImage, id: number, joins: boolean): void {
  const old = partitions(before);
  const current = partitions(image);
  for (const [index, { leader, leaderEpoch, replicas, isr }] of current.entries()) {
    const previous = old[index] as PartitionImage;
    assert.ok(isr.includes(leader));
    assert.deepEqual(
      isr,
      replicas.filter((each) => image.brokers.has(each)),
    );
    assert.equal(new Set(replicas).size, replicas.length);
    const sameLeader = leader === previous.leader && before.brokers.has(leader);
    assert.equal(leaderEpoch, previous.leaderEpoch + (sameLeader ? 0 : 1));
  }
  const target = current.length / image.brokers.size;
  const counts = loads(image);
  const leaderCount = current.filter(({ leader }) => leader === id).length;
  if (joins)
    assert.ok(
      leaderCount >= Math.floor(target) && leaderCount <= Math.ceil(target),
      `${leaderCount} of ${counts.join()}`,
    );
  // Failover picks among the remaining replicas, which may already be busy.
  assert.ok(Math.max(...counts) <= 2 * (Math.ceil(target) + 1), counts.join());
  const moved = current.filter(({ leader }, index) => leader !== old[index]?.leader).length;
  const previouslyLed = old.filter(({ leader }) => leader === id).length;
  assert.ok(moved <= (joins ? Math.ceil(target) : previouslyLed), `${moved} moved`);
}
