// Tier: ci, because it is slow.
// Tests the console of `moldau serve` and `moldau console` as processes.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { getPriority, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { createCa, issueCertificate } from '@moldau/broker/certificates';
import { connect } from '@moldau/client';
import { ProgramProcess, READY_LINE, waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const WAIT = { timeoutMs: 240_000, intervalMs: 100 };
const OWN_ADDRESS = Object.values(networkInterfaces())
  .flat()
  .find((address) => address?.family === 'IPv4' && !address.internal)?.address;

async function serve(t: TestContext, ...flags: string[]) {
  const data = createTempDirectory(t);
  const defaults = ['--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', '--set', 'moldau.console.niceness=1'];
  const broker = new ServeProcess(t, data, ...defaults, ...flags);
  const bootstrap = await broker.ready();
  const url = await waitUntil(() => /"url":"([^"]+)"/.exec(broker.output)?.[1], WAIT);
  const consolePid = (index: number) =>
    waitUntil(
      () => Number([...broker.output.matchAll(/"consolePid":(\d+)/g)][index]?.[1]) || undefined,
      WAIT,
    );
  return { broker, bootstrap, data, api: `${url}/api/v1`, consolePid };
}

/** Sends a request. Node.js sends a body with chunked encoding. */
async function open(url: string, options: RequestOptions = {}, body?: object): Promise<IncomingMessage> {
  const send = url.startsWith('https') ? httpsRequest : httpRequest;
  const post = body && { method: 'POST', headers: { 'content-type': 'application/json' } };
  const request = send(url, { agent: false, rejectUnauthorized: false, ...post, ...options });
  if (body !== undefined) request.write(JSON.stringify(body));
  return ((await once(request.end(), 'response')) as [IncomingMessage])[0];
}

async function call(...args: Parameters<typeof open>): Promise<string> {
  const response = await open(...args);
  return `${response.statusCode} ${await text(response)}`;
}

function hasExited(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // An orphan remains a zombie in a container without an init process.
    return process.platform === 'linux' && /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return true;
  }
}

test('runs the console in a child that starts on demand, is restarted, and dies with the broker', async (t) => {
  // No client can reach the advertised address.
  const { broker, api, consolePid } = await serve(t, '--advertise', 'unreachable.invalid:9');
  assert.match(
    await call(`${api}/topics`, { headers: { host: 'evil.example' } }),
    /^403 .*--http-allow-host/,
  );
  assert.doesNotMatch(broker.output, /console\.started/);
  assert.match(await call(`${api}/topics`, {}, { name: 'orders' }), /^200/);
  assert.ok(getPriority(await consolePid(0)) > getPriority() || getPriority() === 19);

  process.kill(await consolePid(0), 'SIGKILL');
  await waitUntil(async () => (await call(`${api}/topics`)).includes('orders'), WAIT);
  assert.match(broker.output, /"console\.exited","reason":"SIGKILL"/);

  const events = await open(`${api}/topics/orders/records/follow?from=earliest`);
  let received = '';
  events.on('data', (chunk: Buffer) => (received += chunk.toString())).on('error', () => {});
  assert.match(await call(`${api}/topics/orders/records`, {}, { records: [{ value: 'hello' }] }), /^200/);
  await waitUntil(() => received.includes('hello'), WAIT);

  const pid = await consolePid(1);
  await broker.kill();
  await waitUntil(() => hasExited(pid), WAIT);
});

test('names the flag that serves an anonymous console to other machines', async (t) => {
  const { api } = await serve(t, '--http', '0.0.0.0:0');
  assert.match(await call(`${api}/topics`), /^403 .*--console-allow anonymous/);
  assert.match(
    await call(api, { headers: { accept: 'text/html' } }),
    /^403 <!doc.*--console-allow anonymous/,
  );
  const allowed = await serve(
    t,
    '--http',
    '0.0.0.0:0',
    '--console-allow',
    'anonymous',
    '--console',
    'read-only',
  );
  assert.match(await call(`${allowed.api}/topics`, {}, { name: 'orders' }), /^403 .*READ_ONLY/);
});

test("a secured broker needs a login, and does not lend the console's address to a remote user", async (t) => {
  const { api, bootstrap, data } = await serve(t, '--secure', '--http', '0.0.0.0:0');
  const read = (name: string): string => readFileSync(join(data, 'security', name), 'utf8').trim();
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'admin', password: read('admin.password') } as const;
  assert.match(await call(`${api}/topics`), /^401/);
  const login = await open(`${api}/login`, {}, { user: 'admin', password: sasl.password });
  assert.match(login.resume().headers['set-cookie']![0]!, /HttpOnly; Secure/);
  const [admin, schema] = [{ auth: `admin:${sasl.password}` }, { type: 'AVRO', schema: '"int"' }];
  assert.equal(await call(`${api}/subjects/a/versions`, admin, schema), '200 {"id":1}');
  // The registry's connection does not use SASL, but may send more than sasl.server.max.receive.size.
  const large = { type: 'JSON', schema: JSON.stringify({ description: 'x'.repeat(600_000) }) };
  assert.equal(await call(`${api}/subjects/b/versions`, admin, large), '200 {"id":2}');

  if (OWN_ADDRESS === undefined) return t.skip('this machine has only a loopback address');
  await using kafka = connect({ brokers: [bootstrap], tls: { ca: read('ca.pem') }, sasl });
  await kafka.admin.users.set({ user: 'alice', password: 'secret', mechanism: 'SCRAM-SHA-512' });
  const remote = `${api.replace('127.0.0.1', OWN_ADDRESS)}/topics`;
  const alice = { auth: 'alice:secret', headers: { 'x-moldau-client-address': '127.0.0.1' } };
  assert.match(await call(remote, alice), /^200/);
  assert.match(await call(`${api}/subjects/a`, alice), /^403 .*SUBJECT_AUTHORIZATION_FAILED/);
  await kafka.admin.acls.create({
    principal: 'User:alice',
    host: '127.0.0.1',
    resourceType: 'topic',
    resourceName: '*',
    operation: 'all',
    permission: 'allow',
  });
  assert.match(await call(remote, alice), /^403 .*--console-allow host-acls/);
  assert.match(await call(`${api}/topics`, alice), /^200/);
});

test('a logout outlasts a restart and spares other sessions, which end for good with the password', async (t) => {
  const data = createTempDirectory(t);
  const start = async () => {
    const broker = new ServeProcess(
      t,
      data,
      '--secure',
      '--listen',
      '127.0.0.1:0',
      '--http',
      '127.0.0.1:0',
      '--set',
      'moldau.console.niceness=0',
    );
    await broker.ready();
    return {
      broker,
      api: `${await waitUntil(() => /"url":"([^"]+)"/.exec(broker.output)?.[1], WAIT)}/api/v1`,
    };
  };
  const first = await start();
  const password = readFileSync(join(data, 'security', 'admin.password'), 'utf8').trim();
  const logIn = async () => {
    const { headers } = (await open(`${first.api}/login`, {}, { user: 'admin', password })).resume();
    return { headers: { cookie: headers['set-cookie']![0]!.split(';')[0]! } };
  };
  const [ended, other] = [await logIn(), await logIn()];
  assert.equal(await call(`${first.api}/logout`, { ...ended, method: 'POST' }), '200 {}');
  await first.broker.terminate();
  const { api } = await start();
  assert.match(await call(`${api}/session`, ended), /^401/);
  assert.match(await call(`${api}/session`, other), /^200/);
  for (const [from, to] of [
    [password, 'temporary'],
    ['temporary', password],
  ]) {
    const options = { method: 'PUT', auth: `admin:${from}` };
    const response = await open(`${api}/users/admin/password`, options, { password: to });
    assert.equal(response.resume().statusCode, 200);
  }
  assert.match(await call(`${api}/session`, other), /^401/);
});

test('moldau console and moldau registry serve do not lend their client certificate', async (t) => {
  await using broker = await startBroker({ secure: true });
  const { brokers, sasl } = broker.connection;
  const validity = { nowMs: Date.now(), days: 1 };
  const ca = createCa({ name: 'ca', ...validity });
  const { certificate: cert, key } = issueCertificate(ca, { name: 'own', hosts: ['127.0.0.1'], ...validity });
  const directory = createTempDirectory(t);
  const file = (flag: string, content: string): string[] => {
    writeFileSync(join(directory, flag), content);
    return [flag, join(directory, flag)];
  };
  const connection = [
    '-b',
    brokers.join(),
    '--tls-insecure',
    ...file('--tls-cert', cert),
    ...file('--tls-key', key),
  ];
  const login = [
    '--login',
    '--sasl',
    sasl!.mechanism,
    '--sasl-user',
    'admin',
    ...file('--sasl-password-file', sasl!.password),
  ];
  const https = [...file('--http-tls-cert', cert), ...file('--http-tls-key', key)];
  const auth = `admin:${sasl!.password}`;
  for (const [path, ...args] of [
    ['/api/v1/topics', 'console', '--http'],
    ['/subjects', 'registry', 'serve', '--listen'],
  ]) {
    const start = (...flags: string[]) => {
      const command = [
        process.execPath,
        CLI,
        ...args,
        '0.0.0.0:0',
        ...connection,
        ...login,
        ...https,
        ...flags,
      ];
      const program = new ProgramProcess({ name: args[0]!, command, readyPattern: READY_LINE });
      t.after(() => program.kill());
      return program.ready();
    };
    await assert.rejects(start(), /--http-tls-client-ca/);
    const url = await start(...file('--http-tls-client-ca', ca.certificate));
    assert.match(await call(`${url}${path}`, { auth }), /^403 .*client certificate/);
    assert.match(await call(`${url}${path}`, { cert, key }), /^401/);
    assert.match(await call(`${url}${path}`, { cert, key, auth }), /^200/);
  }
});

test('moldau console detects that a cluster needs a login, and stays on loopback otherwise', async (t) => {
  await using secured = await startBroker({ secure: true });
  await using anonymous = await startBroker();
  const start = ({ connection }: typeof secured, ...flags: string[]) => {
    const options = ['-b', connection.brokers.join(), '--http', '0.0.0.0:0', ...flags];
    const command = [process.execPath, CLI, 'console', ...options];
    const program = new ProgramProcess({ name: 'moldau console', command, readyPattern: READY_LINE });
    t.after(() => program.kill());
    return program.ready();
  };
  const topics = `${await start(secured, '--tls-insecure')}/api/v1/topics`;
  assert.match(await call(topics), /^401/);
  assert.match(await call(topics, { auth: `admin:${secured.connection.sasl!.password}` }), /^200/);
  await assert.rejects(start(anonymous), /--allow-anonymous/);
});

test('passes --connect-url to the console, and does not print its password', async (t) => {
  const { broker, api } = await serve(t, '--connect-url', 'http://console:hunter2@127.0.0.1:1');
  const response = await call(`${api}/connectors`);
  assert.match(response, /^424 .*The Connect worker at http:\/\/127\.0\.0\.1:1 is unreachable/);
  const invalid = new ServeProcess(t, createTempDirectory(t), '--connect-url', 'console:hunter2@worker');
  await assert.rejects(invalid.ready());
  assert.match(invalid.output, /--connect-url must be an HTTP or HTTPS URL/);
  const args = [CLI, 'console', '--schema-registry-url', 'console:hunter2@registry'];
  const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  assert.match(stderr, /--schema-registry-url must be/);
  assert.doesNotMatch(response + broker.output + invalid.output + stderr, /hunter2/);
});
