// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deflateRawSync } from 'node:zlib';
import { parseJsonLine } from '@moldau/client/record-lines';
import { startTestRegistry } from '@moldau/connect/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { writeFrame, writePrefix } from '@moldau/schemas/client/wire-format';
import { removeLeader } from '../../../test-support/offline-partition.ts';
import { readEvents } from '../../../test-support/server-events.ts';
import { startTestConsole, type TestConsole } from '../../../test-support/test-console.ts';
import { createConsole } from '../../console.ts';
import type { ExactRecord, RecordDetail, RecordPreview, SearchEvents } from './record-contract.ts';

// The records have timestamps in 1970, so retention would delete them during a slow test.
const configs = { 'retention.ms': '-1' };
const ORDERS = { topics: { orders: { partitions: 3, configs } } };
const RECORDS = '/api/v1/topics/orders/records';

/** Returns the last progress event of a search, with the records of all events. */
async function search(
  api: TestConsole,
  query: string | Record<string, string>,
): Promise<SearchEvents['progress']> {
  const events = [];
  for await (const event of readEvents(
    await api.fetch(`${RECORDS}/search?${new URLSearchParams(query).toString()}`),
  ))
    events.push(event);
  assert.deepEqual(events.at(-1), { event: 'end', id: undefined, data: {} });
  const progress = events
    .filter(({ event }) => event === 'progress')
    .map(({ data }) => data as SearchEvents['progress']);
  return { ...progress.at(-1)!, records: progress.flatMap(({ records }) => records) };
}

const keysOf = ({ records }: { records: readonly RecordPreview[] }) =>
  records.map(({ key }) => Number(key!.text));

/** Record n has key n and timestamp 1000 + n. Partition 0 has most of the records. */
async function fill(api: TestConsole, count: number): Promise<void> {
  // Retention would delete these old records while the test runs.
  await api.kafka.admin.configs.alter({ type: 'topic', name: 'orders', set: { 'retention.ms': -1 } });
  await api.kafka.producer().sendMany(
    'orders',
    Array.from({ length: count }, (_, n) => ({
      partition: n % 5 < 3 ? 0 : (n % 5) - 2,
      timestamp: 1000 + n,
      key: String(n),
      value: JSON.stringify({ n }),
      headers: { parity: n % 2 === 0 ? 'even' : 'odd' },
    })),
  );
}

test('searches from the newest record, a time, an offset and by key, without a group', async () => {
  await using api = await startTestConsole(ORDERS);
  await fill(api, 100);
  assert.deepEqual(keysOf(await search(api, 'limit=6')), [99, 98, 97, 96, 95, 94]);
  assert.deepEqual(keysOf(await search(api, 'limit=3&from=time:1042')), [42, 43, 44]);
  assert.deepEqual(keysOf(await search(api, 'from=time:9000')), []);
  assert.deepEqual(keysOf(await search(api, 'from=offset:18&partitions=1')), [93, 98]);
  assert.deepEqual(keysOf(await search(api, 'key=7')), [7]);
  assert.deepEqual(
    keysOf(await search(api, 'filter=json.n<20&filter=header.parity=odd&filter=key~^1.$')),
    [19, 17, 15, 13, 11],
  );
  await api.kafka.producer().send('orders', { key: '777', value: null });
  assert.deepEqual(keysOf(await search(api, 'key=777&partitions=key')), [777]);
  assert.deepEqual(await api.kafka.admin.groups.list(), []);
});

test('continues from its cursor without a gap or a duplicate, in both directions', async () => {
  await using api = await startTestConsole(ORDERS);
  await fill(api, 600);
  // The long run without a match makes the windows grow until they overflow.
  const filter = 'json.n~^(?:\\d|[1-4]\\d|5[5-9]\\d)$';
  const expected = Array.from({ length: 100 }, (_, i) => (i < 50 ? i : 500 + i));
  for (const from of ['earliest', 'latest'])
    for (const partitions of ['0,1,2', '0']) {
      let page = await search(api, { from, partitions, filter, limit: '10' });
      const keys = keysOf(page);
      while (page.cursor !== null) {
        page = await search(api, { from, partitions, filter, limit: '10', cursor: page.cursor });
        keys.push(...keysOf(page));
      }
      const selected = expected.filter((n) => partitions !== '0' || n % 5 < 3);
      assert.deepEqual(keys, from === 'latest' ? selected.toReversed() : selected);
    }
});

test('reads past transaction markers and aborted records', async () => {
  await using api = await startTestConsole(ORDERS);
  const producer = api.kafka.producer({ transactionalId: 'shop' });
  await producer.transaction((tx) => tx.send('orders', { partition: 0, key: '1', value: 'kept' }));
  await assert.rejects(
    producer.transaction(async (tx) => {
      await tx.send('orders', { partition: 0, key: '2', value: 'aborted' });
      throw new Error('abort');
    }),
  );
  assert.deepEqual(keysOf(await search(api, '')), [1]);
  assert.deepEqual(keysOf(await search(api, 'isolation=read_uncommitted')), [2, 1]);
  assert.equal(
    (await api.request('GET', '/topics/orders/partitions/0/records/1')).body.code,
    'RECORD_NOT_FOUND',
  );
});

test('pages through a partition by offset', async () => {
  await using api = await startTestConsole(ORDERS);
  await fill(api, 20);
  const read = async (query: string) => {
    const { body } = await api.request<{ records: ExactRecord[]; nextOffset: number }>(
      'GET',
      `/topics/orders/partitions/1/records?${query}`,
    );
    return [body.records.map(({ key }) => key), body.nextOffset];
  };
  assert.deepEqual(await read('limit=3'), [['3', '8', '13'], 3]);
  assert.deepEqual(await read('offset=3'), [['18'], 4]);
  assert.deepEqual(await read('offset=4'), [[], 4]);
});

test('rejects bad requests before the stream starts, and creates no topic', async () => {
  await using api = await startTestConsole({ ...ORDERS, config: { 'auto.create.topics.enable': true } });
  const bomb = `deflate:${deflateRawSync(Buffer.alloc(1_000_000, ' ')).toString('base64url')}`;
  for (const [path, code] of [
    ['missing/records/search', 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['missing/records/follow', 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['orders/records/search?partitions=3', 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['orders/records/search?filter=nonsense', 'INVALID_FILTER'],
    ['orders/records/search?filter=value~(a?){1000}', 'INVALID_FILTER'],
    [`orders/records/search?${`&filter=value~[${'a'.repeat(600)}]`.repeat(2)}`, 'INVALID_FILTER'],
    ['orders/records/search?from=yesterday', 'INVALID_REQUEST'],
    ['orders/records/export?format=avro', 'INVALID_SCHEMA'],
    [`orders/records/export?format=protobuf&schema=${bomb}`, 'INVALID_SCHEMA'],
  ] as const)
    assert.equal((await api.request('GET', `/topics/${path}`)).body.code, code, path);
  assert.equal(
    (await api.request('POST', '/topics/missing/records', { records: [{ value: '' }] })).status,
    404,
  );
  assert.equal((await api.request<{ total: number }>('GET', '/topics')).body.total, 1);
});

test('bounds the cost of huge and deeply nested values, and counts the skipped records', async () => {
  await using api = await startTestConsole({
    topics: { orders: {} },
    config: { 'message.max.bytes': 11_000_000 },
  });
  const values = [
    `${'a'.repeat(10_000_000)}needle`,
    '['.repeat(500_000) + ']'.repeat(500_000),
    `${'a'.repeat(5000)}!`,
  ];
  const records = values.map((value, key) => ({ key, value }));
  assert.equal((await api.request('POST', '/topics/orders/records', { records })).status, 200);
  assert.ok(JSON.stringify(await search(api, '')).length < 3000);
  const outcome = async (filter: string) => {
    const found = await search(api, { filter });
    return [keysOf(found), found.skipped];
  };
  assert.deepEqual(await outcome('value~needle'), [[0], 0]);
  assert.deepEqual(await outcome('value~^(a+)+$'), [[], 2]);
  assert.deepEqual(await outcome('json.0.0'), [[], 3]);
});

test('decodes and filters Avro through the registry, and Protobuf with a pasted schema', async () => {
  await using registry = await startTestRegistry();
  const { id } = await registry.client.register('orders-value', {
    schema: '{"type":"record","name":"O","fields":[{"name":"id","type":"long"}]}',
  });
  await using api = await startTestConsole(
    { topics: { orders: {} } },
    { schemaRegistry: { url: registry.url } },
  );
  const values = [
    [0, 0, 0, 0, id, 0xfe, ...Array<number>(8).fill(0xff), 1],
    [8, 150, 1],
    ...Array.from({ length: 20 }, (_, n) => [0, 0, 0, 1, n]),
  ];
  await api.kafka.producer().sendMany(
    'orders',
    values.map((bytes, n) => ({ key: String(n), value: Buffer.from(bytes) })),
  );

  const { records } = await search(api, 'from=earliest');
  assert.deepEqual(records[0]!.value, {
    format: 'avro',
    text: '{"id":9223372036854775807}',
    isTruncated: false,
    sizeBytes: 15,
    schemaId: id,
  });
  assert.deepEqual([records[1]!.value!.text, records[2]!.value!.format], ['089601', 'hex']);
  assert.match(records[2]!.value!.error!, /Schema .*not found/);
  assert.equal(registry.requests, 6);
  assert.deepEqual(keysOf(await search(api, 'from=earliest&filter=json.id=9223372036854775807')), [0]);

  const schema = `deflate:${deflateRawSync('syntax = "proto3"; message O { int32 id = 1; }').toString('base64url')}`;
  const { body } = await api.request<RecordDetail>(
    'GET',
    `/topics/orders/partitions/0/records/1?format=protobuf&schema=${schema}`,
  );
  assert.deepEqual([body.value!.text, body.canEncode], ['{"id":150}', true]);
  const lossy = await api.request<RecordDetail>(
    'GET',
    '/topics/orders/partitions/0/records/1?format=protobuf&schema=message O {}',
  );
  assert.deepEqual([lossy.body.value!.text, lossy.body.canEncode], ['{}', false]);
  const encode = (json: string) =>
    api.request('POST', '/topics/orders/partitions/0/records/0/encode', { json });
  assert.deepEqual((await encode('{"id":1}')).body, {
    base64: Buffer.from([0, 0, 0, 0, id, 2]).toString('base64'),
  });
  assert.equal((await encode('{"id":"x"}')).body.code, 'INVALID_VALUE');
});

test('decodes every value whatever the 64-bit integers in the keys look like', async () => {
  await using api = await startTestConsole({ topics: { orders: { configs } } });
  const registry = new RegistryClient({ url: api.broker.schemaRegistryUrl });
  const fields = [{ name: 'n', type: 'int' }];
  const register = async (subject: string, schema: unknown) =>
    (await registry.register(subject, { schema: JSON.stringify(schema) })).id;
  const record = (...more: object[]) => ({ type: 'record', name: 'R', fields: [...fields, ...more] });
  const v1 = await register('orders-value', record());
  const v2 = await register('orders-value', record({ name: 'm', type: 'int', default: 0 }));
  const [foreign, own] = [await register('users-key', 'long'), await register('orders-key', 'string')];
  const int64 = (value: number) => Buffer.from(value.toString(16).padStart(16, '0'), 'hex');
  const keys = [
    writeFrame(own, Buffer.from('\x04ab')),
    // This integer is also valid data for a schema of another topic.
    writeFrame(foreign, Uint8Array.of(0x80, 0x80, 1)),
    ...Array.from({ length: 18 }, (_, day) => int64(1_790_000_000_000 + day * 86_400_000)),
  ];
  await api.kafka.producer().sendMany(
    'orders',
    keys.map((key, n) => ({
      key,
      value: n < 10 ? writeFrame(v1, Uint8Array.of(2)) : writeFrame(v2, Uint8Array.of(2, 4)),
    })),
  );
  const { records, skipped } = await search(api, 'from=earliest&filter=json.n=1');
  assert.deepEqual([records.length, skipped], [20, 0]);
  assert.deepEqual(
    records.map(({ key }) => key!.error ?? key!.format),
    ['avro', ...Array<string>(19).fill('hex')],
  );
  assert.equal((await search(api, 'from=earliest&key=ab')).records.length, 1);
  const exported = await (await api.fetch(`${RECORDS}/export?filter=json.n=1`)).text();
  assert.equal(exported.match(/"value"/g)?.length, 20);
});

test('decodes and edits a value whose schema is named by a GUID or in a header', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const registry = new RegistryClient({ url: api.broker.schemaRegistryUrl });
  const { id } = await registry.register('orders-value', { schema: '"int"' });
  const { guid } = await registry.getSchema(id);
  await api.kafka.producer().sendMany('orders', [
    { key: '0', value: writeFrame(guid!, Uint8Array.of(2)) },
    { key: '1', value: Uint8Array.of(2), headers: { __value_schema_id: writePrefix(guid!) } },
  ]);
  assert.deepEqual(keysOf(await search(api, 'filter=value=1')), [1, 0]);
  const { body } = await api.request('POST', '/topics/orders/partitions/0/records/1/encode', { json: '3' });
  assert.deepEqual(body, { base64: 'Bg==' });
});

test('reports each record that a filter or an export cannot decode exactly once', async () => {
  await using api = await startTestConsole(ORDERS);
  const values = ['{"n":1}', 'not JSON', '{"n":2}', Uint8Array.of(0, 0, 0, 0, 99, 2), null];
  await api.kafka.producer().sendMany(
    'orders',
    Array.from({ length: 300 }, (_, n) => ({ partition: n % 2, key: String(n), value: values[n % 5]! })),
  );
  for (const from of ['earliest', 'latest']) {
    const query = { from, filter: 'json.n=1', limit: '7' };
    const pages = [await search(api, query)];
    while (pages.at(-1)!.cursor !== null)
      pages.push(await search(api, { ...query, cursor: pages.at(-1)!.cursor! }));
    const skipped = pages.reduce((sum, page) => sum + page.skipped, 0);
    assert.deepEqual([pages.flatMap(keysOf).length, skipped], [60, 120]);
    assert.ok(pages[0]!.skippedRecords.some(({ reason }) => /Schema 99 .*not found/.test(reason)));
  }
  const download = async (query: string) => (await api.fetch(`${RECORDS}/export?${query}`)).text();
  const lines = (await download('filter=json.n=1')).trim().split('\n');
  const reports = lines.filter((line) => line.includes('"skipped"'));
  assert.deepEqual([lines.length, reports.length], [180, 120]);
  assert.throws(() => parseJsonLine(reports[0]!), /the export skipped/);
  assert.equal((await download('as=csv&filter=json.n=1')).match(/,,,"Skipped: /g)?.length, 120);
  assert.equal((await download('as=csv')).match(/,"The value could not be decoded/g)?.length, 60);

  const events = readEvents(await api.fetch(`${RECORDS}/follow?from=earliest&partitions=0&filter=json.n=3`));
  for await (const { data } of events) if ((data as { skipped: number }).skipped === 60) break;
});

test('follows a topic, and resumes from Last-Event-ID on another console', async () => {
  await using api = await startTestConsole(ORDERS);
  const producer = api.kafka.producer();
  await producer.send('orders', { partition: 0, value: 'old' });
  const first = readEvents(await api.fetch(`${RECORDS}/follow`));
  assert.equal((await first.next()).value!.id, '0:1,1:0,2:0');
  await producer.send('orders', { partition: 1, value: 'x\n\nevent: forged' });
  const { id, data } = (await first.next()).value!;
  assert.deepEqual([id, (data as ExactRecord[])[0]!.value], ['0:1,1:1,2:0', 'x\n\nevent: forged']);
  await first.return();

  await producer.send('orders', { partition: 2, value: 'missed' });
  const other = createConsole({
    connection: api.broker.connection,
    version: 'test',
    onError: assert.ifError,
  });
  const resumed = readEvents(
    await other.app.request(`${RECORDS}/follow`, { headers: { 'last-event-id': id! } }),
  );
  await resumed.next();
  assert.deepEqual(
    ((await resumed.next()).value!.data as ExactRecord[]).map(({ value }) => value),
    ['missed'],
  );
  await resumed.return();
  await other.close();
});

test('limits concurrent reads, and frees the place of a cancelled one', async () => {
  await using api = await startTestConsole(ORDERS);
  const responses: Response[] = [];
  for (let count = 0; count < 17; count++) responses.push(await api.fetch(`${RECORDS}/search`));
  assert.deepEqual(
    responses.slice(-2).map(({ status }) => status),
    [200, 429],
  );
  await responses[0]!.body!.cancel();
  assert.deepEqual(keysOf(await search(api, '')), []);
});

test('exports JSON lines, and CSV that a spreadsheet does not evaluate', async () => {
  await using api = await startTestConsole({ topics: { orders: { configs } } });
  const records = [
    { timestamp: 0, key: ' @cmd', value: '=1+"1"\n', headers: [['a', 'b']] },
    { timestamp: 1, key: null, value: { base64: '/w==' } },
  ];
  await api.request('POST', '/topics/orders/records', { records });
  const download = async (query: string) => (await api.fetch(`${RECORDS}/export?${query}`)).text();
  assert.deepEqual((await download('as=csv')).split('\r\n'), [
    'partition,offset,timestamp,key,value,headers,error',
    `0,0,1970-01-01T00:00:00.000Z,"' @cmd","'=1+""1""\n","[[""a"",""b""]]",`,
    '0,1,1970-01-01T00:00:00.001Z,,"{""base64"":""/w==""}",,',
    '',
  ]);
  assert.deepEqual(JSON.parse(await download('cursor=0:1-99')), {
    topic: 'orders',
    partition: 0,
    offset: 1,
    ...records[1],
  });
});

test('responds with 403 and changes nothing without the ACL', async () => {
  await using api = await startTestConsole({ secure: true, topics: { orders: {}, dlq: {} } });
  const { admin } = api.kafka;
  const bob = await api.createUser('bob');
  const allow = (operation: 'describe' | 'read' | 'write', resourceName: string) =>
    admin.acls.create({
      resourceType: 'topic',
      resourceName,
      principal: 'User:bob',
      operation,
      permission: 'allow',
    });
  const headers = { 'moldau.dlt.topic': 'orders', 'moldau.dlt.partition': '0', 'moldau.dlt.offset': '0' };
  await api.kafka.producer().send('dlq', { value: 'secret', headers });
  const status = async (path: string, body?: object) =>
    (await bob.request(body ? 'POST' : 'GET', `/topics/${path}`, body)).status;
  const redrive = () =>
    status('dlq/records/redrive', { to: 'orders', records: [{ partition: 0, offset: 0 }] });
  for (const isDescribable of [false, true]) {
    if (isDescribable) await allow('describe', '*');
    for (const path of [
      'records/search',
      'records/follow',
      'records/export',
      'partitions/0/records',
      'partitions/0/records/0',
    ])
      assert.equal(await status(`dlq/${path}`), 403, path);
    assert.equal(await status('orders/records', { records: [{ value: 'x' }] }), 403);
    assert.equal(await status('dlq/partitions/0/records/0/encode', { json: '{}' }), 403);
    assert.equal(await redrive(), 403);
  }
  await allow('write', 'orders');
  assert.equal(await redrive(), 403);
  assert.equal((await admin.offsets.list({ topic: 'orders', partition: 0, at: 'latest' })).offset, 0);
  await allow('read', 'dlq');
  assert.equal(await redrive(), 200);
});

test('takes a cursor and an event ID from the body, even in read-only mode', async () => {
  await using api = await startTestConsole(ORDERS, { readOnly: true });
  await fill(api, 10);
  const firstKeys = async (endpoint: string, body: object) => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' } };
    const response = await api.fetch(`${RECORDS}/${endpoint}`, { ...init, body: JSON.stringify(body) });
    for await (const { event, data } of readEvents(response))
      if (event === 'progress' || event === 'records') {
        const records = event === 'records' ? data : (data as SearchEvents['progress']).records;
        if ((records as []).length > 0) return keysOf({ records: records as RecordPreview[] });
      }
    return [];
  };
  assert.deepEqual(await firstKeys('search', { cursor: '1:0-1' }), [3]);
  assert.deepEqual(await firstKeys('follow?preview=true', { lastEventId: '0:6,1:2,2:1' }), [9]);
  assert.equal(
    (await api.request('POST', '/topics/orders/records', { records: [{ value: '' }] })).status,
    403,
  );
});

test('searches the other partitions while one is offline, but exports nothing incomplete', async (t) => {
  await using api = await startTestConsole(ORDERS);
  await fill(api, 10);
  removeLeader(t, api.kafka, 'orders', 0);
  assert.deepEqual(keysOf(await search(api, '')), [9, 8, 4, 3]);
  assert.match(await (await api.fetch(`${RECORDS}/search`)).text(), /"offlinePartitions":\[0\]/);
  const { body } = await api.request('GET', '/topics/orders/records/export');
  assert.match(body.message, /^Partition 0 of topic orders has no leader/);
});
