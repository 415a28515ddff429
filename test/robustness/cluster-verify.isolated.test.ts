// Tier: ci, because it needs PostgreSQL and S3.
// Runs a cluster's broker and `moldau cluster verify` as processes, on a real database and a real bucket.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import { testBucket } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../harness/broker-process.ts';
import { runCommand } from '../harness/run-command.ts';
import { CLI } from '../harness/serve-command.ts';
import { Services } from '../harness/services.ts';

const s3 = await testBucket('verify');
/** It is too large for PostgreSQL, so the broker uploads it. */
const RECORD = `${randomBytes(100_000).toString('hex')}\n`;

test('cluster verify passes, and fails once an object is deleted', { skip: s3.missing }, async (t) => {
  t.after(() => s3.drop());
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-verify-'));
  await using services = await Services.start({ store: false, standby: false });
  const env = { ...services.credentials, AWS_ENDPOINT_URL: s3.options.endpoint! };
  const database = `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`;
  const cluster = ['--cluster', database, '--bucket', s3.options.bucket];
  const moldau = (args: readonly string[], input?: string): Promise<string> =>
    runCommand(process.execPath, [CLI, ...args], { env, input });
  const flags = [...cluster, '--set', 'moldau.cluster.inline.max.bytes=65536'];
  await using broker = new BrokerProcess(directory.path, 0, flags, { env });
  await broker.start();
  await moldau(['produce', 'events', '-z', 'none', '-b', broker.bootstrap], RECORD);
  await broker.stop();
  await moldau(['cluster', 'verify', ...cluster]);

  const store = await openBucket({
    ...s3.options,
    clock: new NodeClock({ keepAlive: true }),
    random: new NodeRandom(),
  });
  t.after(() => store.close());
  const keys = (await store.list('')).filter(({ bytes }) => bytes >= RECORD.length).map(({ key }) => key);
  assert.notEqual(keys.length, 0, 'the bucket has no object with the record');
  await store.remove(keys);
  await assert.rejects(moldau(['cluster', 'verify', ...cluster]), /status 1[^]*events/);
});
