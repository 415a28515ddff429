// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { connect, type ConnectOptions } from '@moldau/client';
import { ServeProcess, createTempDirectory } from '../../test-support/serve-process.ts';

const ARGS = ['--secure', '--listen', '127.0.0.1:0'];

test(
  'prints connection instructions on the first startup only, and the generated client config works',
  { timeout: 240_000 },
  async (t) => {
    const data = createTempDirectory(t);
    const first = new ServeProcess(t, data, ...ARGS);
    const address = await first.ready();
    assert.match(first.output, /Client configs for it are in/);
    const password = readFileSync(join(data, 'security/admin.password'), 'utf8').trim();
    assert.ok(!first.output.includes(password));
    const clientModuleUrl = pathToFileURL(join(data, 'security/client.mjs')).href;
    const { options } = (await import(clientModuleUrl)) as { options: ConnectOptions };
    assert.deepEqual(options.brokers, [address]);
    {
      await using kafka = connect(options);
      await kafka.admin.topics.create({ topic: 'orders' });
      assert.equal((await kafka.admin.tokens.create()).owner, 'User:admin');
    }
    {
      await using plaintext = connect({ brokers: [address], requestTimeout: 2000 });
      await assert.rejects(plaintext.admin.topics.list(), 'plaintext connections are rejected');
    }
    await first.terminate();
    const second = new ServeProcess(t, data, ...ARGS);
    await second.ready();
    assert.doesNotMatch(second.output, /Client configs for it are in|admin_password_mismatch/);
  },
);

test(
  'fails with advice and removes new files if the admin user exists but its password is unknown',
  { timeout: 240_000 },
  async (t) => {
    const data = createTempDirectory(t);
    const first = new ServeProcess(t, data, ...ARGS);
    await first.ready();
    await first.terminate();
    const savedFiles = ['ca.pem', 'ca.key', 'admin.password'].map((name) => {
      const file = join(data, 'security', name);
      return { file, text: readFileSync(file) };
    });
    rmSync(join(data, 'security'), { recursive: true });
    const failing = new ServeProcess(t, data, ...ARGS);
    assert.equal(await failing.exited, 'ended with status 1');
    assert.match(failing.output, /copy ca\.pem, ca\.key, token\.key, encoder\.key and admin\.password there/);
    assert.deepEqual(readdirSync(join(data, 'security')), ['encoder.key']);
    for (const { file, text } of savedFiles) writeFileSync(file, text);
    await new ServeProcess(t, data, ...ARGS).ready();
  },
);

test('fails with advice if listeners is also set', { timeout: 120_000 }, async (t) => {
  const failing = new ServeProcess(
    t,
    createTempDirectory(t),
    ...ARGS,
    '--set',
    'listeners=PLAINTEXT://:9092',
  );
  assert.equal(await failing.exited, 'ended with status 2');
  assert.match(failing.output, /Remove the config listeners and use --listen/);
});

test('stays secured until a start with --reset-security', { timeout: 240_000 }, async (t) => {
  const data = createTempDirectory(t);
  const run = async (...flags: string[]): Promise<string> => {
    const broker = new ServeProcess(t, data, '--listen', '127.0.0.1:0', ...flags);
    await broker.ready();
    await broker.terminate();
    return broker.output;
  };
  await run('--secure');
  const refused = new ServeProcess(t, data, '--listen', '127.0.0.1:0');
  assert.equal(await refused.exited, 'ended with status 1');
  assert.match(refused.output, /without authentication, TLS and ACLs\. Start it with --secure/);
  assert.match(await run('--reset-security'), /security\.reset/);
  assert.doesNotMatch(await run(), /security\.reset/);
});

test('a removed admin stays removed until a start with --reset-admin', { timeout: 240_000 }, async (t) => {
  const data = createTempDirectory(t);
  const read = (name: string): string => readFileSync(join(data, 'security', name), 'utf8').trim();
  const connectAsAdmin = async (broker: ServeProcess) =>
    connect({
      brokers: [await broker.ready()],
      tls: { ca: read('ca.pem') },
      sasl: { mechanism: 'SCRAM-SHA-512', username: 'admin', password: read('admin.password') },
    });
  const first = new ServeProcess(t, data, ...ARGS);
  {
    await using kafka = await connectAsAdmin(first);
    await assert.rejects(kafka.admin.users.delete({ user: 'admin' }), /last administrator/);
    await kafka.admin.users.set({ user: 'ada', password: 'secret' });
    const cluster = { resourceType: 'cluster', resourceName: 'kafka-cluster' } as const;
    await kafka.admin.acls.create({
      ...cluster,
      principal: 'User:ada',
      operation: 'alter',
      permission: 'allow',
    });
    // The last deletion closes the connection that requested it.
    await kafka.admin.users.delete({ user: 'admin' }).catch(() => {});
  }
  await first.terminate();
  const second = new ServeProcess(t, data, ...ARGS);
  {
    await using kafka = await connectAsAdmin(second);
    await assert.rejects(kafka.admin.topics.list(), { code: 'SASL_AUTHENTICATION_FAILED' });
  }
  assert.match(second.output, /auth\.removed_user_skipped/);
  await second.terminate();
  rmSync(join(data, 'security/admin.password'));
  const third = new ServeProcess(t, data, ...ARGS, '--reset-admin');
  await using kafka = await connectAsAdmin(third);
  assert.deepEqual(await kafka.admin.topics.list(), []);
  assert.match(third.output, /auth\.user_reset/);
});
