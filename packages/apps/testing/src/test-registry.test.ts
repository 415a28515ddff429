import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from './start-broker.ts';

const HEADERS = { 'content-type': 'application/json' };
const BODY = JSON.stringify({ schema: '"string"' });

test('loads the registry at its first request, and keeps its schemas and URL across a restart', async () => {
  await using broker = await startBroker({ brokers: 2, clock: 'manual' });
  await using kafka = connect(broker.connection);
  const url = broker.schemaRegistryUrl;
  assert.deepEqual(await kafka.admin.topics.list(), []);
  await fetch(`${url}/subjects/a/versions`, { method: 'POST', headers: HEADERS, body: BODY });
  await broker.restart('power-cut');
  assert.deepEqual(await (await fetch(`${url}/subjects`)).json(), ['a']);
});

test('does not let a client delete the schemas topic, add a partition to it or create it wrongly', async () => {
  await using broker = await startBroker({ config: { 'num.partitions': 3 } });
  await using kafka = connect(broker.connection);
  const { topics, configs } = kafka.admin;
  const topic = '_schemas';
  await assert.rejects(topics.create({ topic, partitions: 2 }), { code: 'INVALID_PARTITIONS' });
  await assert.rejects(topics.create({ topic, configs: { 'cleanup.policy': 'delete' } }), {
    code: 'INVALID_CONFIG',
  });
  await kafka
    .producer({ autoCreateTopics: true })
    .send(topic, { key: '{"keytype":"NOOP","magic":0}', value: null });
  await assert.rejects(topics.addPartitions({ topic, total: 2 }), { code: 'INVALID_PARTITIONS' });
  await assert.rejects(topics.delete(topic), { code: 'POLICY_VIOLATION', message: /--schema-registry off/ });
  assert.equal((await topics.describe(topic)).partitions.length, 1);
  assert.equal(
    (await configs.describe({ type: 'topic', name: topic })).get('cleanup.policy')?.value,
    'compact',
  );
  assert.equal((await fetch(`${broker.schemaRegistryUrl}/subjects`)).status, 200);
});

test('rejects a config change that would let retention delete schemas', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  await fetch(`${broker.schemaRegistryUrl}/subjects`);
  const topic = { type: 'topic', name: '_schemas' } as const;
  for (const policy of ['delete', 'compact,delete'])
    await assert.rejects(
      kafka.admin.configs.alter({ ...topic, set: { 'cleanup.policy': policy } }),
      /would delete schemas/,
    );
  await kafka.admin.configs.alter({ ...topic, set: { 'segment.ms': 60_000 } });
});

test('applies the users and ACLs of a secured broker', async () => {
  await using broker = await startBroker({
    secure: true,
    config: { 'connection.failed.authentication.delay.ms': 0 },
  });
  await using kafka = connect(broker.connection);
  await kafka.admin.users.set({ user: 'alice', password: 'secret' });
  const acl = { resourceType: 'topic', resourceName: 'orders', principal: 'User:alice' } as const;
  await kafka.admin.acls.create({ ...acl, operation: 'write', permission: 'allow' });
  const register = async (subject: string, auth: string): Promise<number | undefined> => {
    const options = { method: 'POST', headers: HEADERS, auth, ca: broker.connection.tls!.ca };
    const sent = request(`${broker.schemaRegistryUrl}/subjects/${subject}/versions`, options).end(BODY);
    return ((await once(sent, 'response')) as [IncomingMessage])[0].resume().statusCode;
  };
  assert.equal(await register('orders-value', 'alice:wrong'), 401);
  assert.equal(await register('orders-value', 'alice:secret'), 200);
  assert.equal(await register('payments-value', 'alice:secret'), 403);
});
