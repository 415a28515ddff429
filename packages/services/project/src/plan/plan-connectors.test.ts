import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer as createPlainServer } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { defineSource } from '@moldau/connect';
import { createTestCa } from '@moldau/runtime/test-support';
import { startTestTarget } from '../../test-support/test-target.ts';
import { planProject, readProject } from '../index.ts';

const ca = createTestCa();
const skip = ca === undefined && 'openssl is not installed';
const ACCEPTED = [`Basic ${btoa('ada:right')}`, `ApiKey ${btoa('id:right')}`];

void test('a plan tries the CA and the credentials of a changed sink', { skip }, async (t) => {
  const server = createServer(ca!.sign('/CN=search'), ({ headers }, response) =>
    response.writeHead(ACCEPTED.includes(headers.authorization ?? '') ? 200 : 401).end('{"version":{}}'),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { target } = await startTestTarget(t);
  const plan = (text: string) =>
    planProject(readProject('moldau.yaml', { text }), { ...target, probesConnectors: true });
  const trust = { 'ssl.truststore.certificates': ca!.cert };
  const planSink = (config: object) =>
    plan(JSON.stringify({ connectors: { index: { topics: 'clicks', ...trust, ...config } } }));
  const planSearch = (config: object) =>
    planSink({ 'connector.class': 'search', 'connection.url': url, ...config });

  for (const config of [
    { 'connection.username': 'ada', 'connection.password': 'right' },
    { 'connection.api.key': 'id:right' },
    { 'connection.api.key': btoa('id:right') },
  ]) {
    const { changes, notes } = await planSearch(config);
    assert.deepEqual([changes.length, notes], [1, []]);
  }

  for (const [config, expected] of [
    [{}, /needs credentials \(401\)/],
    [{ 'connection.username': 'ada', 'connection.password': 'wrong' }, /rejected.*"connection.password"/],
    [{ 'connection.api.key': 'wrong' }, /rejected the credentials \(401\). Check "connection.api.key"/],
    [{ 'connection.api.key': 'ApiKey abc' }, /must be only the key/],
    [{ 'connection.api.key': 'abc', 'connection.username': 'ada' }, /cannot be combined/],
    [{ 'ssl.truststore.certificates': undefined }, /not trusted.*"ssl.truststore.location"/],
    [{ 'elastic.https.ssl.truststore.certificates': ca!.cert }, /is another name for/],
  ] as const)
    await assert.rejects(planSearch(config), expected);

  const unreachable = await planSearch({ 'connection.url': 'https://127.0.0.1:1' });
  assert.equal(unreachable.changes.length, 1);
  assert.match(
    unreachable.notes.join(),
    /^index: The search engine .* cannot be reached.*\. The sink will keep trying\.$/,
  );

  const hook = { 'connector.class': 'webhook', 'http.url': url };
  assert.match((await planSink(hook)).notes.join(), /HEAD request with 401/);
  const oauth = { 'oauth2.token.url': url, 'oauth2.client.id': 'ada', 'oauth2.client.secret': 'wrong' };
  await assert.rejects(planSink({ ...hook, ...oauth, 'auth.type': 'oauth2' }), /Check "oauth2.client.id"/);
});

void test('a plan shows placeholders and hosts, and sends no outside file before it is confirmed', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-plan-'));
  const project = join(directory.path, 'project');
  mkdirSync(project);
  for (const file of ['backup.key', 'project/own.key']) writeFileSync(join(directory.path, file), 'key');
  const received: unknown[] = [];
  await using server = createPlainServer(({ headers }, response) => {
    received.push(headers.authorization);
    response.setHeader('connection', 'close').end('{"version":{}}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { target } = await startTestTarget(t);
  const plan = async (key: string) => {
    const index = {
      'connector.class': 'search',
      topics: 'clicks',
      'connection.url': `http://${host}`,
      'connection.api.key': key,
    };
    const text = JSON.stringify({ connectors: { index } });
    return (
      await planProject(readProject(join(project, 'moldau.yaml'), { text }), {
        ...target,
        probesConnectors: true,
      })
    ).changes[0]!;
  };
  const outside = ['${file:../backup.key}', '${directory:..:backup.key}'];
  if (process.platform !== 'win32') {
    symlinkSync('../backup.key', join(project, 'link'));
    outside.push('${file:link}');
  }
  for (const key of outside)
    assert.partialDeepStrictEqual(await plan(key), {
      details: [`hosts: ${host}`, `connection.api.key: ${key}`],
      risks: [`uses ${key}, which is outside of the project`],
    });
  assert.deepEqual(received, []);
  assert.deepEqual((await plan('${file:own.key}')).risks, []);
  assert.notDeepEqual(received, []);
});

void test('a plan lists what a changed source would publish, unless it may contact nothing', async (t) => {
  let calls = 0;
  const source = defineSource({
    name: 'tables',
    doc: 'lists a table',
    configDef: {},
    async verify(_, addToPlan) {
      calls++;
      addToPlan('public.users: id, password_hash');
      return ['A table is missing.'];
    },
    open: () => assert.fail('a plan starts no source'),
  });
  const { target } = await startTestTarget(t, [], [source]);
  const project = readProject('moldau.yaml', { text: 'connectors: { db: { connector.class: tables } }' });
  assert.deepEqual([(await planProject(project, target)).changes[0]!.publishes, calls], [undefined, 0]);
  const { changes, notes } = await planProject(project, { ...target, probesConnectors: true });
  assert.deepEqual(changes[0]!.publishes, ['public.users: id, password_hash']);
  assert.deepEqual(notes, ['db: A table is missing.']);
});
