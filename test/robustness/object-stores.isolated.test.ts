// Tier: wide, because it needs PostgreSQL, S3 and the emulators of Google Cloud Storage and Azure.
// Runs the backup, the cluster, the export and the archive on each kind of object store, with real brokers.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { startConnectors } from '@moldau/connect';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/buckets';
import {
  eventually,
  imitateS3,
  ScriptedS3,
  testBucket,
  testCloud,
  waitUntil,
} from '@moldau/runtime/test-support';
import { BrokerProcess } from '../harness/broker-process.ts';
import { readArchive } from '../harness/archives/read-archive.ts';
import { runCommand } from '../harness/run-command.ts';
import { CLI } from '../harness/serve-command.ts';
import { Services } from '../harness/services.ts';

const [s3, gs, az] = await Promise.all([testBucket('stores'), testCloud('gs'), testCloud('az')]);
const directory = mkdtempSync(join(tmpdir(), 'moldau-stores-'));
after(() => rmSync(directory, { recursive: true, force: true }));
after(() => s3.drop());

const S3_VARIABLES = {
  AWS_ENDPOINT_URL: s3.options.endpoint!,
  AWS_ACCESS_KEY_ID: s3.options.credentials!.accessKeyId,
  AWS_SECRET_ACCESS_KEY: s3.options.credentials!.secretAccessKey,
};

/** Lacks every optional feature, and permits only the actions of the policy in the guide. */
const imitation = await ScriptedS3.start();
after(() => imitation.stop());
const guide = readFileSync(new URL('../../docs/operations/object-stores.md', import.meta.url), 'utf8');
const policy = JSON.parse(/```json([^`]*)/.exec(guide)![1]!) as { Statement: { Action: string[] }[] };
imitation.respond = imitateS3({
  allows: (action) => policy.Statement.some(({ Action }) => Action.includes(action)),
  lacksBatchDelete: true,
  rejectsChecksums: true,
  requiresEncryption: true,
});

const STORES = {
  SeaweedFS: { missing: s3.missing, url: `${s3.options.bucket}/backup`, variables: S3_VARIABLES },
  'fake-gcs-server': { ...gs, url: `${gs.bucket}/backup` },
  Azurite: { ...az, url: `${az.bucket}/backup` },
  'a minimal S3': {
    missing: false,
    url: 's3://bucket/backup?sse=AES256',
    variables: { ...S3_VARIABLES, AWS_ENDPOINT_URL: imitation.endpoint },
  },
};

type Variables = Readonly<Record<string, string>>;

const createRecords = (count: number): string =>
  Array.from({ length: count }, () => `{"id":"${randomBytes(500).toString('hex')}"}\n`).join('');

function moldau(env: Variables, args: readonly string[], input?: string): Promise<string> {
  return runCommand(process.execPath, [CLI, ...args], { env, input });
}

function consume({ bootstrap }: BrokerProcess, topic = 'events'): Promise<string> {
  return moldau({}, ['consume', topic, '--exit', '-f', String.raw`%s\n`, '-b', bootstrap]);
}

async function produce({ bootstrap }: BrokerProcess, records: string): Promise<void> {
  await moldau({}, ['produce', 'events', '-p', '0', '-z', 'none', '-b', bootstrap], records);
}

async function startBroker(
  t: TestContext,
  env: Variables,
  command: readonly string[],
): Promise<BrokerProcess> {
  const serve = [process.execPath, CLI, 'serve', '--listen', '127.0.0.1:0', '--http', 'off'];
  const broker = new BrokerProcess('', 0, [], { env, command: [...serve, ...command] });
  t.after(() => broker[Symbol.asyncDispose]());
  await broker.start();
  return broker;
}

for (const [store, { missing: skip, url, variables }] of Object.entries(STORES))
  void test(
    `a backup on ${store} continues through a kill, a restore and a takeover`,
    { skip },
    async (t) => {
      const keyFile = join(directory, `${store}.key`);
      writeFileSync(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
      const backup = [url, '--backup-key-file', keyFile];
      const data = (name: string): string[] => ['--data', join(directory, `${store}-${name}`)];
      const loseAndRestore = async (broker: BrokerProcess, name: string): Promise<BrokerProcess> => {
        const sinceMs = Date.now();
        // An idle broker adds a point only every two minutes.
        await moldau({}, ['produce', 'activity', '-b', broker.bootstrap], 'a\n');
        await eventually(async () => {
          const points = await moldau(variables, ['backup', 'list', ...backup]);
          assert.ok(
            points.match(/\d{4}-\S+Z/g)?.some((time) => Date.parse(time) > sinceMs),
            points,
          );
        });
        await broker.kill();
        await moldau(variables, ['restore', ...backup, ...data(name)]);
        return await startBroker(t, variables, [...data(name), '--backup', ...backup]);
      };
      const [before, afterTakeover] = [createRecords(2000), createRecords(100)];

      const original = await startBroker(t, variables, [...data('original'), '--backup', ...backup]);
      await produce(original, before);
      const restored = await loseAndRestore(original, 'restored');
      await moldau({}, ['takeover', '--yes', '-b', restored.bootstrap]);
      await produce(restored, afterTakeover);
      const again = await loseAndRestore(restored, 'again');
      assert.ok((await consume(again)) === before + afterTakeover, 'the restored records differ');
      await moldau(variables, ['backup', 'verify', ...backup]);
    },
  );

for (const [scheme, { missing: skip, bucket, variables }] of Object.entries({ gs, az }))
  void test(`a cluster and an export store their records at ${scheme}://`, { skip }, async (t) => {
    await using services = await Services.start({ store: false, standby: false });
    const database = `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`;
    const cluster = ['--cluster', database, '--bucket', `${bucket}/cluster`];
    const flags = [
      ...cluster,
      '--data',
      join(directory, scheme),
      '--set',
      'moldau.cluster.inline.max.bytes=65536',
    ];
    const records = createRecords(2000);
    const writer = await startBroker(t, variables, flags);
    await produce(writer, records);
    await writer.stop();
    const reader = await startBroker(t, variables, flags);
    assert.ok((await consume(reader)) === records, "the cluster's records differ");
    await moldau(variables, ['cluster', 'verify', ...cluster]);

    Object.assign(process.env, variables);
    setDefaultCACertificates([...getCACertificates(), readFileSync(variables.NODE_EXTRA_CA_CERTS, 'utf8')]);
    const files = { 'connector.class': 'files', topics: 'events', directory: `${bucket}/export` };
    const running = await startConnectors({
      kafka: { brokers: [reader.bootstrap] },
      connectors: { export: { ...files, 'flush.size': 500 } },
    });
    await waitUntil(() => running.status.connectors[0]!.records === 2000);
    await running.close();
    await reader.kill();

    const store = await openBucket({
      bucket,
      clock: new NodeClock({ keepAlive: true }),
      random: new NodeRandom(),
    });
    t.after(() => store.close());
    const clusterBytes = (await store.list('cluster/')).reduce((sum, { bytes }) => sum + bytes, 0);
    // Small batches can still be in PostgreSQL.
    assert.ok(clusterBytes > records.length / 2, `the bucket has only ${clusterBytes} bytes`);
    const objects = await Promise.all((await store.list('export/events/')).map(({ key }) => store.get(key)));
    // The sink adds the key and the time to each row.
    const exported = Buffer.concat(objects)
      .toString()
      .replaceAll(/,"_key":.*}/g, '}');
    assert.ok(exported === records, "the export's records differ");
  });

for (const [store, { missing: skip, url, variables }] of Object.entries(STORES))
  void test(`an archive on ${store} continues after a restart, and the CLI reads it`, { skip }, async (t) => {
    const archiveUrl = url.replace('/backup', '/archive');
    const broker = await startBroker(t, {}, ['--data', join(directory, `${store}-archived`)]);
    const { NODE_EXTRA_CA_CERTS: caFile } = Object.assign(process.env, variables);
    if (caFile) setDefaultCACertificates([...getCACertificates(), readFileSync(caFile, 'utf8')]);
    const archive = {
      'connector.class': 'archive',
      topics: 'events',
      url: archiveUrl,
      'commit.interval.ms': 1,
    };
    const parts = [createRecords(100), createRecords(100)];
    for (const records of parts) {
      await produce(broker, records);
      await using running = await startConnectors({
        kafka: { brokers: [broker.bootstrap] },
        connectors: { archive },
      });
      await waitUntil(() => running.status.connectors[0]!.records >= 100);
    }
    const rows = await readArchive(archiveUrl, 'events');
    const archived = rows.map(({ record }) => `${Buffer.from(record.value!).toString()}\n`).join('');
    assert.ok(archived === parts.join(''), "the archive's records differ");
    const sql = `select id from archive(events, '${archiveUrl}') order by _offset`;
    const selected = await moldau(variables, ['sql', '-o', 'json', '-b', broker.bootstrap, sql]);
    assert.ok(selected === archived, "the query's rows differ");
    await moldau(variables, ['archive', 'restore', 'events', '--url', archiveUrl, '-b', broker.bootstrap]);
    assert.ok((await consume(broker, 'restored.events')) === archived, 'the restored records differ');
  });
