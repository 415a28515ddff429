// Tier: ci, because it starts a broker and its worker as processes.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { ERASURES_TOPIC } from '@moldau/protocol';
import { eventually } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';

const WAIT = { timeoutMs: 120_000, intervalMs: 200 };
const KEY = 'visitor-42';
const mechanism = 'SCRAM-SHA-512';

test('shows the copies, asks, needs its own permission, is audited, and covers a restore', async (t) => {
  const data = createTempDirectory(t);
  const sinks = createTempDirectory(t);
  const flags = ['--secure', '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', '--connect-dir', sinks];
  const broker = new ServeProcess(t, data, ...flags, '--set', 'group.initial.rebalance.delay.ms=0');
  const options = { brokers: [await broker.ready()], tls: { rejectUnauthorized: false } };
  const password = readFileSync(join(data, 'security/admin.password'), 'utf8').trim();
  await using kafka = connect({ ...options, sasl: { mechanism, username: 'admin', password } });
  /** Returns the exit code and the output. */
  const moldau = (...args: string[]) =>
    new Promise<string>((resolve) => {
      const env = { ...process.env, MOLDAU_CONFIG: join(data, 'security/profiles.json') };
      execFile(process.execPath, [CLI, ...args], { env }, (error, stdout, stderr) =>
        resolve(`${error?.code ?? 0}\n${stdout}${stderr}`),
      );
    });
  const forget = (...args: string[]) => moldau('forget', KEY, '--topic', 'clicks', ...args);
  const backup = {
    'connector.class': 'archive',
    topics: 'clicks',
    url: join(sinks, 'archive'),
    'commit.interval.ms': 1,
  };
  const topics = { clicks: { partitions: 1 }, profiles: { configs: { 'cleanup.policy': 'compact' } } };
  writeFileSync(join(sinks, 'moldau.yaml'), JSON.stringify({ topics, connectors: { backup } }));
  assert.match(await moldau('apply', '-f', join(sinks, 'moldau.yaml'), '--wait', '120s'), /^0/);
  const records = [KEY, 'visitor-7', KEY].map((key) => ({ key, value: '{}' }));
  for (const topic of Object.keys(topics)) await kafka.producer().sendMany(topic, records);
  await eventually(
    async () => assert.equal((await kafka.admin.groups.committed('connect-backup'))[0]?.offset, 3),
    WAIT,
  );
  cpSync(backup.url, join(sinks, 'old-copy'), { recursive: true });

  const preview = await forget();
  assert.match(preview, /^2\n.*archive +backup +2 +will be erased\ntopic +clicks +2 +expires by 20/s);
  assert.match(preview, /compacted topic +profiles +2 +stays.*--tombstones.*is gone by.*Pass --yes/s);
  assert.match(await forget('--status'), /^3\n.*no request/);

  await t.test('a user who may write to every topic may not forget', async () => {
    await kafka.admin.users.set({ user: 'shop', password, mechanism });
    const acl = { principal: 'User:shop', permission: 'allow', resourceType: 'topic' } as const;
    await kafka.admin.acls.create({ ...acl, resourceName: '*', operation: 'all' });
    await using shop = connect({ ...options, sasl: { mechanism, username: 'shop', password } });
    const denied = { code: 'TOPIC_AUTHORIZATION_FAILED' };
    await assert.rejects(shop.admin.topics.create({ topic: ERASURES_TOPIC }), denied);
    assert.match(await forget('--yes', '--wait'), /^0\n.*archive +backup +- +erased; old files stay/s);
    const request = { key: 'clicks/00', value: null };
    await assert.rejects(shop.producer().send(ERASURES_TOPIC, request), denied);
    await kafka.admin.acls.create({ ...acl, resourceName: ERASURES_TOPIC, operation: 'write' });
    await shop.producer().send(ERASURES_TOPIC, request);
    await assert.rejects(shop.admin.topics.delete(ERASURES_TOPIC), denied);
  });

  await t.test('a user who may not see a copy gets no date', async () => {
    await kafka.admin.users.set({ user: 'privacy', password, mechanism });
    for (const grant of ['read,describe-configs topic clicks', 'describe,describe-configs cluster'])
      assert.match(await moldau('acls', 'add', 'privacy', 'may', ...grant.split(' ')), /^0/);
    const login = [
      '--dry-run',
      '--sasl-user',
      'privacy',
      '--sasl-password-file',
      join(data, 'security/admin.password'),
    ];
    const output = await forget(...login);
    assert.match(output, /^0\n.*dlq.connect-backup +- +unknown/s);
    assert.doesNotMatch(output, /is gone by/);
    assert.match(await moldau('forget', KEY, '--topic', 'profiles', ...login), /^1\n/);
  });

  assert.match(broker.output, /"audit":"key.forget","user":"admin"/);
  assert.doesNotMatch(broker.output, new RegExp(KEY));
  const restored = await moldau('archive', 'restore', 'clicks', '--url', join(sinks, 'old-copy'));
  assert.match(restored, /^0\n1 record restored/);
});
