// Moves schemas from Apache Kafka to Moldau with a mirror, with MirrorMaker 2, with the migration guide's
// import script and with `moldau adopt`. Every schema must keep its id, and a new schema must get an unused
// one.
//
// Before the last registration, Kafka has expired the registry's producer state, and may compact the topic.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { eventually, freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { guideBlocks } from '../../harness/guides/guide-blocks.ts';
import { root } from '../../harness/install-cache.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { debianCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { MOLDAU, RegistryProcess } from './registry-process.ts';
import { restJson, schemaWithField } from './rest-call.ts';

const TOPIC = '_schemas';
const MIRROR_MAKER = 'org.apache.kafka.connect.mirror.MirrorMaker';
/** MirrorMaker needs minutes to start on a busy machine. */
const WAIT = { timeoutMs: 5 * DEFAULT_TIMEOUT_MS, intervalMs: 500 };
const FOREIGN_ID = 4711;
const KAFKA_CONFIGS = ['producer.id.expiration.ms=2000', 'producer.id.expiration.check.interval.ms=500'];
const MIRROR_MAKER_CONFIGS = [
  'clusters = kafka, moldau',
  'kafka->moldau.enabled = true',
  'replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
  'kafka.consumer.isolation.level = read_committed',
  'offset-syncs.topic.location = target',
  'emit.heartbeats.enabled = false',
  'sync.topic.acls.enabled = false',
  'replication.factor = -1',
  ...['checkpoints', 'heartbeats', 'offset-syncs'].map((name) => `${name}.topic.replication.factor = -1`),
  ...['config', 'offset', 'status'].map((name) => `${name}.storage.replication.factor = -1`),
];

const register = async (url: string, subject: string, field: string): Promise<number> =>
  (await restJson<{ id: number }>(`${url}/subjects/${subject}/versions`, { body: schemaWithField(field) }))
    .id;
const snapshot = (url: string): Promise<unknown[]> =>
  Promise.all(
    ['schemas?deleted=true', 'subjects', 'config', 'config/orders-value'].map((path) =>
      restJson(`${url}/${path}`),
    ),
  );

export async function run(): Promise<void> {
  const programs = await JavaPrograms.install(
    'java-migration',
    join(root, 'test/features/mirror/mirror-maker'),
  );
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.use(await mkdtempDisposable(join(tmpdir(), 'moldau-registry-'))).path;
  const startMoldau = async (name: string) => {
    const address = `127.0.0.1:${await freePort()}`;
    const broker = new BrokerProcess(join(directory, name), 0, [
      '--http',
      'off',
      '--schema-registry',
      address,
    ]);
    cleanup.use(broker);
    await broker.start();
    return { bootstrap: broker.bootstrap, url: `http://${address}` };
  };
  const kafka = await KafkaProcess.start(programs.installation, directory, KAFKA_CONFIGS);
  cleanup.defer(() => kafka.stop('SIGKILL'));
  const source = await cleanup.use(new RegistryProcess(['-b', kafka.bootstrap])).start();
  const maxId = await fill(source.url, cleanup.use(connect({ brokers: [kafka.bootstrap] })));
  const expected = await snapshot(source.url);

  const [node, main] = MOLDAU;
  const promoted = await startMoldau('promoted');
  const mirror = (...args: string[]) => runCommand(node, [main, 'mirror', ...args, '-b', promoted.bootstrap]);
  await mirror('create', 'old', '--from', kafka.bootstrap, '--schemas');
  await eventually(async () => assert.deepEqual(await snapshot(promoted.url), expected), WAIT);
  await assert.rejects(register(promoted.url, 'new', 'n'), /read-only/);
  await mirror('promote', 'old', '--yes');
  // A promotion skips leader epochs, and therefore ids.
  assert((await register(promoted.url, 'new', 'n')) > maxId);

  const mirrored = await startMoldau('mirrored');
  const properties = join(directory, 'mm2.properties');
  const addresses = Object.entries({ kafka, moldau: mirrored }).map(
    ([name, { bootstrap }]) => `${name}.bootstrap.servers = ${bootstrap}`,
  );
  writeFileSync(properties, [...MIRROR_MAKER_CONFIGS, ...addresses].join('\n'));
  const command = programs.command(MIRROR_MAKER, [properties], 'warn');
  const mirrorMaker = new ProgramProcess({ name: 'MirrorMaker', command });
  cleanup.defer(() => mirrorMaker.kill());
  // Let MirrorMaker create the topic, which a request to the registry would otherwise do.
  const { admin } = cleanup.use(connect({ brokers: [mirrored.bootstrap] }));
  await eventually(() => admin.topics.describe(TOPIC), WAIT).catch((cause: unknown) => {
    throw new Error(`MirrorMaker has not created the topic: ${mirrorMaker.log}`, { cause });
  });
  await eventually(async () => assert.deepEqual(await snapshot(mirrored.url), expected), WAIT);
  await mirrorMaker.kill();
  assert.equal(await register(mirrored.url, 'new', 'n'), maxId + 1);

  const imported = await startMoldau('imported');
  await runGuideScripts(source.url, imported.url);
  assert.deepEqual(await restJson(`${imported.url}/subjects/orders-value/versions`), [2]);
  assert.equal(await register(imported.url, 'new', 'n'), maxId + 1);

  await source.stop();
  await kafka.stop('SIGTERM');
  await runCommand(node, [
    main,
    'adopt',
    '--from',
    KafkaProcess.logDir(directory),
    '--data',
    join(directory, 'adopted'),
  ]);
  const adopted = await startMoldau('adopted');
  assert.deepEqual(await snapshot(adopted.url), expected);
  // Kafka's shutdown and the adoption each start a leader epoch.
  assert((await register(adopted.url, 'new', 'n')) > maxId);
}

/** Runs the import, and then the comparison. */
async function runGuideScripts(oldUrl: string, newUrl: string): Promise<void> {
  await debianCommand('jq');
  const scripts = guideBlocks('schemas/migrating-from-confluent.md', 'bash');
  assert.equal(scripts.length, 2);
  const script = scripts.join('');
  await runCommand('bash', ['-e', '-o', 'pipefail', '-c', script], { env: { OLD: oldUrl, NEW: newUrl } });
}

/** Fills the registry, and returns the highest id that it has assigned. */
async function fill(url: string, kafka: Kafka): Promise<number> {
  const eager = { 'segment.ms': 100, 'min.cleanable.dirty.ratio': 0, 'delete.retention.ms': 0 };
  await kafka.admin.configs.alter({ type: 'topic', name: TOPIC, set: eager });
  // This is how another registry stores a schema: without a GUID, and from an ordinary producer.
  const version = { subject: 'legacy-value', version: 3 };
  await kafka.producer().send(TOPIC, {
    key: JSON.stringify({ keytype: 'SCHEMA', ...version, magic: 1 }),
    value: JSON.stringify({ ...version, id: FOREIGN_ID, schema: '"string"', deleted: false }),
  });
  assert.equal(await register(url, 'orders-value', 'a'), FOREIGN_ID + 1);
  await register(url, 'orders-value', 'b');
  await restJson(`${url}/config/orders-value`, { method: 'PUT', body: { compatibility: 'FULL' } });
  await restJson(`${url}/subjects/orders-value/versions/1`, { method: 'DELETE' });
  await register(url, 'removed', 'r');
  for (const query of ['', '?permanent=true'])
    await restJson(`${url}/subjects/removed${query}`, { method: 'DELETE' });
  await eventually(async () => {
    // Each record closes a segment, which makes it eligible for compaction.
    await kafka.producer().send(TOPIC, { key: '{"keytype":"NOOP","magic":0}', value: null });
    const producers = await kafka.admin.transactions.describeProducers({ topic: TOPIC, partition: 0 });
    assert.ok(
      producers.every(({ producerId }) => producerId < 2 ** 32),
      "the registry's producer has not expired",
    );
  }, WAIT);
  // A mirror stops if it lags by more than this time, because it could miss tombstones.
  await kafka.admin.configs.alter({ type: 'topic', name: TOPIC, remove: ['delete.retention.ms'] });
  return await register(url, 'payments-value', 'p');
}
