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

test('reloads the registry after its topic was deleted, and does not reuse the lost ids', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const url = `${broker.schemaRegistryUrl}/subjects`;
  await fetch(`${url}/a/versions`, { method: 'POST', headers: HEADERS, body: BODY });
  await kafka.admin.topics.delete('_schemas');
  // This request fails if it is the one that detects the deletion.
  await fetch(url);
  assert.deepEqual(await (await fetch(url)).json(), []);
  const body = JSON.stringify({ schema: '"int"' });
  const response = await fetch(`${url}/b/versions`, { method: 'POST', headers: HEADERS, body });
  assert.partialDeepStrictEqual(await response.json(), { id: 2 });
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
