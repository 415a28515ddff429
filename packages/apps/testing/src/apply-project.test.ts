// Tier: ci, because it loads the schema registry and logs in several times.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from './start-broker.ts';

const directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-project-'));
after(() => directory.remove());
const project = join(directory.path, 'moldau.yaml');
writeFileSync(
  project,
  `name: shop
topics: { clicks: { partitions: 3 }, orders: {} }
queues: { mails: {} }
schemas: { clicks-value: { type: AVRO, schema: '"string"' } }
services: { api: { produces: [clicks], password: "\${env:UNDEFINED_SECRET}" } }
connectors: { db: { connector.class: postgres-source, connection.url: "\${env:UNDEFINED_SECRET}" } }`,
);

test('rejects a project with connectors unless the test skips them', async () => {
  await assert.rejects(startBroker({ project }), /connectors \(db\).*skipConnectors/);
});

test('gives a service only its permissions, without secrets or files, while the clock stands still', async () => {
  await using broker = await startBroker({ project, skipConnectors: true, secure: true, clock: 'manual' });
  await using api = connect(broker.connectionFor('api'));
  await api.producer().send('clicks', { partition: 2, value: 'click' });
  await assert.rejects(api.producer().send('orders', { value: '' }), { code: 'TOPIC_AUTHORIZATION_FAILED' });
  assert.throws(() => broker.connectionFor('apl'), /no service "apl"/);
  assert.deepEqual(readdirSync(directory.path), ['moldau.yaml']);
});
