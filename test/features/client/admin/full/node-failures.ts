// Tests admin operations after node failures. These tests run last because they stop nodes.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import type { AdminSuite } from './admin-suite.ts';

export function nodeFailureTests(suite: AdminSuite): void {
  void describe('after node failures', () => {
    suite.test(
      'elects an unclean leader, cancels a stuck reassignment and unregisters a broker',
      async (running) => {
        const { kafka, admin } = running;
        const fragile = 'fragile';
        const steady = 'steady';
        await admin.topics.create([
          { topic: fragile, assignments: [[1, 2]], configs: { 'min.insync.replicas': 1 } },
          { topic: steady, assignments: [[0]] },
        ]);
        const partition = async () => (await admin.topics.describe(fragile)).partitions[0]!;
        await eventually(async () => assert.deepEqual((await partition()).isr, [1, 2]));
        await kafka.stopNode(2);
        await eventually(async () => assert.deepEqual((await partition()).isr, [1]));
        await kafka.stopNode(1);
        await eventually(async () => assert.equal((await partition()).leader, -1));

        await admin.reassignments.alter({ topic: steady, partition: 0, replicas: [0, 1] });
        const moves = [{ topic: steady, partition: 0, replicas: [0, 1], adding: [1], removing: [] }];
        assert.deepEqual(await admin.reassignments.list(), moves);
        assert.deepEqual(
          await admin.reassignments.list({ partitions: [{ topic: steady, partition: 0 }] }),
          moves,
        );
        assert.deepEqual(
          await admin.reassignments.list({ partitions: [{ topic: fragile, partition: 0 }] }),
          [],
        );
        await admin.reassignments.alter({ topic: steady, partition: 0, replicas: null });
        assert.deepEqual(await admin.reassignments.list(), []);

        const preferred = await admin.reassignments.electLeaders('preferred', [
          { topic: fragile, partition: 0 },
        ]);
        assert.equal(preferred.errors[0]?.code, 'PREFERRED_LEADER_NOT_AVAILABLE');
        await kafka.startNode(2);
        await eventually(async () => {
          const results = await admin.reassignments.electLeaders('unclean', [
            { topic: fragile, partition: 0 },
          ]);
          results.orThrow();
          assert.equal((await partition()).leader, 2);
        });

        await eventually(async () => {
          const { brokers } = await admin.cluster.describe({ fenced: true });
          assert.equal(brokers.find(({ id }) => id === 1)?.fenced, true);
        });
        await admin.cluster.unregisterBroker(1);
        await eventually(async () => {
          const { brokers } = await admin.cluster.describe({ fenced: true });
          assert.deepEqual(
            brokers.map(({ id }) => id),
            [0, 2],
          );
        });
        await assert.rejects(admin.cluster.unregisterBroker(1), { code: 'BROKER_ID_NOT_REGISTERED' });
        await assert.rejects(admin.cluster.unregisterController(99), {
          code: 'CONTROLLER_ID_NOT_REGISTERED',
        });
      },
    );
  });
}
