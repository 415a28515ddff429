import assert from 'node:assert/strict';
import { test } from 'node:test';
import { basicAuthorization, startTestConsole } from '../../../test-support/test-console.ts';
import { detectMechanisms } from './client-pool.ts';

test('acts as the requesting user', async () => {
  await using api = await startTestConsole({ secure: true, topics: { orders: {} } });
  const mallory = await api.createUser('mallory');
  assert.equal((await api.withHeaders({}).request('GET', '/topics')).status, 401);
  const impostor = api.withHeaders(basicAuthorization('mallory', 'guess'));
  assert.equal((await impostor.request('GET', '/topics')).status, 401);
  assert.equal((await api.request<{ total: number }>('GET', '/topics')).body.total, 1);
  assert.equal((await mallory.request<{ total: number }>('GET', '/topics')).body.total, 0);
  assert.equal((await mallory.request('DELETE', '/topics/orders')).status, 403);
});

test('detects whether a cluster needs SASL, and its mechanisms', async () => {
  await using open = await startTestConsole();
  await using secured = await startTestConsole({ secure: true });
  assert.equal(await detectMechanisms(open.broker.connection, 10_000), undefined);
  const mechanisms = await detectMechanisms(secured.broker.connection, 10_000);
  assert.deepEqual(mechanisms?.sort(), ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']);
});

test('limits a body, and reads only a small one before authentication', async () => {
  await using api = await startTestConsole({ secure: true });
  const anonymous = api.withHeaders({});
  assert.equal((await anonymous.request('POST', '/login', { user: 'x'.repeat(9000) })).status, 413);
  const large = { name: 'x'.repeat(16 * 1024 * 1024) };
  assert.equal((await anonymous.request('POST', '/topics', large)).status, 401);
  assert.equal((await api.request('POST', '/topics', large)).status, 413);
  assert.equal((await api.request('POST', '/topics/a/records/search', large)).status, 413);
  const declared = { method: 'POST', headers: { 'content-length': '9000' }, body: '{}' };
  assert.equal((await anonymous.fetch('/api/v1/login', declared)).status, 413);
});
