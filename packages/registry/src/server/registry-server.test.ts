import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { NodeClock } from '@moldau/runtime/node';
import { startBroker } from '@moldau/testing';
import { RegistryServer } from './registry-server.ts';

test('stays ready while its topic is unavailable, and reports the outage in a metric', async (t) => {
  await using broker = await startBroker();
  const outage = Promise.withResolvers<void>();
  const logger = { info() {}, warn: () => outage.resolve(), error() {} };
  const server = new RegistryServer({
    connection: broker.connection,
    topic: '_schemas',
    clock: new NodeClock(),
    logger,
  });
  t.after(() => server.close());
  assert.equal(server.checkLoaded(), false);
  await server.load();
  broker.faults.reject({ api: 'ListOffsets', error: 'TOPIC_AUTHORIZATION_FAILED' });
  await outage.promise;
  assert.deepEqual(server.collectMetrics()[0]!.values, [0]);
  assert.equal(server.checkLoaded(), true);
  assert.match(server.findProblem()!, /cannot be read/);
});

test('reloads after its topic was deleted, and does not reuse the lost ids', async (t) => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  const logger = { info() {}, warn() {}, error() {} };
  // The broker protects only the topic of its own registry.
  const server = new RegistryServer({
    connection: broker.connection,
    topic: 'other',
    clock: new NodeClock(),
    logger,
  });
  t.after(() => server.close());
  const handle = server.handler('');
  await using http = createServer(
    (request, response) => void handle(request, response, '127.0.0.1', undefined),
  );
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}/subjects`;
  const register = async (subject: string, schema: string): Promise<unknown> => {
    const headers = { 'content-type': 'application/json' };
    return (
      await fetch(`${url}/${subject}/versions`, { method: 'POST', headers, body: JSON.stringify({ schema }) })
    ).json();
  };
  await register('a', '"string"');
  await kafka.admin.topics.delete('other');
  // This request fails if it is the one that detects the deletion.
  await fetch(url);
  assert.deepEqual(await (await fetch(url)).json(), []);
  assert.partialDeepStrictEqual(await register('b', '"int"'), { id: 2 });
});
