// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { connect, type ConnectOptions } from '@moldau/client';
import { alterMirror, describeMirrors } from '@moldau/mirror/admin';
import { createJoinToken, join as askToJoin, parseJoinToken } from '@moldau/mirror/join';
import { ADMIN_CLIENT_ID } from '@moldau/protocol';
import { freePorts, waitUntil } from '@moldau/runtime/test-support';
import { SecurityDirectory } from '@moldau/server/security-directory';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const WAIT = { timeoutMs: 120_000 };
const logger = { info() {}, warn() {}, error() {} };

function createNode(t: TestContext, port: number, ...flags: string[]) {
  const data = createTempDirectory(t);
  const security = new SecurityDirectory(data);
  const address = `127.0.0.1:${port}`;
  const env = { ...process.env, MOLDAU_CONFIG: security.file('profiles.json') };
  return {
    address,
    security,
    start: (...more: string[]) =>
      new ServeProcess(t, data, '--listen', address, '--http', 'off', ...flags, ...more),
    moldau: async (...args: string[]) =>
      (await promisify(execFile)(process.execPath, [CLI, ...args], { env })).stdout,
  };
}

async function awaitNotice(options: ConnectOptions, kind: string): Promise<void> {
  await using kafka = connect({ ...options, clientId: ADMIN_CLIENT_ID });
  await waitUntil(
    async () =>
      (await describeMirrors(kafka.cluster))[0]?.notices.some((each) => each.kind === kind) === true,
    WAIT,
  );
}

test('joins with a token, fails over, fails back, replays and switches, all with the same flags', async (t) => {
  const port = await freePorts(2);
  const tokenFile = join(createTempDirectory(t), 'join.token');
  const first = createNode(t, port, '--secure');
  const second = createNode(
    t,
    port + 1,
    '--secure',
    '--standby-of',
    first.address,
    '--join-token-file',
    tokenFile,
  );
  first.security.prepare(['kafka.example'], Date.now());
  const tls = { ca: readFileSync(first.security.file('ca.pem'), 'utf8') };
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'admin', password: first.security.password } as const;
  const atFirst = { brokers: [first.address], tls, sasl, logger };
  const atSecond = { ...atFirst, brokers: [second.address] };
  const standby = second.start();
  const primary = first.start();
  await primary.ready();
  await using kafka = connect(atFirst);
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });

  await t.test('gives its secrets only for a valid join token', async () => {
    const ask = (login: Partial<ConnectOptions> | undefined) => askToJoin({ ...atFirst, ...login }, {});
    const askWithOwnToken = async (username: string) => {
      await using user = connect({ ...atFirst, sasl: { ...sasl, username } });
      const { tokenId, hmac } = await user.admin.tokens.create();
      const password = Buffer.from(hmac).toString('base64');
      await ask({ sasl: { ...sasl, username: tokenId, password, delegationToken: true } });
    };
    const denied = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
    await assert.rejects(alterMirror(kafka.cluster, { name: 'standby', operation: 'join' }, {}), denied);
    await kafka.admin.users.set({
      user: 'moldau-standby-eve',
      password: sasl.password,
      mechanism: sasl.mechanism,
    });
    for (const user of ['admin', 'moldau-standby-eve']) await assert.rejects(askWithOwnToken(user), denied);
    const { token } = await createJoinToken(kafka.cluster, {});
    assert.equal(parseJoinToken(token.slice(0, -10)), undefined);
    const other = new SecurityDirectory(createTempDirectory(t));
    other.prepare(['localhost'], Date.now());
    const otherCa = new X509Certificate(other.ca.certificate).raw.toString('base64url');
    await assert.rejects(ask(parseJoinToken(token.replace(/[^.]+$/, otherCa))), /certificate/);
    await first.moldau('standby', 'remove');
    await assert.rejects(ask(parseJoinToken(token)), { code: 'SASL_AUTHENTICATION_FAILED' });
  });

  writeFileSync(tokenFile, await first.moldau('standby', 'token'));
  await standby.ready();
  assert(second.security.certificate.checkHost('kafka.example'));
  await awaitNotice(atSecond, 'consistent-point');
  const used = parseJoinToken(readFileSync(tokenFile, 'utf8'));
  await assert.rejects(askToJoin({ ...atFirst, ...used }, {}), { code: 'SASL_AUTHENTICATION_FAILED' });
  rmSync(tokenFile);
  await using copy = connect(atSecond);
  await waitUntil(async () => (await copy.admin.users.list()).length === 2, WAIT);

  await standby.terminate();
  await kafka.producer().send('orders', { value: 'lost' });
  await primary.terminate();
  await second.start().ready();
  assert.match(await second.moldau('takeover', '--yes'), /Failed over/);
  await first.start().ready();
  await awaitNotice(atFirst, 'saved-records');
  assert.match(await first.moldau('standby', 'replay'), /orders: Wrote 1 of 1/);
  assert.match(await first.moldau('takeover'), /Switched without loss/);
  assert.equal((await copy.admin.offsets.list({ topic: 'orders', partition: 0, at: 'latest' })).offset, 1);
});

test('joins a late primary with the admin password, and rejects the data of an independent broker', async (t) => {
  const port = await freePorts(2);
  const passwordFile = join(createTempDirectory(t), 'admin.password');
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'admin', password: 'the shared password' } as const;
  writeFileSync(passwordFile, sasl.password);
  const flags = [
    `--admin-password-file=${passwordFile}`,
    '--set=listeners=SASL_PLAINTEXT://127.0.0.1:0',
    `--set=sasl.enabled.mechanisms=${sasl.mechanism}`,
    '--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    '--set=super.users=User:admin',
  ];
  const first = createNode(t, port, ...flags);
  const second = createNode(t, port + 1, ...flags, '--standby-of', first.address);
  const independent = first.start();
  await independent.ready();
  await independent.terminate();
  const rejected = first.start('--standby-of', second.address);
  assert.equal(await rejected.exited, 'ended with status 1');
  assert.match(rejected.output, /never been or had a standby/);
  const standby = second.start();
  await waitUntil(() => standby.output.includes('standby.waiting'), WAIT);
  await Promise.all([standby.ready(), first.start().ready()]);
  await using kafka = connect({ brokers: [first.address], sasl });
  await kafka.admin.topics.create('orders');
  await awaitNotice({ brokers: [second.address], sasl }, 'consistent-point');
});
