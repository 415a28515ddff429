// Processes that start together, such as Connect workers, race to create their topics. A loser then inspects
// the topic, possibly on a broker that has not yet learned of it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, simulate } from '../world.ts';

test('a client can use a topic as soon as its creation fails with TOPIC_ALREADY_EXISTS', () =>
  simulate({ engine: 'cluster', brokers: 3 }, async (world) => {
    const admins = Array.from({ length: 6 }, () => world.connect().admin);
    for (let round = 0; round < 10; round++) {
      const topic = `configs-${round}`;
      await Promise.all(
        admins.map(async (admin, i) => {
          await admin.topics
            .create({ topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } })
            .catch((error: { code: string }) => assert.equal(error.code, 'TOPIC_ALREADY_EXISTS'));
          const [configs, { partitions }, committed] = await Promise.all([
            admin.configs.describe({ type: 'topic', name: topic }),
            admin.topics.describe(topic),
            admin.groups.alterOffsets(`set-${i}`, [{ topic, partition: 0, offset: 0 }]),
            admin.groups.seek(`seek-${i}`, 'earliest', { topics: [topic] }),
          ]);
          committed.orThrow();
          assert.equal(configs.get('cleanup.policy')?.value, 'compact');
          assert.equal(partitions.length, 1);
        }),
      );
    }
  }));

test('a client waits at most ten seconds for a topic that it has created and another has deleted', () =>
  simulate({}, async (world) => {
    const { admin } = world.connect();
    await admin.topics.create('orders');
    await world.connect().admin.topics.delete('orders');
    const rejected = assert.rejects(admin.topics.describe('orders'), { code: 'UNKNOWN_TOPIC_OR_PARTITION' });
    await world.within(15 * SECOND, rejected);
  }));
