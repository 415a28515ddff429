import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ZERO_UUID } from '@moldau/protocol';
import type { ClusterImage } from '../cluster/cluster.ts';
import { PartitionLeaders } from './partition-leaders.ts';
import { sharePartitionKey, ShareSession } from './share-session.ts';

const imageOf = (...leaders: number[]) =>
  ({
    topics: new Map([['t', { partitions: leaders.map((leader) => ({ leader })) }]]),
  }) as unknown as ClusterImage;

void it('visits the partitions of a share fetch only after a change', () => {
  let visits = 0;
  const assigned = [0, 1, 2].map((partition) => ({
    topic: 't',
    partition: {
      partition,
      get topicId() {
        visits++;
        return ZERO_UUID;
      },
    },
  }));
  const leaders = new PartitionLeaders();
  const session = new ShareSession();
  const fetch = (...inputs: Parameters<PartitionLeaders['group']>): number[][] => {
    const { added, forgotten } = session.fetch(leaders.group(...inputs).byLeader.get(1)!);
    session.succeeded();
    return [added, forgotten].map((list) => list.map(({ partition }) => partition));
  };
  const image = imageOf(1, 1, 1);
  assert.deepEqual(fetch(assigned, imageOf(1, 1, 2), []), [[0, 1], []]);
  assert.deepEqual(fetch(assigned, image, []), [[2], []]);
  visits = 0;
  assert.deepEqual([fetch(assigned, image, []), visits], [[[], []], 0]);
  assert.deepEqual(fetch(assigned, image, [sharePartitionKey(assigned[1]!.partition)]), [[], [1]]);
  assert.deepEqual(fetch(assigned, image, []), [[1], []]);
  assert.deepEqual(fetch(assigned.slice(1), image, []), [[], [0]]);
});
