// Tier: ci, because it is slow.
// Tests the HTTP listener of `moldau serve`, and `moldau health`, as processes.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { connect } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const FREE_PORTS = ['--listen', '127.0.0.1:0', '--http', '127.0.0.1:0'];

async function findUrl(broker: ServeProcess): Promise<string> {
  return (await waitForOutput(broker, /"url":"([^"]+)"/))[1]!;
}

async function waitForOutput(broker: ServeProcess, pattern: RegExp): Promise<RegExpExecArray> {
  return waitUntil(() => pattern.exec(broker.output) ?? undefined, {
    timeoutMs: 240_000,
    message: () => broker.output,
  });
}

/** Runs `moldau`. Resolves to its exit code and output. */
function run(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
  return new Promise((resolve) => {
    execFile(process.execPath, [CLI, ...args], { env, timeout: 60_000 }, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0} ${stdout}${stderr}`.trim()),
    );
  });
}

async function getSecure(
  url: string,
  ca: string,
  auth = '',
  identity = {},
): Promise<[number | undefined, string]> {
  const [response] = (await once(get(url, { ca, auth, agent: false, ...identity }), 'response')) as [
    IncomingMessage,
  ];
  return [response.statusCode, await text(response)];
}

test('is alive but not ready while it waits for PostgreSQL, and rejects a port in use', async (t) => {
  const postgres = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(postgres, 'listening');
  t.after(() => postgres.close());
  const taken = `127.0.0.1:${(postgres.address() as AddressInfo).port}`;
  const flags = ['--cluster', `postgres://me@${taken}/data`, '--bucket', 's3://records', ...FREE_PORTS];
  const url = await findUrl(new ServeProcess(t, createTempDirectory(t), ...flags));
  assert.equal(await run(['health', url]), '0 ok');
  assert.match(await run(['health', '--ready', url]), /^1 .*recovering \(HTTP 503\)$/);
  const second = new ServeProcess(t, createTempDirectory(t), '--http', taken);
  await waitForOutput(second, /EADDRINUSE.*--http/);
});

test('exits with status 2 and names the mistake in a flag or variable', async (t) => {
  const serve = ['serve', '--data', createTempDirectory(t), ...FREE_PORTS];
  const cert = [...serve, '--http-tls-cert', 'tls.crt'];
  assert.match(await run([...serve, '--http', '9080']), /^2 .*host:port.*"off"/);
  assert.match(await run([...serve, '--http-allow-host', 'https://kafka.example']), /^2 .*not a URL/);
  assert.match(await run(cert), /^2 .*--http-tls-cert requires --http-tls-key/);
  assert.match(
    await run([...cert, '--http-tls-key', 'tls.key'], { MOLDAU_HTTP_TLS: 'off' }),
    /^2 .*cannot be/,
  );
  assert.match(await run(serve, { MOLDAU_CONFIG_FROM_ENV: '1' }), /^2 .*must be true or false/);
});

test('says which address moldau health needs', async () => {
  assert.match(await run(['health', '9080']), /^1 .*expected a URL or host:port/);
  assert.match(await run(['health', '127.0.0.1:1']), /^1 .*ECONNREFUSED.*\n.*http\.listening/);
});

test('requires TLS, a password and DESCRIBE on the cluster under --secure', async (t) => {
  const data = createTempDirectory(t);
  const broker = new ServeProcess(t, data, '--secure', ...FREE_PORTS);
  const url = await findUrl(broker);
  const [, address] = await waitForOutput(broker, /READY (\S+)/);
  const [ca = '', password = ''] = ['ca.pem', 'admin.password'].map((file) =>
    readFileSync(join(data, 'security', file), 'utf8').trim(),
  );
  assert.equal(await run(['health', '--ready'], { MOLDAU_HTTP: `0.0.0.0:${new URL(url).port}` }), '0 ok');
  const statuses = (auth: string): Promise<unknown[]> =>
    Promise.all(['/health', '/metrics'].map(async (path) => (await getSecure(`${url}${path}`, ca, auth))[0]));
  assert.deepEqual(await statuses(''), [401, 401]);
  assert.deepEqual(await statuses('admin:wrong'), [401, 401]);
  await waitForOutput(broker, /"audit":"authentication.failed".*"what":"listener HTTP"/);

  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'admin', password } as const;
  await using kafka = connect({ brokers: [address!], tls: { ca }, sasl });
  await kafka.admin.users.set({ user: 'prometheus', password: 'pencil', mechanism: 'SCRAM-SHA-512' });
  assert.deepEqual(await statuses('prometheus:pencil'), [403, 403]);
  await kafka.admin.acls.create({
    resourceType: 'cluster',
    resourceName: 'kafka-cluster',
    principal: 'User:prometheus',
    operation: 'describe',
    permission: 'allow',
  });
  assert.deepEqual(await statuses('prometheus:pencil'), [200, 200]);
  const [, metrics] = await getSecure(`${url}/metrics`, ca, 'prometheus:pencil');
  assert.match(metrics, /^moldau_authentication_failures_total\{listener="HTTP"\} 2$/m);
  assert.match(metrics, /^moldau_health_problem\{check="certificate"\} 0$/m);
  assert.match(metrics, /^moldau_tls_certificate_expiry_timestamp_seconds\{listener="SASL_SSL"\} \d+$/m);
});

test('serves HTTPS with the certificate flags, and reports that the certificate expires soon', async (t) => {
  const data = createTempDirectory(t);
  const ca = createCa({ name: 'ca', nowMs: Date.now(), days: 1 });
  const issued = issueCertificate(ca, { name: 'http', hosts: ['127.0.0.1'], nowMs: Date.now(), days: 1 });
  const [cert, key] = [join(data, 'tls.crt'), join(data, 'tls.key')];
  writeFileSync(cert, issued.certificate);
  writeFileSync(key, issued.key);
  const broker = new ServeProcess(
    t,
    join(data, 'data'),
    '--http-tls-cert',
    cert,
    '--http-tls-key',
    key,
    ...FREE_PORTS,
  );
  await waitForOutput(broker, /READY/);
  const [status, body] = await getSecure(`${await findUrl(broker)}/health`, ca.certificate);
  assert.equal(status, 200);
  assert.match(
    body,
    /"id":"certificate",[^{}]*"severity":"warning","message":"The certificate of the listener HTTP/,
  );
});

test('requires a trusted client certificate if the broker authenticates only by certificate', async (t) => {
  const data = createTempDirectory(t);
  const validity = { nowMs: Date.now(), days: 1 };
  const ca = createCa({ name: 'ca', ...validity });
  const own = issueCertificate(ca, { name: 'broker', hosts: ['127.0.0.1'], ...validity });
  writeFileSync(join(data, 'keystore.pem'), own.key + own.certificate);
  writeFileSync(join(data, 'ca.pem'), ca.certificate);
  const configs = [
    'listeners=SSL://127.0.0.1:0',
    'ssl.client.auth=required',
    `ssl.keystore.location=${join(data, 'keystore.pem')}`,
    `ssl.truststore.location=${join(data, 'ca.pem')}`,
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:CN=prometheus',
  ].map((config) => `--set=${config}`);
  const broker = new ServeProcess(t, join(data, 'data'), '--http', '127.0.0.1:0', ...configs);
  await waitForOutput(broker, /READY/);
  const url = await findUrl(broker);
  const status = async (path: string, name?: string, issuer = ca): Promise<number | undefined> => {
    const issued = name === undefined ? undefined : issueCertificate(issuer, { name, ...validity });
    const identity = { cert: issued?.certificate, key: issued?.key };
    return (await getSecure(`${url}${path}`, ca.certificate, '', identity))[0];
  };
  assert.equal(await status('/healthz'), 200);
  assert.equal(await status('/metrics'), 401);
  assert.equal(await status('/metrics', 'mallory'), 403);
  assert.equal(await status('/metrics', 'prometheus'), 200);
  await assert.rejects(status('/metrics', 'prometheus', createCa({ name: 'ca', ...validity })));

  await t.test('closes a connection after a record that cannot be decrypted', async () => {
    const raw = createConnection(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
    const secure = connectTls({ socket: raw, host: '127.0.0.1', ca: ca.certificate }).on('error', () => {});
    secure.write('GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n');
    await once(secure, 'data');
    raw.write(Buffer.concat([Buffer.from([23, 3, 3, 0, 32]), Buffer.alloc(32)]));
    // Without traffic, the keep-alive timeout would close the connection too, but only after a minute.
    await waitUntil(() => raw.destroyed || raw.readableEnded || undefined, { timeoutMs: 240_000 });
  });
});
