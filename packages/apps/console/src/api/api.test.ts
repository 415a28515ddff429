import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTestConsole } from '../../test-support/test-console.ts';

test('maps Kafka errors to HTTP statuses', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const outcomes = [
    await api.request('POST', '/topics', { name: 'orders' }),
    await api.request('POST', '/topics', { name: 'a b' }),
    await api.request('DELETE', '/topics/missing'),
  ];
  assert.deepEqual(
    outcomes.map(({ status, body }) => [status, body.code]),
    [
      [409, 'TOPIC_ALREADY_EXISTS'],
      [400, 'INVALID_TOPIC_EXCEPTION'],
      [404, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ],
  );
});

test('rejects malformed JSON, unknown fields and unknown endpoints with a JSON error', async () => {
  await using api = await startTestConsole();
  const headers = { 'content-type': 'application/json' };
  const malformed = await api.fetch('/api/v1/topics', { method: 'POST', headers, body: '{' });
  assert.equal(malformed.status, 400);
  assert.equal(((await malformed.json()) as { code: string }).code, 'INVALID_REQUEST');
  const misspelled = await api.request('POST', '/topics', { name: 'orders', partitons: 3 });
  assert.equal(misspelled.status, 400);
  assert.match(misspelled.body.message, /partitons/);
  assert.equal((await api.request('GET', '/topic')).body.code, 'NO_SUCH_ENDPOINT');
});

test('changes nothing in read-only mode', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } }, { readOnly: true });
  const { status, body } = await api.request('DELETE', '/topics/orders');
  assert.deepEqual([status, body.code], [403, 'READ_ONLY']);
  assert.equal((await api.request<{ total: number }>('GET', '/topics')).body.total, 1);
});

test('describes its endpoints with OpenAPI', async () => {
  await using api = await startTestConsole();
  type Path = Record<string, { parameters?: { in: string; required: boolean }[] }>;
  const { body } = await api.request<{ paths: Record<string, Path> }>('GET', '/openapi.json');
  for (const [path, operations] of Object.entries(body.paths))
    for (const { parameters = [] } of Object.values(operations))
      assert.ok(
        parameters.every((it) => it.in !== 'path' || it.required),
        `${path} has an optional segment`,
      );
  assert.deepEqual(Object.keys(body.paths['/topics']!), ['get', 'post']);
});
