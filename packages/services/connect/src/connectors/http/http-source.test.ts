import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { Server } from 'node:http';
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { startConnectors, type RunningConnectors } from '../../process/start-connectors.ts';

function startCollector(broker: TestBroker, overrides: object = {}): Promise<RunningConnectors> {
  const config = { 'connector.class': 'http', topic: 'clicks', ...overrides };
  return startConnectors({
    kafka: { brokers: broker.brokers },
    connectors: { collect: config },
    collector: { host: '127.0.0.1', port: 0 },
  });
}

async function post(running: RunningConnectors, body: string, headers = {}): Promise<Response> {
  return await fetch(running.status.connectors[0]!.address!, { method: 'POST', body, headers });
}

void test('responds once the records are stored, and uses key.field as the key', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, { 'key.field': 'visitor' });
  assert.equal((await post(running, '{"visitor":"a","page":"/"}')).status, 204);
  assert.equal((await post(running, '[{"visitor":"b"},{"page":"/x"}]')).status, 204);
  await using kafka = connect({ brokers: broker.brokers });
  const read: unknown[] = [];
  for await (const { key, value } of kafka.consumer({
    assign: [{ topic: 'clicks', partition: 0 }],
    from: 'earliest',
  })) {
    read.push([key === null ? null : Buffer.from(key).toString(), Buffer.from(value!).toString()]);
    if (read.length === 3) break;
  }
  assert.deepEqual(read, [
    ['a', '{"visitor":"a","page":"/"}'],
    ['b', '{"visitor":"b"}'],
    [null, '{"page":"/x"}'],
  ]);
});

void test('rejects invalid requests with the matching status', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, { 'max.body.bytes': 100 });
  const address = running.status.connectors[0]!.address!;
  assert.equal((await post(running, '{')).status, 400);
  assert.equal((await post(running, '"text"')).status, 400);
  assert.equal((await post(running, JSON.stringify({ long: 'x'.repeat(200) }))).status, 413);
  assert.equal((await fetch(address)).status, 405);
  assert.equal((await fetch(`${address}/x`, { method: 'POST' })).status, 404);
  assert.equal(running.status.connectors[0]!.records, 0);
});

void test('rejects a request with over 1000 records, and limits each client address separately', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, {
    'max.requests': 10,
    'address.header': 'X-Forwarded-For',
  });
  const from = async (...addresses: string[]): Promise<number> =>
    (await post(running, '{}', { 'x-forwarded-for': addresses.join(', ') })).status;
  assert.equal((await post(running, `[${'{},'.repeat(1000)}{}]`)).status, 413);
  // This client announces a body and never sends it. That uses up its address's limit of one request.
  const url = new URL(running.status.connectors[0]!.address!);
  const stalled = createConnection(Number(url.port), url.hostname);
  stalled.on('error', () => {});
  await once(stalled, 'connect');
  const headers = 'host: x\r\nx-forwarded-for: 9.9.9.9, 1.1.1.1\r\nexpect: 100-continue\r\ncontent-length: 9';
  stalled.write(`POST /collect HTTP/1.1\r\n${headers}\r\n\r\n`);
  await once(stalled, 'data');
  assert.equal(await from('8.8.8.8', '1.1.1.1'), 429);
  assert.equal(await from('1.1.1.1', '2.2.2.2'), 204);
  stalled.destroy();
});

void test('allows only the configured origins, and rate-limits each address', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, {
    'cors.origins': 'https://shop.example',
    'max.rate': 1,
  });
  const address = running.status.connectors[0]!.address!;
  const preflight = (origin: string): Promise<Response> =>
    fetch(address, { method: 'OPTIONS', headers: { origin, 'access-control-request-method': 'POST' } });
  const allowed = async (origin: string): Promise<string | null> =>
    (await preflight(origin)).headers.get('access-control-allow-origin');
  assert.equal(await allowed('https://shop.example'), 'https://shop.example');
  assert.equal(await allowed('https://other.example'), null);
  // The four requests span at most two one-second windows.
  const statuses = await Promise.all([1, 2, 3, 4].map(async () => (await post(running, '{}')).status));
  assert.ok(statuses.includes(429));
});

void test('stores numbers and field names exactly as they were sent', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, { 'key.field': 'constructor' });
  const body = '{"id":9007199254740993123,"price":10.0,"rate":1.12345678901234567890,"__proto__":{"a":1}}';
  assert.equal((await post(running, body)).status, 204);
  assert.equal((await post(running, '[10.0]')).status, 400);
  assert.equal((await post(running, `{"a":${'['.repeat(5000)}${']'.repeat(5000)}}`)).status, 400);
  await using kafka = connect({ brokers: broker.brokers });
  for await (const { key, value } of kafka.consumer({
    assign: [{ topic: 'clicks', partition: 0 }],
    from: 'earliest',
  })) {
    assert.deepEqual([key, Buffer.from(value!).toString()], [null, body]);
    break;
  }
});

void test('responds with 413, not with a retriable 503, to a record that the broker cannot store', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker, { 'max.body.bytes': 4_000_000 });
  assert.equal((await post(running, JSON.stringify({ text: 'x'.repeat(3_000_000) }))).status, 413);
});

void test('serves a client while idle connections and slow uploads hold every slot', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const limits = { 'max.requests': 2, 'address.header': 'x-client' };
  await using running = await startCollector(broker, limits);
  const url = new URL(running.status.connectors[0]!.address!);
  for (let index = 0; index < 12; index++) {
    const socket = createConnection(Number(url.port), url.hostname).on('error', () => {});
    t.after(() => socket.destroy());
    await once(socket, 'connect');
    if (index < 10) continue;
    const headers = `host: x\r\nx-client: ${index}\r\nexpect: 100-continue\r\ncontent-length: 9`;
    socket.write(`POST /collect HTTP/1.1\r\n${headers}\r\n\r\n`);
    await once(socket, 'data');
  }
  assert.equal((await post(running, '{}')).status, 204);
});

void test('responds with 408 and closes the connection if a request does not arrive in time', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using running = await startCollector(broker);
  const { port, hostname } = new URL(running.status.connectors[0]!.address!);
  const { promise: received, resolve } = Promise.withResolvers<unknown>();
  subscribe('http.server.request.start', resolve);
  t.after(() => unsubscribe('http.server.request.start', resolve));
  const socket = createConnection(Number(port), hostname);
  socket.write('POST /collect HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\n{');
  // The timer is inside Node.js, so the test shortens it.
  const { server } = (await received) as { server: Server };
  assert.deepEqual([server.headersTimeout, server.requestTimeout], [10_000, 10_000]);
  Object.assign(server, { headersTimeout: 1, requestTimeout: 1 });
  assert.match(await text(socket), /^HTTP\/1.1 408 /);
});
