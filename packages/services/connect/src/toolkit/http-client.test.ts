import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { createTestCa } from '@moldau/runtime/test-support';
import { ConnectorFailure } from '../api/connector.ts';
import { workerAccess } from '../plan/connector-access.ts';
import { WebHdfsStore } from '../stores/web-hdfs-store.ts';
import { createTransport, DIRECT_TRANSPORT, isCertificateError } from './http-client.ts';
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

const DRY_RUN = { topics: [], records: [], reject() {} };

/** The configs of each sink that speaks HTTPS, and a response that satisfies its probe. */
const SINKS: Readonly<Record<string, readonly [config: (url: string) => object, body: string]>> = {
  search: [(url) => ({ 'connection.url': url }), '{"version":{}}'],
  webhook: [(url) => ({ 'http.url': url }), ''],
  hdfs: [(url) => ({ 'hdfs.url': url }), '{"FileStatus":{"length":5},"boolean":true}'],
  s3: [
    (url) => ({
      'store.url': url,
      's3.bucket.name': 'abc',
      'aws.access.key.id': 'a',
      'aws.secret.access.key': 'b',
    }),
    '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>',
  ],
  files: [
    (url) => ({
      directory: 'az://abc',
      'bucket.credentials': `DefaultEndpointsProtocol=https;AccountName=a;AccountKey=YQ==;BlobEndpoint=${url}/a`,
    }),
    '<EnumerationResults ServiceEndpoint="a" ContainerName="abc"><Blobs/><NextMarker/></EnumerationResults>',
  ],
};

for (const [name, [toConfig, body]] of Object.entries(SINKS))
  void test(`the ${name} sink takes a CA as text or from an allowed file`, { skip }, async (t) => {
    const server = https.createServer(ca!.sign('/CN=server'), (request, response) =>
      request.url!.includes('op=CREATE')
        ? response.writeHead(307, { location: '/data' }).end()
        : response.setHeader('content-type', 'application/xml').end(body),
    );
    const config = { 'connector.class': name, ...toConfig(`https://127.0.0.1:${await listen(t, server)}`) };
    const file = tempFile(t, ca!.cert);
    const access = workerAccess({}, { paths: [dirname(file)] }, []);
    const open = async (tls: object) => (await openSink({ ...config, ...tls }, DRY_RUN, access)).close?.();
    await open({ 'ssl.truststore.location': file });
    await open({ 'ssl.truststore.certificates': ca!.cert });
    await assert.rejects(
      open({}),
      (error: Error) => isCertificateError(error) && error.message.includes('"ssl.truststore.location"'),
    );
    const outside = tempFile(t, ca!.cert);
    symlinkSync(outside, `${file}.link`);
    for (const location of [outside, `${file}.link`])
      await assert.rejects(open({ 'ssl.truststore.location': location }), /does not allow/);
    await assert.rejects(open({ 'ssl.truststore.location': `${file}.missing` }), /Cannot load the CAs/);
    await assert.rejects(
      open({ 'ssl.truststore.location': file, 'ssl.truststore.certificates': ca!.cert }),
      /Set only one/,
    );
  });

void test(
  'a running sink reads a replaced CA file, but not through a link to elsewhere',
  { skip },
  async (t) => {
    const server = https.createServer(ca!.sign('/CN=server'), (_, response) => response.end());
    const file = tempFile(t, createTestCa('former')!.cert);
    const config = {
      'http.url': `https://127.0.0.1:${await listen(t, server)}`,
      'ssl.truststore.location': file,
    };
    const access = workerAccess({}, { paths: [dirname(file)] }, []);
    const sink = await openSink({ 'connector.class': 'webhook', ...config }, undefined, access);
    const write = async () => {
      const writer = await sink.openPartition(
        { topic: 'clicks', partition: 0 },
        new AbortController().signal,
      );
      return await writeAndFlush(writer, [sinkRecord(0, null, { n: 1 })]);
    };
    await assert.rejects(write(), /has a certificate that is not trusted/);
    rmSync(file);
    symlinkSync(tempFile(t, ca!.cert), file);
    await assert.rejects(write(), /leads outside the paths/);
    rmSync(file);
    writeFileSync(file, ca!.cert);
    assert.deepEqual(await write(), []);
  },
);

void test('the hdfs store uses its CA for a DataNode, which gets no password', { skip }, async (t) => {
  const seen: string[] = [];
  const dataNode = https.createServer(ca!.sign('/CN=data'), (request, response) => {
    void text(request).then((body) => {
      seen.push(request.method === 'PUT' ? body : `read as ${request.headers.authorization}`);
      response.end('abc');
    });
  });
  const location = `https://127.0.0.1:${await listen(t, dataNode)}/webhdfs/v1/topics/a/b`;
  const nameNode = https.createServer(ca!.sign('/CN=name'), (request, response) => {
    if (/op=(?:CREATE|OPEN)/.test(request.url!)) response.writeHead(307, { location }).end();
    else response.end('{"boolean":true,"FileStatus":{"length":3}}');
  });
  const transport = createTransport(DIRECT_TRANSPORT, { 'ssl.truststore.certificates': ca!.cert }, []);
  const store = new WebHdfsStore({
    urls: [`https://127.0.0.1:${await listen(t, nameNode)}/webhdfs/v1`],
    directory: '/topics',
    directoryConfig: 'topics.dir',
    credentials: { 'connection.username': 'ada', 'connection.password': 'secret' },
    endpoint: { configKey: 'hdfs.url', timeoutMs: 600_000, transport },
  });
  assert.equal(await store.claim('a/b', Buffer.from('abc')), true);
  assert.equal(Buffer.from((await store.read('a/b'))!).toString(), 'abc');
  assert.deepEqual(seen, ['abc', 'read as undefined']);
});

void test('suggests https if a server with TLS closes a plaintext connection', { skip }, async (t) => {
  const port = await listen(t, https.createServer(ca!.sign('/CN=server')));
  await assert.rejects(
    post({ 'http.url': `http://127.0.0.1:${port}/` }),
    /cannot be reached: .*must start with https:\/\/\.$/,
  );
});
