// Tier: ci, because each test runs a broker and the archive sink.
import assert from 'node:assert/strict';
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { startConnectors } from '@moldau/connect';
import { SinkListTopic } from '@moldau/connect/inspect';
import { openStoreFromUrl } from '@moldau/connect/store';
import { deliverAcrossRewinds, takeOver } from '@moldau/connect/test-support';
import { overrideLimits } from '@moldau/primitives';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { eventually, waitUntil } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { createTopicSchema } from '@moldau/schemas/client/topic-schema';
import { startBroker } from '@moldau/testing';
import { query } from '../../../test-support/query.ts';
import { queryInProcess } from '../../../test-support/query-in-process.ts';
import { KafkaSource } from '../../source/kafka-source.ts';

const DAY_MS = 86_400_000;
const SCHEMA = {
  type: 'object',
  properties: {
    n: { type: 'integer' },
    page: { type: 'string' },
    buyer: { type: 'object', properties: { country: { type: 'string' } } },
  },
};

const range = (start: number, end: number): number[] =>
  Array.from({ length: end - start }, (_, n) => start + n);
const click = (n: number) => ({
  key: `k${n % 2}`,
  timestamp: 1000 + n,
  value: JSON.stringify({ n, page: `/${n % 3}`, buyer: { country: 'KR' } }),
});

/** @param schema the topic's JSON Schema, or null for none */
async function setUp(t: TestContext, schema: object | null = SCHEMA) {
  const broker = await startBroker({
    topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
    // Some tests use a second broker as the restored copy of another one, such as deliverAcrossRewinds().
    config: { 'moldau.cluster.id': 'restored' },
  });
  const kafka = connect({ brokers: broker.brokers });
  const registry = new RegistryClient({ url: broker.schemaRegistryUrl });
  const directory = join(mkdtempSync(join(tmpdir(), "moldau [archive's] ")), 'archive');
  t.after(async () => {
    await kafka.close();
    await broker[Symbol.asyncDispose]();
    rmSync(dirname(directory), { recursive: true });
  });
  await registry.setConfig('clicks-value', { compatibilityLevel: 'NONE' });
  const declare = (json: object) =>
    registry.register('clicks-value', { schemaType: 'JSON', schema: JSON.stringify(json) });
  if (schema !== null) await declare(schema);
  const producer = kafka.producer();
  const logger = createLogger(() => {});
  const openArchive = (_topic: string, url = directory) =>
    openStoreFromUrl(url, { clock: new NodeClock(), random: new NodeRandom(), logger });
  async function run(sql: string) {
    const result = await queryInProcess(new KafkaSource({ kafka, registry, openArchive }), sql, {
      hasFileAccess: true,
    });
    const notices = result.notices.map(({ message }) => message).join('\n');
    return { ...result, rows: result.rows.split(';').filter(Boolean), notices };
  }
  const select = (cells: string, condition = 'true') =>
    run(`select ${cells} from archive(clicks) where ${condition} order by 1`);
  const config = {
    'connector.class': 'archive',
    topics: 'clicks',
    url: directory,
    'value.converter.schema.registry.url': broker.schemaRegistryUrl,
  };
  const startSink = (overrides: object = {}) =>
    startConnectors({ kafka, connectors: { archive: { ...config, ...overrides } } });
  return {
    kafka,
    registry,
    producer,
    directory,
    openArchive,
    declare,
    run,
    select,
    startSink,
    send: (start: number, end: number) => producer.sendMany('clicks', range(start, end).map(click)),
    expire: (before: number) => kafka.admin.topics.deleteRecords({ topic: 'clicks', partition: 0, before }),
    files: (pattern = 'data/*/*') =>
      globSync(`clicks/${pattern}`, { cwd: directory })
        .sort()
        .map((path) => join(directory, path)),
    async archive(records: number) {
      await using sink = await startSink();
      await Promise.race([sink.stopped, waitUntil(() => sink.status.connectors[0]!.records >= records)]);
    },
    async expect(numbers: readonly number[], notice = /^$/, condition?: string) {
      const { rows, notices } = await select('n', condition);
      assert.deepEqual(rows.map(Number), numbers);
      assert.match(notices, notice);
    },
  };
}

for (const schema of [SCHEMA, null])
  void test(`has each record once wherever the log starts, ${schema ? 'with' : 'without'} a schema`, async (t) => {
    const f = await setUp(t, schema);
    await f.send(0, 6);
    await f.archive(6);
    await f.send(6, 8);
    const cells = 'n, page, buyer.country, _key, _time, _partition, _offset';
    const expected = await f.run(`select ${cells} from clicks order by 1`);
    for (const start of [0, 3, 6]) {
      await f.expire(start);
      const { rows, notices, scannedOffsets } = await f.select(cells);
      assert.deepEqual([rows, notices], [expected.rows, '']);
      // With a schema, DuckDB reads the file itself.
      if (schema !== null) assert.equal(scannedOffsets, 2);
    }
  });

void test('gives the values of the topic for untidy records, also after a new field', async (t) => {
  const properties = {
    ...SCHEMA.properties,
    at: { type: 'string', format: 'date-time' },
    day: { type: 'string', format: 'date' },
    price: { type: 'number', multipleOf: 0.01 },
    tags: { type: 'array', items: { type: 'string' } },
    counts: { type: 'object', additionalProperties: { type: 'integer' } },
    any: {},
  };
  const f = await setUp(t, { properties });
  const send = (values: readonly (object | null)[], key = 'k') =>
    f.producer.sendMany(
      'clicks',
      values.map((value) => ({ key, value: value && JSON.stringify(value), headers: { trace: 'a1' } })),
    );
  await send([
    {
      n: 1,
      at: '2027-01-05T09:00:00+09:00',
      day: '2027-01-05',
      price: 19.9,
      tags: ['a', null],
      counts: { x: 1 },
      any: [1],
    },
    { n: 2, page: null, buyer: {}, coupon: 'early' },
    { n: 3, page: '\uFEFF펜', buyer: { country: 'KR', city: 'Seoul' } },
    {},
    null,
  ]);
  await f.archive(5);
  const buyer = {
    type: 'object',
    properties: { ...SCHEMA.properties.buyer.properties, city: { type: 'string' } },
  };
  await f.declare({ properties: { ...properties, buyer, coupon: { type: 'string' } } });
  await send([
    { n: 4, coupon: 'late', buyer: { city: 'Busan' } },
    { n: 5, buyer: { country: 'CZ' } },
  ]);
  await send([{ n: 6 }], '"quoted"');
  await f.archive(3);
  const selections = [
    'n, page, "at", day, price::decimal(9, 2), tags, counts, "any", coupon, buyer.country, buyer.city',
    '_key',
    '_headers, n',
  ].map((cells) => `_offset, ${cells}`);
  const expected = [];
  for (const cells of selections) expected.push((await f.run(`select ${cells} from clicks order by 1`)).rows);
  await f.expire(8);
  for (const [index, cells] of selections.entries())
    assert.partialDeepStrictEqual(await f.select(cells), { rows: expected[index], notices: '' });
  assert.equal((await f.run('select * from archive(clicks)')).rows.length, 8);
  assert.equal((await f.select('n')).scannedOffsets, 5);
});

void test('reports a value that does not fit its column, and has text that is no JSON', async (t) => {
  const f = await setUp(t);
  await f.producer.sendMany('clicks', [click(0), { value: '{"n":"one"}' }, { value: 'GET /' }]);
  await f.archive(3);
  await f.expire(3);
  const { rows, notices } = await f.select('_offset, n');
  assert.deepEqual(rows, ['0,0', '1,', '2,']);
  assert.match(notices, /did not fit the column "n"/);
  const text = await f.run("select value from archive(clicks, format := 'text') where _offset = 2");
  assert.deepEqual(text.rows, ['GET /']);
});

void test('keeps the types and values of an Avro topic whose int has become a long', async (t) => {
  const f = await setUp(t, null);
  for (const [type, n] of [
    ['int', 1],
    ['long', 2 ** 40],
  ] as const) {
    const fields = [
      { name: 'n', type },
      { name: 'total', type: { type: 'bytes', logicalType: 'decimal', precision: 12, scale: 2 } },
      { name: 'placed', type: { type: 'long', logicalType: 'timestamp-millis' } },
      { name: 'ratio', type: 'float' },
    ];
    const text = JSON.stringify({ type: 'record', name: 'Order', fields });
    const { id } = await f.registry.register('clicks-value', { schemaType: 'AVRO', schema: text });
    const codec = await createTopicSchema({ type: 'AVRO', text, references: [] }, id);
    const value = { n, total: 19.9, placed: 1000, ratio: 0.1 };
    await f.producer.send('clicks', { value: codec.encode({ schema: undefined, value }) });
    await f.archive(1);
  }
  const cells = 'n, total::decimal(12, 2), placed, ratio';
  const { rows, columns } = await f.run(`select ${cells} from clicks order by 1`);
  await f.expire(2);
  assert.partialDeepStrictEqual(await f.select(cells), { rows, columns, notices: '', scannedOffsets: 0 });

  // `_headers` makes the query decode each record, whose schema is now lost.
  const source = new KafkaSource({ kafka: f.kafka, openArchive: f.openArchive });
  const sql = `select ${cells} from archive(clicks) where len(_header_list) = 0 order by 1`;
  const decoded = await queryInProcess(source, sql, { hasFileAccess: true });
  assert.deepEqual([decoded.rows.split(';').filter(Boolean), decoded.notices], [rows, []]);
});

void test("gives older Avro records a newer schema's defaults and aliases, as the topic does", async (t) => {
  const f = await setUp(t, null);
  const buyer = (...fields: object[]) => ({
    name: 'buyers',
    type: { type: 'array', items: { type: 'record', name: 'Buyer', fields } },
  });
  const id = { name: 'id', type: 'int' };
  const versions = [
    [[id, { name: 'type', type: 'string' }, { name: 'ratio', type: 'float' }, buyer(id)], { type: 'x' }],
    [
      [
        id,
        { name: 'kind', type: 'string', aliases: ['type'] },
        { name: 'ratio', type: 'double' },
        buyer(id, { name: 'vip', type: 'boolean', default: true }),
        { name: 'currency', type: 'string', default: 'USD' },
      ],
      { kind: 'y', currency: 'EUR' },
    ],
  ] as const;
  for (const [n, [fields, own]] of versions.entries()) {
    const text = JSON.stringify({ type: 'record', name: 'Order', fields });
    const registered = await f.registry.register('clicks-value', { schemaType: 'AVRO', schema: text });
    const codec = await createTopicSchema({ type: 'AVRO', text, references: [] }, registered.id);
    const value = { id: n, ratio: 0.1, buyers: [n === 0 ? { id: n } : { id: n, vip: false }], ...own };
    await f.producer.send('clicks', { value: codec.encode({ schema: undefined, value }) });
    await f.archive(1);
  }
  for (const [cell, rows] of Object.entries({
    kind: ['x', 'y'],
    ratio: ['0.1', '0.1'],
    currency: ['EUR', 'USD'],
    'buyers[1].vip': ['false', 'true'],
  }))
    assert.deepEqual((await f.select(cell)).rows, rows, cell);
});

void test('takes no marker or aborted record for a gap', async (t) => {
  const f = await setUp(t);
  const producer = f.kafka.producer({ transactionalId: 'shop' });
  for (const n of [0, 2, 4]) {
    await assert.rejects(
      producer.transaction(async (transaction) => {
        await transaction.send('clicks', click(99));
        throw new Error('abort');
      }),
    );
    await producer.transaction((transaction) => transaction.sendMany('clicks', [n, n + 1].map(click)));
    await f.archive(2);
  }
  for (const start of [0, 4, 9, 14]) {
    await f.expire(start);
    await f.expect(range(0, 6));
  }
});

for (const count of [0, 2])
  void test(`takes an aborted transaction after ${count} records for archived`, async (t) => {
    const f = await setUp(t);
    if (count > 0) await f.send(0, count);
    {
      await using sink = await f.startSink();
      await waitUntil(() => sink.status.connectors[0]!.records === count);
      const aborted = f.kafka.producer({ transactionalId: 'shop' }).transaction(async (transaction) => {
        await transaction.send('clicks', click(99));
        throw new Error('declined');
      });
      await assert.rejects(aborted, /declined/);
      // The two offsets are a lag until the archive has stored its position.
      await waitUntil(() => sink.status.connectors[0]!.lag === count + 2);
    }
    await f.expire(count + 2);
    await f.expect(range(0, count));
    await f.send(count, count + 1);
    await f.archive(1);
    await f.expect(range(0, count + 1));
  });

void test('names a damaged or missing file, unless the period excludes it', async (t) => {
  const f = await setUp(t);
  await f.producer.sendMany(
    'clicks',
    range(0, 3).map((n) => ({ ...click(n), timestamp: (2 - n) * DAY_MS + 1 })),
  );
  await f.archive(3);
  const [oldest] = f.files();
  const bytes = readFileSync(oldest!);
  bytes[20]! ^= 1;
  writeFileSync(oldest!, bytes);
  await assert.rejects(f.select('n'), /data\/1970-01-01\/\S+ is damaged: its checksum is wrong/);
  await f.expect([], /^$/, "_time::date >= '1970-01-04'");
  await f.expect([0, 1], /^$/, "_time >= '1970-01-02'");
  rmSync(oldest!);
  await assert.rejects(f.select('count(*)'), /data\/1970-01-01\/\S+ is missing/);
  await assert.rejects(f.run("select 1 from archive(clicks, 'nowhere')"), /nowhere has no table clicks/);
});

void test('copies the files for a query without file access, up to a limit', async (t) => {
  const f = await setUp(t);
  await f.producer.sendMany('clicks', [click(0), click(1), { value: '{"n":2,"coupon":"X"}' }]);
  await f.archive(3);
  await f.expire(3);
  const openArchive = () => ({ store: f.openArchive('clicks').store });
  const select = () =>
    query(f.kafka, 'select sum(n), max(coupon) from archive(clicks)', { registry: f.registry, openArchive });
  assert.deepEqual((await select()).rows, [['3', 'X']]);
  using _limits = overrideLimits(({ name, usual }) => (name === 'sql.archive-cache-bytes' ? 100 : usual));
  await assert.rejects(select(), /Add a condition on _time/);
});

void test('has each record once while the sink commits', async (t) => {
  const f = await setUp(t);
  await f.send(0, 1);
  await f.archive(1);
  await using _sink = await f.startSink({ 'commit.interval.ms': 1 });
  for (const end of range(2, 8)) {
    await f.send(end - 1, end);
    await f.expect(range(0, end));
  }
});

void test('reports records that expired before the sink read them, also after it has continued', async (t) => {
  const f = await setUp(t);
  await f.send(0, 2);
  await f.archive(2);
  for (const n of range(2, 5)) await f.send(n, n + 1);
  await f.expire(3);
  await f.expect([0, 1, 3, 4], /offsets 2 to 2 of partition 0/);
  await f.expect([3, 4], /^$/, '_offset >= 3');
  await f.archive(2);
  await f.expect([0, 1, 3, 4], /offsets 2 to 2 of partition 0/);
});

void test("reports a gap before a partition's first archived record, unless the sink has started later", async (t) => {
  const f = await setUp(t);
  await f.kafka.admin.topics.addPartitions({ topic: 'clicks', total: 3 });
  const send = (partition: number, n: number) => f.producer.send('clicks', { ...click(n), partition });
  const expire = (partition: number) =>
    f.kafka.admin.topics.deleteRecords({ topic: 'clicks', partition, before: 1 });
  await Promise.all([send(0, 0), send(1, 1)]);
  await expire(1);
  {
    await using sink = await f.startSink();
    const sinks = new SinkListTopic(f.kafka, t.signal);
    await eventually(async () => assert.equal((await sinks.findStarts('clicks')).get(2), 0));
    await waitUntil(() => sink.status.connectors[0]!.records === 1);
  }
  await f.expect([0]);
  await send(2, 2);
  await expire(2);
  await f.expect([0], /offsets 0 to 0 of partition 2/);
  await f.expect([0], /^$/, '_partition = 0');
});

void test('reports records that were deleted from the start of a batch before the sink read it', async (t) => {
  const f = await setUp(t);
  await f.send(0, 2);
  await f.archive(2);
  await f.send(2, 5);
  await f.expire(3);
  await f.archive(2);
  await f.expect([0, 1, 3, 4], /offsets 2 to 2 of partition 0/);
  // The sink's position has marks for only 32 batches.
  for (const start of [5, 35]) {
    for (const n of range(start, start + 30)) await f.send(n, n + 1);
    await f.archive(30);
  }
  await f.expect([0, 1, ...range(3, 65)], /offsets 2 to 2 of partition 0/);
});

void test('keeps the records of a deleted topic apart from those of its successor', async (t) => {
  const f = await setUp(t);
  await f.send(0, 3);
  await f.archive(3);
  await f.kafka.admin.topics.delete('clicks');
  await f.expect(range(0, 3), /does not exist/, 'epoch_ms(_time) >= 1');
  await f.kafka.admin.topics.create({ topic: 'clicks', partitions: 1, configs: { 'retention.ms': -1 } });
  await f.kafka.producer().sendMany('clicks', range(3, 8).map(click));
  await f.expect(range(0, 8));
  await f.archive(5);
  await f.expect(range(0, 8));
  await f.expire(4);
  await f.expect(range(0, 8));
});

void test('has each record once after rewinds, whether or not the sink has seen them', async (t) => {
  const f = await setUp(t);
  // The last log of the archive has 8 and 9. This log has lost the 9.
  await deliverAcrossRewinds({ 'connector.class': 'archive', url: f.directory });
  for (const n of [8, 10, 11])
    await f.producer.send('clicks', { value: JSON.stringify({ n }), timestamp: 1 });
  await f.expect(range(1, 12));
  await takeOver(f.kafka);
  await f.archive(3);
  for (const start of range(0, 4)) {
    await f.expire(start);
    await f.expect(range(1, 12));
  }
});

void test('names the lost offsets that a source can have sent again, before and after the sink', async (t) => {
  const commit = (f: Awaited<ReturnType<typeof setUp>>, numbers: readonly number[]) =>
    f.kafka
      .producer({ transactionalId: 'source' })
      .transaction((transaction) => transaction.sendMany('clicks', numbers.map(click)));
  const lost = await setUp(t);
  await commit(lost, [0, 1]);
  await lost.archive(2);
  const f = await setUp(t);
  cpSync(lost.directory, f.directory, { recursive: true });
  await takeOver(f.kafka);
  await commit(f, range(0, 6));
  const notice = /^Records of "clicks" can count twice: offsets 0 to [12] of partition 0\./;
  await f.expect([0, 0, 1, 1, 2, 3, 4, 5], notice);
  await f.archive(6);
  await f.expect([0, 0, 1, 1, 2, 3, 4, 5], notice);
  assert.equal((await f.select('n', '_offset >= 3')).notices, '');
});

void test('takes the types from most records of the files and the topic, not from the sampled ones', async (t) => {
  const f = await setUp(t, null);
  const sendOdd = (count: number) =>
    f.producer.sendMany(
      'clicks',
      range(0, count).map(() => ({ value: '{"page":404,"N":1,"_time":0}' })),
    );
  await sendOdd(500);
  await f.send(0, 600);
  await f.producer.send('clicks', { value: '{"coupon":"X"}' });
  await f.archive(1101);
  await f.expire(1101);
  await sendOdd(1);
  const { rows, notices } = await f.select("count(*) filter (page like '/%'), count(n), max(coupon)");
  assert.deepEqual(rows, ['600,600,X']);
  assert.equal(notices.match(/501 records/g)?.length, 2);
});

for (const archived of [2, 4])
  void test(`counts once after an undeletion, if the sink had ${archived} of 4 deleted records`, async (t) => {
    const f = await setUp(t);
    const { topics } = f.kafka.admin;
    await f.send(0, archived);
    await f.archive(archived);
    await f.send(archived, 4);
    await topics.delete('clicks');
    await topics.create({ topic: 'clicks', partitions: 1, configs: { 'retention.ms': -1 } });
    await f.kafka.producer().sendMany('clicks', range(4, 7).map(click));
    await f.archive(3);
    await topics.undelete('clicks');
    await f.expect(range(0, 7));
    await f.expire(2);
    await f.expect(range(0, 7));
    await f.kafka.producer().send('clicks', click(7));
    await f.archive(archived === 4 ? 1 : 6);
    await f.expect(range(0, 8));
    await f.expire(8);
    await f.expect(range(0, 8));
  });

const copyOf = (n: number, offset = n) => ({
  ...click(n),
  headers: { 'moldau.redrive.for': 'archive', 'moldau.redrive.offset': String(offset) },
});

void test('has a notice if a redriven record can count twice, because its original has expired', async (t) => {
  const f = await setUp(t);
  await f.send(0, 2);
  await f.archive(2);
  await f.expire(2);
  await f.producer.sendMany('clicks', [copyOf(1), click(2)]);
  await f.archive(2);
  await f.expire(4);
  await f.expect([0, 1, 1, 2], /can count twice/);
  await f.expect([0, 1], /^$/, '_offset <= 1');
});

void test('counts a redriven record once after an undeletion', async (t) => {
  const f = await setUp(t);
  const { topics } = f.kafka.admin;
  const archive = async (...records: ReturnType<typeof click>[]) => {
    let end = 0;
    for (const record of records) end = (await f.kafka.producer().send('clicks', record)).offset + 1;
    await f.archive(records.length);
    return end;
  };
  await archive(click(0), click(1));
  await topics.delete('clicks');
  await topics.create({ topic: 'clicks', partitions: 1, configs: { 'retention.ms': -1 } });
  await archive(click(2));
  await topics.undelete('clicks');
  await f.expire(await archive(copyOf(1), click(3)));
  await f.expect([0, 1, 2, 3]);
});

void test('counts once if one file has the records before and after those that an undeletion has moved', async (t) => {
  const f = await setUp(t);
  const { topics } = f.kafka.admin;
  await f.send(0, 2);
  await f.archive(2);
  await f.send(2, 4);
  await topics.delete('clicks');
  await topics.create({ topic: 'clicks', partitions: 1, configs: { 'retention.ms': -1 } });
  await f.kafka.producer().sendMany('clicks', range(4, 7).map(click));
  await f.archive(3);
  await topics.undelete('clicks');
  await f.kafka.producer().send('clicks', click(7));
  await f.archive(6);
  for (const start of [0, 3, 5, 8]) {
    await f.expire(start);
    await f.expect(range(0, 8));
  }
});
