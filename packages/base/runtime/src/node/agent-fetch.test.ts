import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { agentFetch } from './agent-fetch.ts';

test('returns the Retry-After header', async () => {
  const headers = { 'retry-after': '1', connection: 'close' };
  await using server = createServer((_, response) => void response.writeHead(204, headers).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const response = await agentFetch({})(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {});
  assert.equal(response.headers.get('retry-after'), '1');
});
