// Validation on produce, with real broker processes.
//
//   local engine     Java's producer and kcat (librdkafka); a hostile schema next to an ordinary one
//   cluster engine   --processes 2 --secure: each child accepts a schema as soon as it is registered
import assert from 'node:assert/strict';
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { freePorts } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { writeFrame } from '@moldau/schemas/client/wire-format';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { ServiceProxies } from '../../../harness/brokers.ts';
import { debianCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { Services } from '../../../harness/services.ts';
import { DEFAULT_TIMEOUT_MS, pollUntil } from '../../../harness/wait.ts';

const VALIDATE = { 'confluent.value.schema.validation': true, 'moldau.value.payload.validation': 'reject' };
const HTTP = ['--http', '127.0.0.1:0'];
const requestTimeout = DEFAULT_TIMEOUT_MS;
const ORDER_SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"item","type":"string"}]}';
/** An Avro order whose item is "a". */
const ORDER = Uint8Array.of(2, 97);

interface Target {
  readonly bootstrap: string;
  readonly kafka: Kafka;
  readonly registry: RegistryClient;
  readonly directory: string;
}

export async function run(): Promise<void> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'moldau-validation-'));
  const broker = new BrokerProcess(join(directory.path, 'local'), 0, ['--brokers', '2', ...HTTP]);
  try {
    const [java] = await Promise.all([
      JavaPrograms.install('registry-validation', import.meta.dirname),
      broker.start(),
    ]);
    const { bootstrap } = broker;
    await using kafka = connect({ brokers: bootstrap.split(',') });
    const registry = new RegistryClient({ url: await findRegistryUrl(broker), requestTimeout });
    const target = { bootstrap, kafka, registry, directory: directory.path };
    await checkJava(target, java);
    await checkLibrdkafka(target);
    await checkHostileSchema(target);
    assert.match(await broker.stop(DEFAULT_TIMEOUT_MS), /\b0\b/, 'the broker stops cleanly');
  } finally {
    await broker.kill();
  }
  await checkCluster(join(directory.path, 'cluster'));
}

async function findRegistryUrl(broker: BrokerProcess): Promise<string> {
  const find = async (): Promise<string> => /"schemaRegistry":"([^"]+)"/.exec(broker.log)?.[1] ?? '';
  return await pollUntil("the registry's URL in the log", find, (url) => url !== '');
}

async function createValidatedTopic(
  { kafka, registry }: Target,
  topic: string,
  schema: string,
  schemaType: 'AVRO' | 'JSON' = 'AVRO',
) {
  await kafka.admin.topics.create({ topic, partitions: 1, configs: VALIDATE });
  const { id } = await registry.register(`${topic}-value`, { schema, schemaType });
  return await registry.getVersion(`${topic}-value`, 'latest').then(({ guid }) => ({ id, guid: guid! }));
}

/** Returns the sizes of the committed values of a topic. */
async function readSizes({ bootstrap }: Target, topic: string): Promise<string> {
  const kcat = await debianCommand('kcat');
  return (await runCommand(kcat, ['-b', bootstrap, '-C', '-t', topic, '-e', '-q', '-f', '%S '])).trim();
}

async function checkJava(target: Target, java: JavaPrograms): Promise<void> {
  const { id } = await createValidatedTopic(target, 'java', ORDER_SCHEMA);
  const other = await target.registry.register('other-value', { schema: '"string"' });
  const hex = (schemaId: number, ...extra: number[]): string =>
    writeFrame(schemaId, Uint8Array.of(...ORDER, ...extra)).toString('hex');
  const valid = hex(id);
  const neighbor = /^KafkaException: .*part of a batch/;
  const invalid = (reason: string): RegExp => new RegExp(`^InvalidRecordException: The value .*${reason}`);
  const batches: readonly (readonly [string, ...RegExp[]])[] = [
    ...['none', 'gzip', 'snappy', 'lz4', 'zstd'].flatMap((codec) => [
      [
        `${codec} plain ${valid} ${hex(999)} ${valid} 7b7d ${hex(other.id)}`,
        neighbor,
        invalid('schema id 999, which is not registered'),
        neighbor,
        invalid('does not start with a magic byte'),
        invalid('not registered under the subject "java-value"'),
      ] as const,
      [`${codec} plain ${valid} ${hex(id, 0)}`, neighbor, invalid('1 bytes remain after the value')] as const,
      [`${codec} plain ${valid}`, /^stored$/] as const,
    ]),
    [`lz4 transactional ${valid} ${hex(999)}`, neighbor, invalid('schema id 999'), /^aborted$/],
    [`lz4 transactional ${valid}`, /^stored$/, /^committed$/],
  ];
  const input = batches.map(([line]) => `${line}\n`).join('');
  const lines = (await java.run('ValidatedProducer', [target.bootstrap, 'java'], input)).trim().split('\n');
  const expected = batches.flatMap(([, ...results]) => results);
  assert.equal(lines.length, expected.length, lines.join('\n'));
  for (const [index, line] of lines.entries()) assert.match(line, expected[index]!);
  await pollUntil(
    'the six stored records',
    () => readSizes(target, 'java'),
    (sizes) => sizes === '7 7 7 7 7 7',
  );
}

async function checkLibrdkafka(target: Target): Promise<void> {
  const { id, guid } = await createValidatedTopic(target, 'kcat', ORDER_SCHEMA);
  const kcat = await debianCommand('kcat');
  const send = async (value: Uint8Array): Promise<string> => {
    const file = join(target.directory, 'value');
    await writeFile(file, value);
    return await runCommand(kcat, [
      '-b',
      target.bootstrap,
      '-P',
      '-t',
      'kcat',
      '-X',
      'enable.idempotence=true',
      file,
    ]);
  };
  await send(writeFrame(id, ORDER));
  await send(writeFrame(guid, ORDER));
  for (const value of [Buffer.from('text'), writeFrame(id, ORDER.subarray(0, 1))])
    await assert.rejects(send(value), /Broker failed to validate record/);
  // With -Z, kcat sends an empty value as a tombstone.
  await runCommand(kcat, ['-b', target.bootstrap, '-P', '-t', 'kcat', '-K:', '-Z'], { input: 'key:\n' });
  assert.equal(await readSizes(target, 'kcat'), '7 19 -1');
}

/** A record that holds its thread until the CPU limit is rejected, and its topic stops delaying others. */
async function checkHostileSchema(target: Target): Promise<void> {
  // Each level applies the next one twice, so each item of the array needs 2^12 steps.
  const levels = Array.from({ length: 12 }, (_, level) => {
    const next = { $ref: `#/$defs/${level + 1}` };
    return [level, { allOf: [next, { ...next, minimum: 1 }] }] as const;
  });
  const schema = JSON.stringify({
    items: { $ref: '#/$defs/0' },
    $defs: { ...Object.fromEntries(levels), 12: { type: 'integer' } },
  });
  const hostile = await createValidatedTopic(target, 'hostile', schema, 'JSON');
  const ordinary = await createValidatedTopic(target, 'ordinary', ORDER_SCHEMA);
  await using attackerClient = connect({ brokers: target.bootstrap.split(',') });
  await using attacker = attackerClient.producer({ compression: 'zstd', maxRequestSize: 2 ** 24 });
  await using producer = target.kafka.producer();
  const value = writeFrame(hostile.id, Buffer.from(`[${'1234567,'.repeat(900_000)}1]`));
  const attack = () =>
    assert.rejects(attacker.send('hostile', { value }), /needs more than 1000 ms of CPU time/);
  const sendOrdinary = () => producer.send('ordinary', { value: writeFrame(ordinary.id, ORDER) });
  await attack();
  await sendOrdinary();
  let isAttacking = true;
  let stored = 0;
  const second = attack().finally(() => (isAttacking = false));
  // oxlint-disable-next-line no-unmodified-loop-condition -- the attack's end changes it
  for (; isAttacking; stored++) await sendOrdinary();
  await second;
  assert.ok(stored >= 10, `only ${stored} ordinary records were stored during the attack`);
}

async function checkCluster(data: string): Promise<void> {
  await using services = await Services.start({ standby: false });
  const proxies = await ServiceProxies.open(services, 1);
  const flags = [...proxies.flags, '--processes', '2', '--secure', ...HTTP];
  const broker = new BrokerProcess(data, await freePorts(2), flags, { env: services.credentials });
  try {
    await broker.start();
    const read = async (name: string): Promise<string> =>
      (await readFile(join(data, 'security', name), 'utf8')).trim();
    const [tls, auth] = [
      { ca: await read('ca.pem') },
      { username: 'admin', password: await read('admin.password') },
    ];
    const registry = new RegistryClient({ url: await findRegistryUrl(broker), tls, auth, requestTimeout });
    await using kafka = connect({
      brokers: broker.bootstrap.split(','),
      tls,
      sasl: { mechanism: 'SCRAM-SHA-512', ...auth },
    });
    const brokerIds = (await kafka.admin.cluster.describe()).brokers.map(({ id }) => id);
    assert.equal(brokerIds.length, 2);
    await kafka.admin.topics.create({
      topic: 'orders',
      assignments: brokerIds.map((id) => [id]),
      configs: VALIDATE,
    });
    await using producer = kafka.producer();
    const sendToBoth = (value: Uint8Array) =>
      [0, 1].map((partition) => producer.send('orders', { partition, value }));
    for (let version = 1; version <= 20; version++) {
      const schema = ORDER_SCHEMA.replace('{', `{"doc":"version ${version}",`);
      const { id } = await registry.register('orders-value', { schema });
      await Promise.all(sendToBoth(writeFrame(id, ORDER)));
      const rejected = [
        ...sendToBoth(writeFrame(id + 1, ORDER)),
        ...sendToBoth(writeFrame(id, ORDER.subarray(1))),
      ];
      await Promise.all(rejected.map((sent) => assert.rejects(sent, { code: 'INVALID_RECORD' })));
    }
    assert.match(await broker.stop(DEFAULT_TIMEOUT_MS), /\b0\b/, 'the supervisor stops cleanly');
  } finally {
    await broker.kill();
    await proxies.close();
  }
}
