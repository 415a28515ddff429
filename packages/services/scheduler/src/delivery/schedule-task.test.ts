import assert from 'node:assert/strict';
import { test } from 'node:test';
import { uuidToString } from '@moldau/protocol';
import { MemoryCluster, TOPIC } from '../../test-support/memory-cluster.ts';
import { readCheckpoints, writeCheckpoint } from '../log/checkpoint.ts';

const HOUR = 3_600_000;

const readCheckpoint = async ({ kafka }: MemoryCluster) => (await readCheckpoints(kafka, [TOPIC])).get(TOPIC);

test('is idle once it has read up to an offset and delivered what is due', async () => {
  const cluster = new MemoryCluster();
  cluster.schedule('a', 1000);
  const task = cluster.startTask();
  assert.deepEqual(task.status, { state: 'starting', pending: undefined, failed: undefined, overdueMs: 0 });
  assert.equal(task.isIdle(0), false);
  await cluster.runFor(500);
  assert.deepEqual(task.status, { state: 'running', pending: 1, failed: 0, overdueMs: 0 });
  assert.deepEqual([task.isIdle(1), task.isIdle(2)], [true, false]);
  cluster.clock.jump(500);
  assert.equal(task.isIdle(1), false);
  await cluster.runFor(10);
  assert.deepEqual([task.isIdle(1), cluster.delivered], [true, ['a']]);
});

test('follows its memory limit, and returns the memory and its producer when it stops', async () => {
  const cluster = new MemoryCluster();
  for (let index = 0; index < 100; index++) cluster.schedule(`${index}`, HOUR);
  let maxBytes = 100_000;
  let usedBytes = 0;
  const task = cluster.startTask({ maxBytes: () => maxBytes, onUsage: (bytes) => (usedBytes = bytes) });
  await cluster.runFor(100);
  assert(usedBytes > 5000);
  maxBytes = 2000;
  task.enforceLimit();
  assert(usedBytes > 0 && usedBytes <= 2000);
  await cluster.run(task.stop());
  assert.deepEqual(
    [usedBytes, cluster.producers.map(({ isClosed }) => isClosed), cluster.logged],
    [0, [true], []],
  );
});

test('delivers more schedules than fit into its window, in order', async () => {
  const cluster = new MemoryCluster();
  const delays = Array.from({ length: 60 }, (_, index) => (index * 17) % 60);
  for (const delay of delays) cluster.schedule(`${delay}`, delay * 100);
  cluster.startTask({ maxBytes: () => 1500 });
  await cluster.runFor(6100);
  assert.deepEqual(
    cluster.delivered.map(Number),
    delays.toSorted((a, b) => a - b),
  );
});

test('writes a changed checkpoint once per second, and an unchanged one every hour', async () => {
  const cluster = new MemoryCluster();
  const dueMs = cluster.clock.now() + 5 * HOUR;
  cluster.startTask();
  await cluster.runFor(100);
  cluster.schedule('a', 5 * HOUR - 100);
  await cluster.runFor(800);
  assert.equal(cluster.checkpointWrites, 1);
  await cluster.runFor(200);
  assert.partialDeepStrictEqual(await readCheckpoint(cluster), {
    floor: { point: { dueMs, offset: 0 }, endOffset: 1 },
    pending: 1,
    problem: null,
  });
  await cluster.runFor(HOUR - 10_000);
  assert.equal(cluster.checkpointWrites, 2);
  await cluster.runFor(20_000);
  assert.equal(cluster.checkpointWrites, 3);
});

test('publishes why it cannot deliver in the checkpoint', async () => {
  const cluster = new MemoryCluster();
  cluster.partitions = undefined;
  cluster.schedule('a', 0);
  cluster.startTask();
  await cluster.runFor(2000);
  assert.match((await readCheckpoint(cluster))!.problem!, /does not exist/);
});

for (const [owner, reloads] of [
  ['this topic', 1],
  ['an earlier topic', 0],
] as const)
  test(`delivers a schedule that a checkpoint of ${owner} excludes`, async () => {
    const cluster = new MemoryCluster();
    cluster.schedule('a', 0);
    const topicId = reloads === 1 ? uuidToString(cluster.topicId!) : 'other';
    const floor = { point: { dueMs: cluster.clock.now() + 1, offset: 0 }, endOffset: 1 };
    const checkpoint = { topicId, floor, pending: 0, isExact: true, failed: 0, problem: null };
    await writeCheckpoint(cluster.kafka, TOPIC, checkpoint, cluster.signal);
    cluster.startTask();
    await cluster.runFor(1000);
    assert.deepEqual([cluster.delivered, cluster.logged.length], [['a'], reloads]);
  });

test('is stalled until the schedule topic has one partition and safe configs', async () => {
  const cluster = new MemoryCluster();
  cluster.topicPartitions = 2;
  cluster.configs['cleanup.policy'] = 'delete';
  const task = cluster.startTask();
  await cluster.runFor(6000);
  assert.match(task.status.reason!, /has 2 partitions/);
  cluster.topicPartitions = 1;
  await cluster.runFor(7000);
  assert.match(task.status.reason!, /cleanup.policy=compact/);
  cluster.configs['cleanup.policy'] = 'compact';
  await cluster.runFor(7000);
  assert.equal(task.status.state, 'running');
});
