import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClusterRegistry } from './cluster-registry.ts';

test("credentials go only over HTTPS, and another cluster's registry is never used", async (t) => {
  const requests: string[] = [];
  t.mock.method(globalThis, 'fetch', (url: string, { headers }: RequestInit) => {
    requests.push(`${new URL(url).origin} ${new Headers(headers).has('authorization')}`);
    return Promise.resolve(Response.json({ scope: { clusters: { 'kafka-cluster': 'other' } } }));
  });
  const registry = new ClusterRegistry({
    clusterId: 'ours',
    brokerHosts: ['broker'],
    advertised: ['http://127.0.0.1:81/schema-registry', 'https://proxy', 'file:///etc'],
    credentials: { tls: true, sasl: { mechanism: 'PLAIN', username: 'a', password: 'b' } },
  });
  await assert.rejects(registry.connect(), /serves the connector's cluster/);
  assert.deepEqual(requests, ['http://broker:81 false', 'http://127.0.0.1:81 false', 'https://proxy true']);
});

test('guesses no address if the broker advertises none', () => {
  const facts = { clusterId: 'ours', brokerHosts: ['broker'], advertised: [] };
  const { urls } = new ClusterRegistry({ ...facts, credentials: { tls: true } });
  assert.deepEqual(urls, []);
});
