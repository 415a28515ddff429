import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { createTestCa } from '@moldau/runtime/test-support';
import { ConnectorFailure } from '../api/connector.ts';
import { openConverter } from '../../test-support/open-converter.ts';
import { writeAndFlush, openSink, sinkRecord } from '../../test-support/open-sink.ts';

const ca = createTestCa();
const skip = ca === undefined && 'openssl is not installed';

async function listen(t: TestContext, server: http.Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

function tempFile(t: TestContext, content: string | Uint8Array): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'store'), content);
  return join(directory, 'store');
}

async function post(config: Readonly<Record<string, unknown>>): Promise<void> {
  const sink = await openSink({ 'connector.class': 'webhook', ...config });
  const writer = await sink.openPartition({ topic: 'clicks', partition: 0 }, new AbortController().signal);
  assert.deepEqual(await writeAndFlush(writer, [sinkRecord(0, null, { n: 1 })]), []);
}

/** Avro's "a" with schema id 1. */
const RECORD = Uint8Array.of(0, 0, 0, 0, 1, 2, 97);
const SCHEMA = JSON.stringify({ schema: '"string"' });

void test('the webhook sink uses its stores and TLS version, also through a proxy', { skip }, async (t) => {
  const seen: unknown[] = [];
  const options = { ...ca!.sign('/CN=server'), ca: ca!.cert, requestCert: true };
  const server = https.createServer(options, (request, response) => {
    const socket = request.socket as TLSSocket;
    void text(request).then((body) => {
      if (body !== '') seen.push([body, socket.getPeerCertificate().subject.CN, socket.getProtocol()]);
      response.writeHead(204).end();
    });
  });
  const port = await listen(t, server);
  const tunnels = new Set<string>();
  const proxy = http.createServer().on('connect', (request, socket) => {
    tunnels.add(`${request.url} ${request.headers['proxy-authorization']}`);
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => {});
  });
  const config = {
    'http.url': `https://localhost:${port}/`,
    'https.ssl.truststore.location': tempFile(t, ca!.cert),
    'https.ssl.keystore.location': tempFile(t, ca!.toPkcs12(ca!.sign('/CN=sink'), 'secret')),
    'https.ssl.keystore.password': 'secret',
    'http.proxy.host': '127.0.0.1',
    'http.proxy.port': await listen(t, proxy),
    'http.proxy.user': 'a',
    'http.proxy.password': 'b@',
  };
  await post(config);
  await post({ ...config, 'https.ssl.protocol': 'TLSv1.2' });
  assert.deepEqual(seen, [
    ['{"n":1}', 'sink', 'TLSv1.3'],
    ['{"n":1}', 'sink', 'TLSv1.2'],
  ]);
  assert.deepEqual([...tunnels], [`localhost:${port} Basic ${btoa('a:b@')}`]);
  await assert.rejects(post({ ...config, 'https.ssl.keystore.password': 'wrong' }), ConnectorFailure);
});

void test('a registry converter trusts only the CAs of its truststore', { skip }, async (t) => {
  const server = https.createServer(ca!.sign('/CN=registry'), (_, response) => response.end(SCHEMA));
  const url = `https://127.0.0.1:${await listen(t, server)}`;
  const read = async (location: string) =>
    openConverter('avro', {
      'schema.registry.url': url,
      'schema.registry.ssl.truststore.location': location,
    }).read(RECORD, 'clicks');
  assert.equal((await read(tempFile(t, ca!.cert))).value, 'a');
  await assert.rejects(read(tempFile(t, createTestCa('other')!.cert)), /certificate/);
  await assert.rejects(read(tempFile(t, 'no certificate')), ConnectorFailure);
});

void test('a registry converter sends its requests to the proxy', async (t) => {
  const urls: unknown[] = [];
  const proxy = http.createServer((request, response) => {
    urls.push(request.url);
    response.end(SCHEMA);
  });
  const converter = openConverter('avro', {
    'schema.registry.url': 'http://registry.invalid:8081',
    'proxy.host': '127.0.0.1',
    'proxy.port': await listen(t, proxy),
  });
  assert.equal((await converter.read(RECORD, 'clicks')).value, 'a');
  assert.deepEqual(urls, ['http://registry.invalid:8081/schemas/ids/1']);
});
