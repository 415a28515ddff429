import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startTestConsole } from '../../../test-support/test-console.ts';
import type { ListPage } from '../list.ts';
import type { Client, Cluster, OpenTransaction, Quota } from './cluster-contract.ts';

test('lists brokers with their leaders, and clients with their connections to all brokers', async () => {
  await using api = await startTestConsole({ brokers: 2, topics: { orders: { partitions: 4 } } });
  await using shop = connect({ ...api.broker.connection, clientId: 'shop' });
  await shop.admin.groups.list();
  const { body: cluster } = await api.request<Cluster>('GET', '/cluster');
  assert.deepEqual(
    cluster.brokers.map(({ leaders, process }) => [leaders, process?.engine]),
    [
      [2, 'local'],
      [2, 'local'],
    ],
  );
  const { body: clients } = await api.request<ListPage<Client>>('GET', '/cluster/clients?search=shop');
  assert.deepEqual(
    clients.items.map(({ brokerIds }) => brokerIds),
    [cluster.brokers.map(({ id }) => id)],
  );
});

test('sets and removes the quotas of a default entity', async () => {
  await using api = await startTestConsole();
  const entity = { user: null };
  await api.request('PATCH', '/quotas', { entity, set: { producer_byte_rate: 1e6, request_percentage: 50 } });
  await api.request('PATCH', '/quotas', { entity, remove: ['request_percentage'] });
  const { body } = await api.request<ListPage<Quota>>('GET', '/quotas');
  assert.deepEqual(body.items, [{ entity, values: { producer_byte_rate: 1e6 } }]);
  assert.equal((await api.request('PATCH', '/quotas', { entity, set: { speed: 1 } })).status, 400);
});

test('aborts a transaction that its coordinator knows only by its transactional ID', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const [sent, aborted] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const transaction = api.kafka.producer({ transactionalId: 'billing/1' }).transaction(async (tx) => {
    await tx.send('orders', { value: 'order' });
    sent.resolve();
    await aborted.promise;
  });
  await sent.promise;
  const listOpen = async () =>
    (await api.request<ListPage<OpenTransaction>>('GET', '/transactions')).body.items;
  const inPartition = await api.request('POST', '/transactions/hanging/abort', {
    topic: 'orders',
    partition: 0,
    startOffset: 0,
  });
  assert.deepEqual([inPartition.status, inPartition.body.code], [409, 'NOT_HANGING']);
  assert.deepEqual(
    (await listOpen()).map(({ transactionalId, topics }) => [transactionalId, topics]),
    [['billing/1', ['orders']]],
  );
  assert.equal(
    (await api.request('POST', '/transactions/abort', { transactionalId: 'billing/1' })).status,
    200,
  );
  assert.deepEqual(await listOpen(), []);
  aborted.resolve();
  await assert.rejects(transaction);
  assert.equal((await api.request('POST', '/transactions/abort', { transactionalId: 'other' })).status, 404);
});
