// Tests the producer's `rack` option (KIP-1123).
import assert from 'node:assert/strict';
import test from 'node:test';

import { forEachSeed } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { createProducer } from './producer.ts';

for (const partitioner of ['default', 'round-robin'] as const)
  test(`the ${partitioner} partitioner prefers the leaders in its rack while there are any`, () =>
    forEachSeed(async (simulation) => {
      const cluster = new ScriptedCluster(simulation, { brokers: 2, racks: ['a', 'b'] });
      const partitions = cluster.topic(
        't',
        [1, 2, 1, 2].map((leader) => ({ leader, epoch: 0 })),
      );
      await cluster.listen();
      await using client = cluster.client();
      const producer = createProducer(client, { rack: 'b', partitioner });
      const usedPartitions = async (hasKeys = false): Promise<Set<number>> => {
        const used = new Set<number>();
        for (let i = 0; i < 16; i++)
          used.add((await producer.send('t', { key: hasKeys ? `${i}` : null, value: 'v' })).partition);
        return used;
      };
      const lead = async (...leaders: number[]): Promise<void> => {
        for (const [i, partition] of partitions.entries())
          Object.assign(partition, { leader: leaders[i], epoch: partition.epoch + 1 });
        await client.refreshMetadata();
      };
      assert.deepEqual(await usedPartitions(), new Set([1, 3]));
      if (partitioner === 'default') assert.equal((await usedPartitions(true)).size, 4);
      await lead(1, 1, 2, 1);
      assert.deepEqual(await usedPartitions(), new Set([2]));
      await lead(1, 1, 1, 1);
      assert.equal((await usedPartitions()).size, 4);
      await producer.close();
    }));
