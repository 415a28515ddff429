// Tier: ci, because it runs an application, and the guide's queries in child processes.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, days, json, string, topic } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { streams, type StreamsApplication } from '@moldau/streams';
import { startBroker } from '@moldau/testing';
import { query } from '../../../test-support/query.ts';
import { readState } from '../../../test-support/read-state.ts';
import { KafkaSource } from '../../source/kafka-source.ts';
import { listStores } from './list-stores.ts';

type OwnRows = AsyncIterable<{ key: unknown; value: unknown; start?: number; end?: number }>;

const GUIDE = new URL('../../../../../../docs/guides/sql/state.md', import.meta.url);
const sales = topic('sales', { key: string(), value: json<number>() });
const users = topic('users', { key: string(), value: json<{ plan: string }>() });
const KEYS = ['a', '한\u0001'];
const TIMES = [1000, 1200, 4000, 9000, days(40), days(40) + 5000];

async function collect<T, U>(items: AsyncIterable<T>, map: (item: T) => U): Promise<U[]> {
  const results: U[] = [];
  for await (const item of items) results.push(map(item));
  return results;
}

function defineStores(app: StreamsApplication, version: number): Record<string, { range(): OwnRows }> {
  const stream = app.stream(sales);
  const grouped = stream.groupByKey();
  const kept = { grace: 10_000, retention: days(100_000) };
  const add = (a: number, b: number) => a + b;
  const last = stream.toTable({ name: 'last' });
  const seen = app.store<unknown, number>('seen');
  const rich = app.store<Date, object>('rich');
  stream.process({
    name: 'timers',
    stores: [seen, rich],
    onRecord({ key, value }, context) {
      context.store(seen).put([key, value], value);
      context.store(seen).delete([key, value - 2]);
      context
        .store(rich)
        .put(new Date(0), { n: 2n ** 70n, at: new Date(1), set: new Set([1]), map: new Map([[1, 'x']]) });
    },
  });
  app.globalTable(users);
  const sessions = grouped.session({ gap: 500, ...kept }).count({ name: 'sessions' });
  return {
    last,
    seen,
    sums: grouped.reduce(add, { name: 'sums', version, migrate: (stored: number) => stored }),
    distinct: grouped.countDistinct((value) => value % 3, { name: 'distinct' }),
    regrouped: last.groupBy((value) => ({ value })).count({ name: 'regrouped' }),
    joined: last.joinByForeignKey(stream.toTable({ name: 'other' }), () => 'a', add, { name: 'joined' }),
    revenue: grouped
      .window({ size: 'month', timeZone: 'Asia/Seoul', ...kept })
      .reduce(add, { name: 'revenue' }),
    hopping: grouped.window({ size: 2000, advance: 1000, emit: 'final', ...kept }).count({ name: 'hopping' }),
    sessions: {
      async *range() {
        for (const key of KEYS) yield* await sessions.get(key);
      },
    },
  };
}

test('store()', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-sql-'));
  await using broker = await startBroker({
    topics: { sales: 2, users: 1, 'shop.public.orders': 1 },
    config: { 'log.retention.ms': -1 },
  });
  await using kafka = connect({ brokers: broker.brokers });
  const producer = kafka.producer();
  await producer.sendMany(
    sales,
    TIMES.flatMap((timestamp, value) => KEYS.map((key) => ({ key, value, timestamp }))),
  );
  await using app = streams(kafka, { id: 'shop', stateDirectory: directory.path });
  const stores = defineStores(app, 2);
  await app.start();
  const read = (name: string, id = 'shop') => readState(new KafkaSource({ kafka }), ['store', id, name]);
  const has = async (name: string, expected: string) =>
    (await collect(stores[name]!.range(), ({ value }) => value)).join() === expected;
  await waitUntil(
    async () =>
      (await has('sums', '15,15')) && (await has('joined', '10,10')) && (await has('distinct', '3,3')),
  );

  for (const [name, store] of Object.entries(stores))
    await t.test(`equals the application's own query of "${name}"`, async () => {
      const expected = await collect(store.range(), ({ key, value, start, end }) =>
        JSON.stringify([
          typeof key === 'string' ? key : JSON.stringify(key),
          value,
          start && start * 1000,
          end && end * 1000,
        ]),
      );
      const { rows, notices } = await read(name);
      const actual = rows.map((row) =>
        JSON.stringify(['_key', 'value', '_window_start', '_window_end'].map((column) => row[column])),
      );
      assert.notEqual(expected.length, 0);
      assert.deepEqual([actual.sort(), notices], [expected.sort(), '']);
    });

  await t.test('keeps the values that JSON lacks', async () => {
    const { _time: _, ...row } = (await read('rich')).rows[0]!;
    assert.deepEqual(row, {
      _key: '1970-01-01T00:00:00.000Z',
      n: 2n ** 70n,
      at: 1000,
      set: [1],
      map: [[1, 'x']],
    });
  });

  await t.test('names what can be queried', async () => {
    assert.deepEqual(
      (await listStores(new KafkaSource({ kafka }))).map(({ name }) => name),
      [...Object.keys(stores), 'rich', 'other'].sort(),
    );
    await assert.rejects(read('users'), /Stores: distinct, .*latest\(\)/);
    await assert.rejects(read('timers'), /is internal/);
    await assert.rejects(read('sums', 'shoe'), /Applications: shop/);
  });

  await t.test('says to start an application that an earlier version has run', async () => {
    for (const name of ['till.streams.internal', '_streams.till.metadata']) {
      await kafka.admin.topics.create({ topic: name, partitions: 2 });
      await assert.rejects(read('sums', 'till'), /Start it once with this version/);
    }
  });

  await t.test('runs the queries of the guide', async () => {
    await producer.sendMany(
      users,
      ['free', 'paid'].map((plan) => ({ key: 'a', value: { plan } })),
    );
    await producer.send('shop.public.orders', {
      key: '1',
      value: '{"op":"c","after":{"status":"new","total":"1.50"}}',
      headers: { '__moldau.columns': '{"total":"numeric:655366"}' },
    });
    const firstRows = [];
    for (const [, sql] of readFileSync(GUIDE, 'utf8').matchAll(/```sql\n(.*?)```/gs))
      firstRows.push((await query(kafka, sql!)).rows[0]);
    assert.deepEqual(firstRows, [
      ['paid', '1'],
      ['new', '1.50'],
      ['a', '1970-01-01T00:00:00Z', '6'],
    ]);
  });

  await t.test('reports values that await their migration, and foreign records', async () => {
    await app.close();
    await using next = streams(kafka, { id: 'shop', stateDirectory: directory.path });
    defineStores(next, 3);
    await next.start();
    assert.match((await read('sums')).notices, /^2 records .* another version/);
    await producer.sendMany(
      '_streams.shop.last-changelog',
      [0, 1].map((partition) => ({ partition, key: 'x', value: 'x' })),
    );
    assert.match((await read('last')).notices, /counted other entries[^]*could not be read/);
  });
});
