import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { partitionForKey } from '@moldau/client/records';
import { overrideLimits } from '@moldau/primitives';
import { MemoryCluster, TARGET, TOPIC } from '../../test-support/memory-cluster.ts';
import { listSchedules } from '../admin/schedules.ts';

const listFailed = async (cluster: MemoryCluster) =>
  (
    await cluster.run(listSchedules(cluster.kafka, TARGET, 10, { signal: cluster.signal, timeout: 1000 }))
  ).filter(({ error }) => error !== null);
const batchSizes = ({ deliveries }: MemoryCluster): number[] => deliveries.map(({ length }) => length);

test("delivers the due schedules in order in one transaction, with the broker's time", async () => {
  const cluster = new MemoryCluster();
  const nowMs = cluster.clock.now();
  cluster.schedule('b', -10, { timestamp: 5, partition: 0 });
  cluster.schedule('a', -20, { key: Buffer.from('k'), headers: [{ key: 'h', value: null }] });
  cluster.schedule('later', 1000);
  const lateness: number[] = [];
  const task = cluster.startTask({ onDelivered: (ms) => lateness.push(Math.round(ms / 10)) });
  await cluster.runFor(500);
  assert.deepEqual(cluster.deliveries, [
    [
      { key: Buffer.from('k'), value: Buffer.from('a'), headers: [['h', null]], timestamp: nowMs + 3 },
      { key: null, value: Buffer.from('b'), headers: [], partition: 0, timestamp: 5 },
    ],
  ]);
  assert.deepEqual([task.delivered, lateness], [2, [2, 1]]);
});

for (const [limit, value, sizes] of [
  ['scheduler.batch-records', 2, [2, 2, 1]],
  ['scheduler.batch-bytes', 1, [1, 1, 1, 1, 1]],
  ['scheduler.batch-headers', 3, [3, 2]],
  ['scheduler.batch-headers', 0, [1, 1, 1, 1, 1]],
] as const)
  test(`limits a batch if ${limit} is ${value}`, async () => {
    using _limits = overrideLimits(({ name, usual }) => (name === limit ? value : usual));
    const cluster = new MemoryCluster();
    for (const id of 'abcde') cluster.schedule(id, 0);
    cluster.startTask();
    await cluster.runFor(1000);
    assert.deepEqual([cluster.delivered.join(''), batchSizes(cluster)], ['abcde', sizes]);
  });

test("skips no occurrence of a repeat while its clock is ahead of the broker's", async () => {
  const cluster = new MemoryCluster();
  cluster.brokerLagMs = 3000;
  cluster.schedule('a', 0, { repeat: { rule: { every: 1000 }, isStarted: false } });
  const task = cluster.startTask();
  await cluster.runFor(8500);
  assert.deepEqual([cluster.delivered.length, task.delivered], [5, 5]);
});

test('delivers a large record whole and alone', async () => {
  const cluster = new MemoryCluster();
  const values = ['a', 'b', 'x'.repeat(2000), 'c'];
  for (const value of values) cluster.schedule(value[0]!, 0, { value: Buffer.from(value) });
  cluster.startTask({ maxBytes: () => 8000 });
  await cluster.runFor(1000);
  assert.deepEqual([cluster.delivered, batchSizes(cluster)], [values, [2, 1, 1]]);
});

for (const [position, interruptedId] of [
  ['before', 'a'],
  ['between', 'b'],
] as const)
  test(`omits a schedule that is canceled ${position} the claims`, async () => {
    const cluster = new MemoryCluster();
    for (const id of 'abc') cluster.schedule(id, 0);
    cluster.onSend = (_, { key }) => {
      if (String(key) !== interruptedId) return;
      cluster.onSend = () => {};
      cluster.cancel('b');
    };
    cluster.startTask();
    await cluster.runFor(1000);
    assert.deepEqual(cluster.delivered, ['a', 'c']);
  });

test('halves the batch if its claims are split, and doubles it after each commit', async () => {
  const cluster = new MemoryCluster();
  for (const id of 'abcdefgh') cluster.schedule(id, 0);
  let splits = 3;
  cluster.onSend = (_, { key }) => void (String(key) === 'b' && splits-- > 0 && cluster.cancel('other'));
  cluster.startTask();
  await cluster.runFor(1000);
  assert.deepEqual(batchSizes(cluster), [1, 2, 4, 1]);
});

test("waits until the broker's clock has reached the due time, without repeating its claim", async () => {
  const cluster = new MemoryCluster();
  cluster.brokerLagMs = 3000;
  cluster.schedule('a', 0);
  cluster.startTask();
  await cluster.runFor(2900);
  assert.deepEqual([cluster.delivered, cluster.endOffset], [[], 3]);
  await cluster.runFor(200);
  assert.deepEqual(cluster.delivered, ['a']);
});

test('marks the schedules that cannot be delivered as failed, and delivers the others', async () => {
  const cluster = new MemoryCluster();
  const nowMs = cluster.clock.now();
  cluster.schedule('a', 0);
  cluster.schedule('rejected', 0, { due: { delayMs: 5 } });
  cluster.schedule('b', 6);
  cluster.schedule('partition', 7, { partition: 1 });
  cluster.append([{ key: Buffer.from('invalid'), value: Buffer.from('v') }]);
  cluster.onSend = (topic, { value }) => {
    if (topic === TARGET && String(value) === 'rejected')
      throw new KafkaError('MESSAGE_TOO_LARGE', { message: 'x'.repeat(5000) });
  };
  cluster.clock.advance(10);
  const task = cluster.startTask();
  await cluster.runFor(1000);
  assert.deepEqual([cluster.delivered, task.status.failed, task.status.pending], [['a', 'b'], 3, 0]);
  assert.deepEqual(
    cluster.logged.map(({ id, code }) => [id, code]),
    [
      ['invalid', 'INVALID_DUE_TIME'],
      ['rejected', 'MESSAGE_TOO_LARGE'],
      ['partition', 'UNKNOWN_PARTITION'],
    ],
  );
  const { dueMs, value, error } = (await listFailed(cluster))[1]!;
  assert.deepEqual([dueMs, String(value), error?.length], [nowMs + 5, 'rejected', 1000]);
});

test('does not mark a schedule as failed if its partition has just been added', async (t) => {
  const cluster = new MemoryCluster();
  cluster.schedule('a', 0, { partition: 1 });
  t.mock.method(cluster.kafka.cluster, 'refreshMetadata', async () => void (cluster.partitions = 2));
  cluster.startTask();
  await cluster.runFor(1000);
  assert.deepEqual([cluster.delivered, cluster.logged], [['a'], []]);
});

test('retries an error that no single record has caused, and stops once the schedule is canceled', async () => {
  const cluster = new MemoryCluster();
  cluster.schedule('a', 0);
  cluster.onSend = (topic) => {
    if (topic !== TOPIC) throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', {});
  };
  const task = cluster.startTask();
  await cluster.runFor(10_000);
  assert.partialDeepStrictEqual(task.status, { state: 'stalled', pending: 1, failed: 0, overdueMs: 10_000 });
  cluster.cancel('a');
  await cluster.runFor(10_000);
  assert.equal(task.status.state, 'running');
  assert.deepEqual(
    cluster.logged.map(({ event }) => event),
    ['scheduler.stalled', 'scheduler.recovered'],
  );
});

test('gives up a claim after 20 s behind an open transaction, and delivers after it', async () => {
  const cluster = new MemoryCluster();
  cluster.schedule('a', 100);
  const task = cluster.startTask();
  await cluster.runFor(50);
  cluster.append([cluster.toRecord('b', 0)], { producerId: 1 });
  await cluster.runFor(19_000);
  assert.equal(task.status.state, 'running');
  await cluster.runFor(2000);
  assert.match(task.status.reason!, /beyond offset 1/);
  cluster.endTransaction(1, 'commit');
  await cluster.runFor(1000);
  assert.deepEqual(cluster.delivered.toSorted(), ['a', 'b']);
});

for (const [outageMs, reloads] of [
  [3000, 0],
  [30_000, 1],
] as const)
  test(`serves the other partitions during an outage of ${outageMs} ms, and the rest afterwards`, async () => {
    const cluster = new MemoryCluster();
    cluster.partitions = 3;
    cluster.unavailable.add(2);
    const key = ['a', 'b', 'c', 'd']
      .map((each) => Buffer.from(each))
      .find((each) => partitionForKey(each, 3) === 2)!;
    cluster.schedule('key', 0, { key });
    cluster.schedule('explicit', 0, { partition: 2 });
    cluster.schedule('any', 0);
    cluster.schedule('other', 0, { key, partition: 0 });
    const task = cluster.startTask();
    await cluster.runFor(outageMs);
    assert.deepEqual(
      cluster.deliveries.flat().map(({ partition }) => partition),
      [1, 0],
    );
    assert.equal(task.status.reason, 'These partitions of mails are unavailable: 2.');
    cluster.unavailable.clear();
    await cluster.runFor(15_000);
    assert.deepEqual(
      [cluster.delivered, task.status.state],
      [['any', 'other', 'key', 'explicit'], 'running'],
    );
    assert.equal(cluster.logged.filter(({ event }) => event === 'scheduler.reloading').length, reloads);
  });

test('reads the schedules that are set aside again if the partition count changes', async () => {
  const cluster = new MemoryCluster();
  cluster.unavailable.add(0);
  cluster.schedule('a', 0);
  cluster.startTask();
  await cluster.runFor(30_000);
  assert.deepEqual(cluster.delivered, []);
  cluster.partitions = 2;
  await cluster.runFor(10_000);
  assert.deepEqual(cluster.delivered, ['a']);
});
