import assert from 'node:assert/strict';
import { test } from 'node:test';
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
});
