import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTestConsole, type TestConsole } from '../../../test-support/test-console.ts';
import type { ListPage } from '../list.ts';
import type { Partition, TopicConfig, TopicConsumer, TopicSummary } from './topic-contract.ts';

/** Starts a console whose topic "orders" has three records in partition 0 and one in partition 1. */
async function startWithOrders(): Promise<TestConsole> {
  const api = await startTestConsole({ brokers: 2, topics: { orders: { partitions: 2 }, idle: {} } });
  const producer = api.kafka.producer();
  await Promise.all([0, 0, 0, 1].map((partition) => producer.send('orders', { partition, value: 'order' })));
  return api;
}

const listPartitions = async (api: TestConsole) =>
  (await api.request<ListPage<Partition>>('GET', '/topics/orders/partitions')).body.items;

test('lists topics with the lag of the group that is furthest behind', async () => {
  await using api = await startWithOrders();
  for (const [group, offset] of [
    ['slow', 1],
    ['fast', 2],
  ] as const)
    await api.kafka.admin.groups.alterOffsets(group, [{ topic: 'orders', partition: 0, offset }]);
  const { body } = await api.request<ListPage<TopicSummary>>('GET', '/topics?sort=lag&order=desc');
  assert.deepEqual(
    body.items.map(({ name, records, groups, lag }) => [name, records, groups, lag]),
    [
      ['orders', 4, 2, 2],
      ['idle', 0, 0, null],
    ],
  );
  const consumers = await api.request<ListPage<TopicConsumer>>('GET', '/topics/orders/consumers');
  assert.deepEqual(
    consumers.body.items.map(({ name, lag }) => [name, lag]),
    [
      ['fast', 1],
      ['slow', 2],
    ],
  );
  assert.equal((await api.request('GET', '/topics/missing/consumers')).status, 404);
});

test('reports the skew and the size of each partition', async () => {
  await using api = await startWithOrders();
  const partitions = await listPartitions(api);
  assert.deepEqual(
    partitions.map(({ records, skew }) => [records, skew]),
    [
      [3, 0.5],
      [1, -0.5],
    ],
  );
  const { body } = await api.request<TopicSummary>('GET', '/topics/orders');
  assert.equal(partitions[0]!.sizeBytes! + partitions[1]!.sizeBytes!, body.sizeBytes);
});

test('deletes records only if the request says which', async () => {
  await using api = await startWithOrders();
  const deleteRecords = async (body: object) => {
    const { status } = await api.request('POST', '/topics/orders/delete-records', body);
    return [status, ...(await listPartitions(api)).map(({ startOffset }) => startOffset)];
  };
  assert.deepEqual(await deleteRecords({}), [400, 0, 0]);
  assert.deepEqual(await deleteRecords({ partition: 0 }), [400, 0, 0]);
  assert.deepEqual(await deleteRecords({ partition: 0, before: 2 }), [200, 2, 0]);
  assert.deepEqual(await deleteRecords({ all: true }), [200, 3, 1]);
});

test('shows what an overridden config would inherit, and resets it', async () => {
  await using api = await startTestConsole({ config: { 'log.retention.ms': 5000 } });
  await api.request('POST', '/topics', { name: 'orders', configs: { 'retention.ms': '1000' } });
  const describeRetention = async () => {
    const { body } = await api.request<TopicConfig[]>('GET', '/topics/orders/configs');
    const { value, source, inherited } = body.find(({ name }) => name === 'retention.ms')!;
    return [value, source, inherited];
  };
  const inherited = { name: 'log.retention.ms', value: '5000' };
  assert.deepEqual(await describeRetention(), ['1000', 'topic', inherited]);
  await api.request('PATCH', '/topics/orders/configs', { remove: ['retention.ms'] });
  assert.deepEqual(await describeRetention(), ['5000', 'static-broker', inherited]);
});

test('hides the topics of queues, streams and connectors, but not topics with similar names', async () => {
  const visible = ['dlq.mails', 'mails', 'prices', 'prices.high', 'prices.low', 'product-changelog'];
  const queue = ['mails.high', 'mails.low', 'mails.ids', '_retries.mails'];
  const hidden = [...queue, '_streams.app.metadata', '_streams.app.per-page-changelog', 'connect-offsets'];
  const topics = Object.fromEntries([...visible, ...hidden].map((name) => [name, 1]));
  await using api = await startTestConsole({ topics });
  const list = async (query: string) =>
    (await api.request<ListPage<TopicSummary>>('GET', `/topics${query}`)).body.items.map(({ name }) => name);
  assert.deepEqual(new Set(await list('')), new Set(visible));
  assert.partialDeepStrictEqual(new Set(await list('?internal=true')), new Set(hidden));
  assert.equal((await api.request<{ topics: number }>('GET', '/overview')).body.topics, visible.length);
});
