// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { connect, type ConnectOptions } from '@moldau/client';
import { alterMirror, describeMirrors } from '@moldau/mirror/admin';
import { createMoveToken, join as askToJoin, parseMoveToken } from '@moldau/mirror/join';
import { ADMIN_CLIENT_ID } from '@moldau/protocol';
import { NodeDisk } from '@moldau/runtime/node/files';
import { freePorts, readFiles, waitUntil, writeFiles } from '@moldau/runtime/test-support';
import { SecurityDirectory } from '@moldau/server/security-directory';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const WAIT = { timeoutMs: 120_000 };
const disk = new NodeDisk();
const logger = { info() {}, warn() {}, error() {} };

function createNode(t: TestContext, port: number, ...flags: string[]) {
  const data = createTempDirectory(t);
  const security = new SecurityDirectory(data);
  const address = `127.0.0.1:${port}`;
  const env = { ...process.env, MOLDAU_CONFIG: security.file('profiles.json') };
  return {
    address,
    data,
    security,
    writeFiles: (files: Record<string, string | null>) => writeFiles(disk, join(data, 'connect'), files),
    readArchive: () => readFiles(disk, join(data, 'connect/archive')),
    start: (...more: string[]) =>
      new ServeProcess(t, data, '--listen', address, '--http', 'off', ...flags, ...more),
    /** Redirects the output to a new file that everyone may read. */
    async writeToken(path: string) {
      const file = openSync(path, 'w', 0o644);
      await once(
        spawn(process.execPath, [CLI, 'move', 'token'], { env, stdio: ['ignore', file, 'ignore'] }),
        'exit',
      );
      closeSync(file);
    },
    moldau: async (...args: string[]) =>
      (await promisify(execFile)(process.execPath, [CLI, ...args], { env })).stdout,
  };
}

async function awaitCopy(options: ConnectOptions): Promise<void> {
  await using kafka = connect({ ...options, clientId: ADMIN_CLIENT_ID });
  await waitUntil(
    async () =>
      (await describeMirrors(kafka.cluster))[0]?.topics.some(({ name }) => name === 'orders') === true,
    WAIT,
  );
}

test('joins with a token, switches, and moves back, all with the same flags', async (t) => {
  const port = await freePorts(2);
  const tokenFile = join(createTempDirectory(t), 'move.token');
  const first = createNode(t, port, '--secure');
  const second = createNode(
    t,
    port + 1,
    '--secure',
    '--move-from',
    first.address,
    '--move-token-file',
    tokenFile,
  );
  first.security.prepare(['kafka.example'], Date.now());
  const tls = { ca: readFileSync(first.security.file('ca.pem'), 'utf8') };
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'admin', password: first.security.password } as const;
  const atFirst = { brokers: [first.address], tls, sasl, logger };
  const atSecond = { ...atFirst, brokers: [second.address] };
  const target = second.start();
  const source = first.start();
  await source.ready();
  await using kafka = connect(atFirst);
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });

  await t.test('gives its secrets only for a valid token', async () => {
    const ask = (login: Partial<ConnectOptions> | undefined) => askToJoin({ ...atFirst, ...login }, {});
    const askWithOwnToken = async (username: string) => {
      await using user = connect({ ...atFirst, sasl: { ...sasl, username } });
      const { tokenId, hmac } = await user.admin.tokens.create();
      const password = Buffer.from(hmac).toString('base64');
      await ask({ sasl: { ...sasl, username: tokenId, password, delegationToken: true } });
    };
    const denied = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
    await assert.rejects(alterMirror(kafka.cluster, { name: 'move', operation: 'join' }, {}), denied);
    await kafka.admin.users.set({
      user: 'moldau-move-eve',
      password: sasl.password,
      mechanism: sasl.mechanism,
    });
    for (const user of ['admin', 'moldau-move-eve']) await assert.rejects(askWithOwnToken(user), denied);
    const { token } = await createMoveToken(kafka.cluster, {});
    assert.equal(parseMoveToken(token.slice(0, -10)), undefined);
    const other = new SecurityDirectory(createTempDirectory(t));
    other.prepare(['localhost'], Date.now());
    const otherCa = new X509Certificate(other.ca.certificate).raw.toString('base64url');
    await assert.rejects(ask(parseMoveToken(token.replace(/[^.]+$/, otherCa))), /certificate/);
    await first.moldau('move', 'revoke');
    await assert.rejects(ask(parseMoveToken(token)), { code: 'SASL_AUTHENTICATION_FAILED' });
  });

  await t.test('gives its secrets once, also if several clients have logged in with the token', async () => {
    const login = parseMoveToken((await createMoveToken(kafka.cluster, {})).token);
    await using clients = new AsyncDisposableStack();
    const clusters = [1, 2, 3].map(() => clients.use(connect({ ...atFirst, ...login })).cluster);
    for (const cluster of clusters)
      await assert.rejects(describeMirrors(cluster), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
    const ask = (cluster: (typeof clusters)[number]) =>
      alterMirror(cluster, { name: 'move', operation: 'join' });
    const results = await Promise.allSettled(clusters.map(ask));
    assert.deepEqual(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected', 'rejected']);
    for (const cluster of clusters) {
      await assert.rejects(ask(cluster));
      await assert.rejects(describeMirrors(cluster), 'the token itself has gained a permission');
    }
    await assert.rejects(askToJoin({ ...atFirst, ...login }, {}), { code: 'SASL_AUTHENTICATION_FAILED' });
    await first.moldau('move', 'revoke');
    assert.deepEqual(
      (await kafka.admin.users.list()).map(({ user }) => user),
      ['admin'],
    );
    assert.deepEqual(await kafka.admin.acls.list({}), []);
  });

  await t.test(
    'describes the token to no client, not even to the super user who has created it',
    async () => {
      const { tokenId } = await kafka.admin.tokens.create();
      const [, moveTokenId] = (await createMoveToken(kafka.cluster, {})).token.split('.');
      const listed = (await kafka.admin.tokens.list()).map((each) => each.tokenId);
      assert.deepEqual([listed.includes(tokenId), listed.includes(moveTokenId!)], [true, false]);
    },
  );

  await first.writeFiles({ 'archive/early.parquet': 'early' });
  await first.writeToken(tokenFile);
  assert.equal(statSync(tokenFile).mode & 0o077, 0);
  await target.ready();
  assert(second.security.certificate.checkHost('kafka.example'));
  await awaitCopy(atSecond);
  const used = parseMoveToken(readFileSync(tokenFile, 'utf8'));
  await source.terminate();
  await first.start().ready();
  for (const node of [atFirst, atSecond])
    await assert.rejects(askToJoin({ ...node, ...used }, {}), { code: 'SASL_AUTHENTICATION_FAILED' });
  const secret = Buffer.from(readFileSync(tokenFile, 'utf8').split('.')[2]!, 'base64url');
  const files = [first, second]
    .flatMap(({ data }) => readdirSync(data, { recursive: true, withFileTypes: true }))
    .flatMap((entry) => (entry.isFile() ? join(entry.parentPath, entry.name) : []));
  // A running broker can delete a file.
  const contents = await Promise.all(files.map((path) => readFile(path).catch(() => Buffer.alloc(0))));
  for (const content of [...contents, Buffer.from(source.output + target.output)])
    for (const form of [secret, secret.toString('base64'), secret.toString('base64url')])
      assert(!content.includes(form), 'a file or a log has the secret of the token');
  rmSync(tokenFile);
  await using copy = connect(atSecond);
  await waitUntil(async () => (await copy.admin.users.list()).length === 2, WAIT);

  await target.terminate();
  await kafka.producer().send('orders', { value: 'late' });
  await second.start().ready();
  await assert.rejects(second.moldau('takeover'), /full copy.*moldau\s+move\s+switch/s);
  await assert.rejects(first.moldau('move', 'switch'), /not\s+the\s+target/);
  assert.match(await second.moldau('move', 'switch', '--dry-run'), /Ready to switch/);
  await first.writeFiles({ 'archive/late.parquet': 'late' });
  assert.match(await second.moldau('move', 'switch'), /Switched without loss/);
  assert.deepEqual(await second.readArchive(), { 'early.parquet': 'early', 'late.parquet': 'late' });
  await second.writeFiles({ 'archive/early.parquet': null, 'archive/erased.parquet': 'rest' });
  await kafka.producer().send('orders', { value: 'redirected' });
  assert.match(await first.moldau('move', 'switch'), /Switched without loss/);
  assert.deepEqual(await first.readArchive(), { 'erased.parquet': 'rest', 'late.parquet': 'late' });
  assert.equal((await copy.admin.offsets.list({ topic: 'orders', partition: 0, at: 'latest' })).offset, 2);
});

test('joins a late source with the admin password, and rejects the data of an independent broker', async (t) => {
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
  const second = createNode(t, port + 1, ...flags, '--move-from', first.address);
  const independent = first.start();
  await independent.ready();
  await independent.terminate();
  const rejected = first.start('--move-from', second.address);
  assert.equal(await rejected.exited, 'ended with status 1');
  assert.match(rejected.output, /never been part of a move/);
  const target = second.start();
  await waitUntil(() => target.output.includes('move.waiting'), WAIT);
  await Promise.all([target.ready(), first.start().ready()]);
  await using kafka = connect({ brokers: [first.address], sasl });
  await kafka.admin.topics.create('orders');
  await awaitCopy({ brokers: [second.address], sasl });
});
