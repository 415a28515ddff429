// Tests replica placement and leadership while all nodes are running.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import type { AdminSuite } from './admin-suite.ts';

export function placementTests(suite: AdminSuite): void {
  void describe('placement', () => {
    suite.test('reassigns replicas and elects the preferred leader', async ({ admin }) => {
      const topic = 'moved';
      await admin.topics.create({
        topic,
        assignments: [
          [0, 1],
          [1, 0],
        ],
      });
      const results = await admin.reassignments.alter([
        { topic, partition: 0, replicas: [1, 0] },
        { topic, partition: 1, replicas: [2, 0] },
        { topic, partition: 9, replicas: [0] },
      ]);
      assert.deepEqual(
        [...results].map(({ item, error }) => [item.partition, error?.code]),
        [
          [0, undefined],
          [1, undefined],
          [9, 'UNKNOWN_TOPIC_OR_PARTITION'],
        ],
      );
      await eventually(async () => assert.deepEqual(await admin.reassignments.list(), []));
      await assert.rejects(
        admin.reassignments.alter(
          { topic, partition: 1, replicas: [2] },
          { allowReplicationFactorChange: false },
        ),
        { code: 'INVALID_REPLICATION_FACTOR' },
      );
      await assert.rejects(admin.reassignments.alter({ topic, partition: 0, replicas: [77] }), {
        code: 'INVALID_REPLICA_ASSIGNMENT',
      });
      await eventually(async () => {
        const { partitions } = await admin.topics.describe(topic);
        assert.deepEqual(
          partitions.map(({ replicas, leader }) => [replicas, leader]),
          [
            [[1, 0], 0],
            [[2, 0], 2],
          ],
        );
      });
      const elected = await admin.reassignments.electLeaders('preferred', [
        { topic, partition: 0 },
        { topic, partition: 1 },
        { topic, partition: 7 },
      ]);
      assert.deepEqual(
        [...elected].map(({ item, error }) => [item.partition, error?.code]),
        [
          [0, undefined],
          [7, 'UNKNOWN_TOPIC_OR_PARTITION'],
        ],
        'partition 1 needs no election',
      );
      await eventually(async () =>
        assert.equal((await admin.topics.describe(topic)).partitions[0]?.leader, 1),
      );
      assert.deepEqual((await admin.reassignments.electLeaders('preferred', 'all')).errors, []);
    });

    suite.test('moves replicas between the log directories of a broker', async ({ kafka, admin }) => {
      const topic = 'between-directories';
      const partition = 0;
      await admin.topics.create({ topic, assignments: [[0]] });
      const currentLogDir = async (): Promise<string> => {
        const described = await admin.logDirs.describe([0], { partitions: [{ topic, partition }] });
        const dirs = described.orThrow()[0]!;
        assert.deepEqual(dirs.map(({ path }) => path).sort(), [...kafka.logDirs(0)].sort());
        assert.ok(dirs.every(({ error, totalBytes, cordoned }) => !error && totalBytes > 0 && !cordoned));
        const hosting = dirs.filter(({ replicas }) => replicas.some(({ isFuture }) => !isFuture));
        assert.equal(hosting.length, 1);
        return hosting[0]!.path;
      };
      let from = '';
      await eventually(async () => void (from = await currentLogDir()));
      const to = kafka.logDirs(0).find((path) => path !== from)!;
      const moved = await admin.logDirs.move([
        { topic, partition, broker: 0, path: to },
        { topic: 'nowhere', partition: 0, broker: 0, path: to },
        { topic, partition: 5, broker: 0, path: '/no/such/directory' },
      ]);
      assert.deepEqual(
        [...moved].map(({ error }) => error?.code),
        [undefined, 'UNKNOWN_TOPIC_OR_PARTITION', 'LOG_DIR_NOT_FOUND'],
      );
      await eventually(async () => assert.equal(await currentLogDir(), to));
      // A broker without the replica records the target directory, and immediately returns
      // REPLICA_NOT_AVAILABLE.
      await assert.rejects(
        admin.logDirs.move({ topic, partition, broker: 1, path: kafka.logDirs(1)[1] }, { timeout: 300_000 }),
        { code: 'REPLICA_NOT_AVAILABLE' },
      );
      await admin.reassignments.alter({ topic, partition, replicas: [1] });
      await eventually(async () => {
        const dirs = await admin.logDirs.describe([1], { partitions: [{ topic, partition }] });
        const [targetDir] = dirs.orThrow()[0]!.filter(({ replicas }) => replicas.length > 0);
        assert.equal(targetDir?.path, kafka.logDirs(1)[1]);
      });
    });

    suite.test('describes several topics across multiple pages', async ({ admin }) => {
      const topics = ['paged-a', 'paged-b', 'paged-c'];
      await admin.topics.create(topics.map((topic) => ({ topic, partitions: 7, replicationFactor: 1 })));
      await eventually(async () => {
        const described = await admin.topics.describe([...topics, 'paged-nowhere'], { pageSize: 5 });
        assert.deepEqual(
          described.values.map(({ name, partitions }) => [name, partitions.length]),
          topics.map((name) => [name, 7]),
        );
        assert.ok(described.values.every(({ partitions }) => partitions.every(({ leader }) => leader >= 0)));
        assert.deepEqual(described.values[0]?.partitions[0]?.eligibleLeaders, []);
        assert.equal(described.get('paged-nowhere')?.error?.code, 'UNKNOWN_TOPIC_OR_PARTITION');
      });
      const ids = (await admin.topics.describe(topics)).values.map(({ id }) => ({ id: id! }));
      assert.deepEqual(
        (await admin.topics.describe(ids)).values.map(({ name }) => name),
        topics,
      );
      (await admin.topics.delete(ids)).orThrow();
      await eventually(async () =>
        assert.ok(!(await admin.topics.list()).some(({ name }) => topics.includes(name))),
      );
    });

    suite.test('Apache Kafka keeps no deleted topics', async ({ admin }) => {
      assert.deepEqual(await admin.topics.listDeleted(), []);
      await assert.rejects(admin.topics.undelete('gone'), { code: 'UNSUPPORTED_BY_BROKER' });
    });
  });
}
