// Tier: ci, because it runs a worker, and restores records of several MB.
import assert from 'node:assert/strict';
import { globSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { connect, type Kafka } from '@moldau/client';
import { startConnectWorker } from '@moldau/connect';
import { SinkListTopic } from '@moldau/connect/inspect';
import { eventually } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import type { CommandContext } from '../command/client-command.ts';
import { explainError } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { restoreArchive } from './restore.ts';

const DAY_MS = 86_400_000;
const SCHEMA = '{"type":"record","name":"Click","fields":[{"name":"page","type":"string"}]}';
const LARGE_BYTES = 3 * 1024 * 1024;

const stack = new AsyncDisposableStack();
let kafka: Kafka;
let registry: RegistryClient;
let directory: string;
let worker: string;
let originals: Awaited<ReturnType<typeof read>>;

describe('moldau archive restore', () => {
  before(async () => {
    directory = stack.use(mkdtempDisposableSync(join(tmpdir(), 'moldau restore '))).path;
    const { brokers, schemaRegistryUrl } = stack.use(
      await startBroker({ config: { 'group.initial.rebalance.delay.ms': 0 } }),
    );
    kafka = stack.use(connect({ brokers }));
    registry = new RegistryClient({ url: schemaRegistryUrl });
    const configs = { 'retention.ms': '-1', 'max.message.bytes': String(2 * LARGE_BYTES) };
    await kafka.admin.topics.create({ topic: 'clicks', partitions: 4, configs });
    const { id } = await registry.register('clicks-value', { schema: SCHEMA });
    const values = [
      Buffer.of(0, 0, 0, 0, id, 2, 47),
      Buffer.of(255, 0, 254),
      null,
      Buffer.of(),
      Buffer.from('{ "page": "/pens" '),
      Buffer.alloc(LARGE_BYTES, 'large'),
    ];
    const keys = [Buffer.of(255), null, Buffer.of(), Buffer.from('"ada"')];
    await kafka.producer({ maxRequestSize: 2 * LARGE_BYTES }).sendMany(
      'clicks',
      values.map((value, index) => ({
        partition: 2 * (index % 2),
        timestamp: (index + 1) * DAY_MS,
        key: keys[index % keys.length]!,
        value,
        headers: keys.slice(index).map((header) => ['trace', header] as const),
      })),
    );
    originals = await read('clicks', values.length);

    const listen = { host: '127.0.0.1', port: 0 };
    worker = stack.use(await startConnectWorker({ kafka, listen, allow: { paths: [directory] } })).address;
    const config = {
      'connector.class': 'archive',
      topics: 'clicks',
      url: directory,
      'commit.interval.ms': 1,
    };
    const response = await fetch(`http://${worker}/connectors/backup/config`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(config),
    });
    assert.equal(response.status, 201, await response.text());
    await eventually(async () => {
      const offsets = await kafka.admin.groups.committed('connect-backup');
      assert.equal(offsets.filter(({ offset }) => offset === 3).length, 2);
    });
  });
  after(() => stack.disposeAsync());

  test('restores the bytes of Avro, binary, null, empty and large values through the worker', async () => {
    // An earlier restore has left its subject.
    await registry.register('restored.clicks-value', { schema: '"int"' });
    assert.equal(await restore('clicks', { worker }), '0 6 records restored into restored.clicks');
    assert.deepEqual(await read('restored.clicks', 6), originals);
    assert.equal((await kafka.admin.topics.describe('restored.clicks')).partitions.length, 4);
    assert.equal((await registry.getVersion('restored.clicks-value')).schema, SCHEMA);
  });

  test('continues from a URL only if the topic has the start of the period', async () => {
    const run = (firstDay: number, endDay = Infinity) =>
      restore('clicks', {
        url: directory,
        into: 'restored.part',
        from: firstDay * DAY_MS,
        until: endDay * DAY_MS,
      });
    const refused = new RegExp(`^${EXIT.failed} .*restored.part has other records`);
    assert.match(await run(2, 4), /^0 2 records/);
    assert.match(await run(1), refused);
    assert.match(await run(3), refused);
    assert.match(await run(2, 3), refused);
    assert.match(await run(2), /^0 5 records .* \(2 by an earlier run\)$/);
    assert.match(await run(2), /\(5 by an earlier run\)$/);
    assert.deepEqual(await read('restored.part', 5), originals.slice(1));
  });

  test('continues although the archive has got a partition that the period does not have', async () => {
    await kafka.admin.topics.create({
      topic: 'restored.first',
      partitions: 1,
      configs: { 'retention.ms': '-1' },
    });
    assert.match(
      await restore('clicks', { worker, into: 'restored.first', until: 2 * DAY_MS }),
      /^0 1 record/,
    );
    assert.match(await restore('clicks', { worker, into: 'restored.first' }), /other records or partitions/);
  });

  test('fails over a gap, before and after the sink has seen it, and restores the rest', async () => {
    const call = (path: string, body?: object) => callWorker(`orders/${path}`, body);
    const waitForCommit = (offset: number) =>
      eventually(async () =>
        assert.equal((await kafka.admin.groups.committed('connect-orders'))[0]?.offset, offset),
      );
    const send = (...values: string[]) =>
      kafka.producer().sendMany(
        'orders',
        values.map((value) => ({ value })),
      );
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    await send('1');
    const intervals = { 'commit.interval.ms': 1, 'offset.flush.interval.ms': 1 };
    await call('config', { 'connector.class': 'archive', topics: 'orders', url: directory, ...intervals });
    await waitForCommit(1);
    await call('stop');
    await eventually(async () =>
      assert.equal((await kafka.admin.groups.describe('connect-orders')).state, 'Empty'),
    );
    await send('2', '3', '4');
    await kafka.admin.topics.deleteRecords({ topic: 'orders', partition: 0, before: 3 });
    const run = (from = 0) => restore('orders', { url: directory, from });
    const failure = `${EXIT.partial} The archive of orders lacks records within the offsets 1 to 2 of partition 0.`;
    assert.equal(await run(), `${failure} restored.orders has the rest of the period: 1 record.`);
    await call('resume');
    await waitForCommit(4);
    assert.equal(await run(), `${failure} restored.orders has the rest of the period: 2 records.`);
    assert.match(await run(Date.now() + DAY_MS), new RegExp(`^${EXIT.notFound} `));
    assert.match(
      await (await fetch(`http://${worker}/health`)).text(),
      /sink_gap.*offsets 1 to 2 of orders-0/,
    );
  });

  test("fails over a gap that precedes a partition's first archived record", async () => {
    const send = (partition: number, ...values: string[]) =>
      kafka.producer().sendMany(
        'carts',
        values.map((value) => ({ partition, value })),
      );
    const waitForCommits = (...offsets: number[]) =>
      eventually(async () => {
        const commits = await kafka.admin.groups.committed('connect-carts');
        assert.deepEqual(
          commits.map(({ offset }) => offset).toSorted((a, b) => a - b),
          offsets,
        );
      });
    await kafka.admin.topics.create({ topic: 'carts', partitions: 2 });
    await send(0, '1');
    const intervals = { 'commit.interval.ms': 1, 'offset.flush.interval.ms': 1 };
    await callWorker('carts/config', {
      'connector.class': 'archive',
      topics: 'carts',
      url: directory,
      ...intervals,
    });
    await waitForCommits(1);
    await callWorker('carts/stop');
    const sinks = new SinkListTopic(kafka, new AbortController().signal);
    await eventually(async () => {
      assert.equal((await kafka.admin.groups.describe('connect-carts')).state, 'Empty');
      assert.equal((await sinks.findStarts('carts')).get(1), 0);
    });
    await send(1, '2', '3', '4');
    await kafka.admin.topics.deleteRecords({ topic: 'carts', partition: 1, before: 2 });
    const run = () => restore('carts', { url: directory });
    const failure = `${EXIT.partial} The archive of carts lacks records within the offsets 0 to 1 of partition 1.`;
    assert.equal(await run(), `${failure} restored.carts has the rest of the period: 1 record.`);
    await callWorker('carts/resume');
    await waitForCommits(1, 3);
    assert.equal(await run(), `${failure} restored.carts has the rest of the period: 2 records.`);
  });

  test('rejects an existing topic whose retention would delete the period', async () => {
    await kafka.admin.topics.create({ topic: 'restored.short', partitions: 4 });
    assert.match(
      await restore('clicks', { url: directory, into: 'restored.short' }),
      /^1 .*retention\.ms=7d/,
    );
  });

  test('creates no topic for invalid options, an empty period, or a missing or damaged archive', async () => {
    const [file] = globSync('clicks/data/1970-01-03/*', { cwd: directory });
    writeFileSync(join(directory, file!), 'damaged');
    const url = directory;
    for (const [topic, options, code, message] of [
      ['clicks', { url, into: 'copy' }, EXIT.usage, 'must start with "restored."'],
      ['clicks', { url, from: 1, until: 1 }, EXIT.usage, 'before --until'],
      ['clicks', { url, from: 7 * DAY_MS }, EXIT.notFound, 'no record in that period'],
      ['views', { url }, EXIT.notFound, 'no archive of the topic views'],
      ['views', { worker }, EXIT.notFound, 'No connector has an archive'],
      ['clicks', { worker }, EXIT.failed, `${file} is damaged`],
    ] as const)
      assert.match(
        await restore(topic, { into: 'restored.none', ...options }),
        new RegExp(`^${code} .*${message}`),
      );
    await assert.rejects(kafka.admin.topics.describe('restored.none'));
  });
});

/** Returns the exit code and the output. */
async function restore(topic: string, options: Parameters<typeof restoreArchive>[1]): Promise<string> {
  const lines: string[] = [];
  const context = {
    kafka: async () => kafka,
    registry: async () => registry,
    signal: new AbortController().signal,
    terminal: { errorInteractive: false },
    note: (text: string) => lines.push(text),
    output: { show: async ({ tables }: { tables: string[] }) => lines.push(...tables) },
  };
  try {
    await restoreArchive(context as unknown as CommandContext, options, topic);
    return `0 ${lines.join()}`;
  } catch (error) {
    const { exitCode, message } = explainError(error);
    return `${exitCode} ${message}`;
  }
}

async function read(topic: string, count: number) {
  await using consumer = kafka.consumer({
    assign: [0, 2].map((partition) => ({ topic, partition, offset: 0 })),
  });
  const toHex = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString('hex');
  const records = [];
  for await (const { partition, timestamp, key, value, headers } of consumer) {
    const pairs = Array.from(headers, ([name, header]) => [name, toHex(header)]);
    if (records.push({ partition, timestamp, key: toHex(key), value: toHex(value), pairs }) === count) break;
  }
  return records.sort((a, b) => a.partition - b.partition);
}

function callWorker(path: string, body?: object): Promise<Response> {
  return fetch(`http://${worker}/connectors/${path}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    ...(body && { body: JSON.stringify(body) }),
  });
}
