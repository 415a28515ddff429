// Tier: ci, because it starts brokers as processes.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { freePort, testBucket } from '@moldau/runtime/test-support';
import { CLI } from '../../test-support/cli-file.ts';
import { createTempDirectory, ServeProcess } from '../../test-support/serve-process.ts';
import { toView } from './restore.ts';

const bucket = await testBucket('restore');
after(() => bucket.drop());

async function moldau(args: readonly string[], input = ''): Promise<string> {
  const running = promisify(execFile)(process.execPath, [CLI, ...args]);
  running.child.stdin!.end(input);
  return (await running).stdout;
}

async function register(registry: string, subject: string): Promise<number> {
  const response = await fetch(`http://${registry}/subjects/${subject}/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schema: JSON.stringify({ type: 'fixed', name: 'F', size: subject.length }) }),
  });
  assert.equal(response.status, 200);
  return ((await response.json()) as { id: number }).id;
}

async function checkRestore(t: TestContext, location: string, ...flags: string[]): Promise<void> {
  const directory = createTempDirectory(t);
  const registry = `127.0.0.1:${await freePort()}`;
  const listen = ['--listen', '127.0.0.1:0', '--http', 'off', '--schema-registry', registry];
  const primary = new ServeProcess(t, join(directory, 'old'), ...listen, '--backup', location, ...flags);
  await moldau(['produce', 'orders', '-b', await primary.ready()], 'one\ntwo\n');
  const id = await register(registry, 'orders-value');
  await primary.terminate();

  assert.match(
    await moldau(['backup', 'verify', location, ...flags]),
    /Z +1 +1 .* ok\s+All objects are valid/,
  );
  const data = join(directory, 'new');
  const output = await moldau(['restore', location, '--data', data, ...flags]);
  assert.match(output, /^Restored \d+ topics.*If you have reset a group or a sink since/s);
  await assert.rejects(moldau(['restore', location, '--data', data, ...flags]), /is not empty/);
  const restored = new ServeProcess(t, data, ...listen);
  const consume = ['consume', 'orders', '--from', 'earliest', '--exit', '-b', await restored.ready()];
  assert.equal(await moldau(consume), 'one\ntwo\n');
  assert.equal(await register(registry, 'orders-value'), id);
  for (const subject of ['new-value', ':.new-context:value'])
    assert(
      (await register(registry, subject)) > id + 10_000,
      `${subject} has an id that a lost schema can have`,
    );
}

test('restores records and schemas from a directory, and skips the lost schema ids', (t) =>
  checkRestore(t, createTempDirectory(t)));

test('restores an encrypted backup from a bucket', { skip: bucket.missing }, async (t) => {
  const { bucket: url, endpoint, credentials } = bucket.options;
  const { env } = process;
  t.after(() => void (process.env = env));
  process.env = {
    ...env,
    AWS_ACCESS_KEY_ID: credentials!.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials!.secretAccessKey,
  };
  const key = join(createTempDirectory(t), 'key');
  writeFileSync(key, randomBytes(32).toString('hex'));
  await checkRestore(t, url, '--backup-key-file', key, '--s3-endpoint', endpoint!);
});

test('rejects backup options that cannot be applied', async (t) => {
  const data = createTempDirectory(t);
  for (const [flags, stderr] of [
    [['--backup', join(data, 'backup')], /must be outside the data directory/],
    [['--backup', 'ftp://bucket'], /Expected a directory, s3:/],
    [['--backup', 'gs://name', '--s3-endpoint', 'http://store:9000'], /with an s3:\/\/ URL/],
    [['--backup', 's3://name', '--secure'], /requires --backup-key-file/],
    [['--backup-retention', '2d'], /--backup-retention requires --backup/],
    [['--backup', 's3://name', '--cluster', 'postgres://db/moldau'], /for a single node/],
  ] as const)
    await assert.rejects(moldau(['serve', '--data', data, ...flags]), { code: 2, stderr });
});

test('escapes the names that come from the backup', () => {
  const counts = {
    timeMs: 0,
    clusterId: 'id',
    topics: 0,
    partitions: 0,
    downloadedBytes: 0,
    retentionDelayMs: 0,
    isResumed: false,
    files: 0,
    isEncrypted: false,
    predatesEncryption: false,
  };
  const { tables } = toView(
    { ...counts, warnings: ['\x1b[2J'], omittedConfigs: ['\x1b[2J'], mirrors: ['\x1b[2J'] },
    { data: 'data' },
  );
  assert.equal(tables.filter((line) => typeof line === 'string' && line.includes('\\x1b[2J')).length, 3);
});
