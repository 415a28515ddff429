import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { WorkerClient } from './worker-client.ts';

void test('accepts a worker URL with or without a scheme, and sends the credentials in the URL', async (t) => {
  const server = createServer(({ url, headers }, response) =>
    response.end(JSON.stringify([url, headers.authorization?.replace('Basic ', '')])),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const getConnector = (worker: string): Promise<unknown> =>
    new WorkerClient({ url: worker }, new AbortController().signal).callConnector('GET', 'shop');
  for (const worker of [address, `http://${address}/`])
    assert.deepEqual(await getConnector(worker), ['/connectors/shop', null]);
  assert.deepEqual(await getConnector(`http://ann:a%40b@${address}`), [
    '/connectors/shop',
    Buffer.from('ann:a@b').toString('base64'),
  ]);
});

void test('shows no part of a password that contains "@"', async () => {
  const client = new WorkerClient({ url: 'http://ann:a@hidden@127.0.0.1:1' }, new AbortController().signal);
  await assert.rejects(client.call('GET', '/'), /at http:\/\/127\.0\.0\.1:1 /);
});
