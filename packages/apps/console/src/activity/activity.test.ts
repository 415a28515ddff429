import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Kafka } from '@moldau/client';
import { describeActivity } from '@moldau/client/admin';
import { GROUP_STALLED_AFTER_MS } from '@moldau/protocol';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { eventually } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { removeLeader } from '../../test-support/offline-partition.ts';
import { OVERVIEW_CHARTS } from '../api/overview/overview-charts.ts';
import { groupCondition } from './group-condition.ts';
import { mergeHistories, MoldauActivity } from './moldau-activity.ts';
import { interpolateTimestamp, SampledActivity } from './sampled-activity.ts';

const topics = { orders: { partitions: 3 }, secrets: { partitions: 1 } };

/** Sends ten records to the first partition of "orders". */
async function sendOrders(kafka: Kafka, timestamp?: number): Promise<void> {
  await using producer = kafka.producer();
  const record = { partition: 0, value: 'order', ...(timestamp === undefined ? {} : { timestamp }) };
  await Promise.all(Array.from({ length: 10 }, () => producer.send('orders', record)));
}

const commit = (kafka: Kafka, group: string, topic: string, offset: number) =>
  kafka.admin.groups.alterOffsets(group, [{ topic, partition: 0, offset }]);

test('both sources report the same sizes and lag, and count each of three brokers once', async () => {
  await using broker = await startBroker({ brokers: 3, topics });
  await using kafka = connect(broker.connection);
  const clock = new SimulatedClock({ startMs: Date.now() });
  await sendOrders(kafka, clock.now() - 600_000);
  await commit(kafka, 'billing', 'orders', 4);
  const [moldau, sampled] = [new MoldauActivity(kafka), new SampledActivity(kafka, clock)];
  const [reported, derived] = [
    (await moldau.topics()).get('orders')!,
    (await sampled.topics()).get('orders')!,
  ];
  assert.deepEqual([reported.records, derived.records], [10, 10]);
  assert.ok(reported.sizeBytes! > 0);
  assert.equal(reported.sizeBytes, derived.sizeBytes);
  for (const source of [moldau, sampled])
    assert.deepEqual(
      (await source.groups()).map(({ name, state, members, lag }) => [name, state, members, lag]),
      [['billing', 'Empty', 0, 6]],
    );
  assert.equal((await sampled.groups())[0]!.lagSeconds, 600);

  await sendOrders(kafka);
  await commit(kafka, 'billing', 'orders', 9);
  clock.advance(5000);
  assert.equal((await sampled.topics()).get('orders')!.recordsInPerSecond, 2);
  assert.equal((await sampled.history()).at(-1)!.metrics.recordsInPerSecond, 2, 'the commit is not counted');
  assert.equal((await sampled.groups())[0]!.recordsPerSecond, 1);
  assert.deepEqual(
    (await sampled.groupHistory('billing')).map(({ lag }) => lag),
    [6, 6, 11],
  );
});

test('Moldau reports rates, producers, connections and history', async () => {
  await using broker = await startBroker({ topics, clock: 'manual' });
  await using kafka = connect({ ...broker.connection, clientId: 'shop' });
  const activity = new MoldauActivity(kafka);
  assert.ok(await activity.isSupported());
  // Move to a sample time, so that the next interval is exactly five seconds long.
  await broker.clock.advance(10_000 - (broker.clock.now() % 5000));
  await sendOrders(kafka);
  await commit(kafka, 'billing', 'orders', 4);
  await broker.clock.advance(5000);
  assert.equal((await activity.topics()).get('orders')!.recordsInPerSecond, 2);
  assert.equal((await activity.history()).at(-1)!.metrics.recordsInPerSecond, 2);
  await eventually(async () => assert.equal((await activity.groupHistory('billing')).at(-1)?.lag, 6));
  const { producers, connections } = await activity.clients();
  assert.deepEqual(
    producers.map(({ clientId, topic, recordsPerSecond }) => [clientId, topic, recordsPerSecond]),
    [['shop', 'orders', 2]],
  );
  assert.deepEqual(
    connections.map(({ clientId, softwareName, host }) => [clientId, softwareName, host]),
    [['shop', 'moldau', '127.0.0.1']],
  );
});

test("Moldau reports only what the user's ACLs allow", async () => {
  await using broker = await startBroker({ topics, secure: true });
  await using admin = connect(broker.connection);
  await admin.admin.users.set({ user: 'bob', password: 'password of bob' });
  const allowDescribe = (resourceType: 'topic' | 'group' | 'cluster', name: string) =>
    admin.admin.acls.create({
      principal: 'User:bob',
      operation: 'describe',
      permission: 'allow',
      resourceType,
      resourceName: name,
    });
  await allowDescribe('topic', 'orders');
  await allowDescribe('group', 'billing');
  await commit(admin, 'billing', 'orders', 0);
  await commit(admin, 'billing', 'secrets', 0);
  await commit(admin, 'audit', 'orders', 0);
  await using bob = connect({
    ...broker.connection,
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'bob', password: 'password of bob' },
  });
  const [asBob, asAdmin] = [new MoldauActivity(bob), new MoldauActivity(admin)];

  assert.deepEqual([...(await asBob.topics()).keys()], ['orders']);
  assert.deepEqual(
    (await asBob.groups()).map(({ name, topics }) => [name, topics.map((topic) => topic.name)]),
    [['billing', ['orders']]],
  );
  await eventually(async () => {
    await broker.clock.advance(5000);
    assert.notDeepEqual(await asAdmin.groupHistory('billing'), []);
  });
  assert.deepEqual([await asBob.groupHistory('billing'), await asBob.groupHistory('audit')], [[], []]);
  const denied = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
  await assert.rejects(asBob.processes(), denied);
  await assert.rejects(asBob.clients(), denied);
  await allowDescribe('cluster', 'kafka-cluster');
  assert.equal((await asBob.processes()).processes.length, 1);
  await assert.rejects(asBob.audit(), denied);
  const [latest] = await asAdmin.audit();
  assert.deepEqual([latest!.action, latest!.user, latest!.operation], ['denied', 'bob', 'alter']);
});

test('reloads the metadata only after a change', async () => {
  await using broker = await startBroker({ brokers: 2, topics });
  await using kafka = connect(broker.connection);
  const activity = new MoldauActivity(kafka);
  assert.equal(await activity.metadata(), await activity.metadata());
  await kafka.admin.topics.delete('secrets');
  assert.deepEqual(
    (await activity.metadata()).map(({ name }) => name),
    ['orders'],
  );
});

test('merges the histories of processes up to the last time that all have sampled', () => {
  const [rate, latency] = [
    { name: 'rate', merge: 'sum' },
    { name: 'latency', merge: 'max' },
  ];
  const sample = (timeMs: number, values: number[], diskFreeBytes = -1) => ({
    timeMs,
    values,
    diskFreeBytes,
    diskTotalBytes: 100,
  });
  const merged = mergeHistories([
    { metrics: [rate, latency], history: [sample(0, [1, -1]), sample(5, [2, 4], 40), sample(10, [3, 3])] },
    { metrics: [latency, { name: 'newer', merge: 'sum' }, rate], history: [sample(5, [6, 1, 7], 30)] },
    { metrics: [], history: [] },
  ]);
  assert.deepEqual(
    merged.map((it) => [it.timeMs, it.metrics, it.diskFreeBytes]),
    [
      [0, { rate: 1, latency: null }, null],
      [5, { rate: 9, latency: 6, newer: 1 }, 30],
    ],
  );
});

test('charts exactly the metrics that a broker reports', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const [report] = await describeActivity(kafka.cluster, { includeProcess: true }, {});
  assert.deepEqual(
    new Set(OVERVIEW_CHARTS.flatMap(({ lines }) => Object.keys(lines))),
    new Set(report!.value!.process!.metrics.map(({ name }) => name)),
  );
});

test('interpolates a timestamp between the nearest known records', () => {
  const known = [
    { offset: 30, timestamp: 9000 },
    { offset: 10, timestamp: 1000 },
  ];
  assert.deepEqual(
    [5, 15, 35].map((offset) => interpolateTimestamp(known, offset)),
    [1000, 3000, 9000],
  );
  assert.equal(interpolateTimestamp([], 5), undefined);
});

test('samples the other partitions without asking for the offsets of an offline one', async (t) => {
  await using broker = await startBroker({ topics });
  await using kafka = connect(broker.connection);
  await sendOrders(kafka);
  await commit(kafka, 'billing', 'orders', 4);
  removeLeader(t, kafka, 'orders', 1);
  await kafka.cluster.refreshMetadata();
  // The admin client refreshes the metadata before each retry.
  const { mock: refreshes } = t.mock.method(kafka.cluster, 'refreshMetadata');
  const sampled = new SampledActivity(kafka, new SimulatedClock());
  assert.equal((await sampled.topics()).get('orders')!.records, 10);
  assert.equal((await sampled.groups())[0]!.lag, 6);
  assert.equal(refreshes.callCount(), 0);
});

test('sampled lag in seconds is 0 if the unread offsets were deleted or are a transaction marker', async () => {
  await using broker = await startBroker({ topics });
  await using kafka = connect(broker.connection);
  const clock = new SimulatedClock({ startMs: Date.now() + 60_000 });
  await sendOrders(kafka);
  await commit(kafka, 'purged', 'orders', 3);
  await kafka.admin.topics.deleteRecords({ topic: 'orders', partition: 0, before: 10 });
  await kafka.producer({ transactionalId: 'shop' }).transaction((tx) => tx.send('secrets', { value: 'a' }));
  await commit(kafka, 'transactional', 'secrets', 1);
  await kafka.producer().send('orders', { partition: 1, value: 'unread' });
  await kafka.admin.groups.alterOffsets('waiting', [{ topic: 'orders', partition: 1, offset: 0 }]);
  const sampled = new SampledActivity(kafka, clock);
  await eventually(async () => {
    clock.advance(GROUP_STALLED_AFTER_MS);
    const groups = (await sampled.groups()).toSorted((a, b) => (a.name < b.name ? -1 : 1));
    assert.deepEqual(
      groups.map(({ name, lag, lagSeconds, stalledSeconds }) => [
        name,
        lag,
        lagSeconds && true,
        stalledSeconds > 0,
      ]),
      [
        ['purged', 7, 0, false],
        ['transactional', 1, 0, false],
        ['waiting', 1, true, true],
      ],
    );
  });
});

test('samples a share group that stalls and recovers, and a group that has never committed', async () => {
  await using broker = await startBroker({ topics });
  await using kafka = connect(broker.connection);
  const clock = new SimulatedClock({ startMs: Date.now() });
  await sendOrders(kafka, clock.now() - 600_000);
  const moveShareGroup = async (offset: number) =>
    (
      await kafka.admin.shareGroups.alterOffsets('packers', [{ topic: 'orders', partition: 0, offset }])
    ).orThrow();
  await moveShareGroup(4);
  await using consumer = kafka.consumer({
    group: 'sink',
    topics: ['orders'],
    from: 'earliest',
    autoCommit: false,
  });
  await consumer.records().next();
  const sampled = new SampledActivity(kafka, clock);
  const sample = async (group: string) => (await sampled.groups()).find(({ name }) => name === group)!;
  const sink = await sample('sink');
  assert.deepEqual([sink.lag, sink.neverCommitted, groupCondition(sink)], [10, true, 'uncommitted']);
  clock.advance(GROUP_STALLED_AFTER_MS - 1);
  assert.equal((await sample('packers')).stalledSeconds, 0);
  clock.advance(1);
  assert.partialDeepStrictEqual(await sample('packers'), { lag: 6, lagSeconds: 720, stalledSeconds: 120 });
  await moveShareGroup(5);
  assert.equal((await sample('packers')).stalledSeconds, 0);
});
