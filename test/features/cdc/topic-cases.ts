// A topic has its whole table, also after compaction, and its readers are right or say that they may not be.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { cdcConnectors } from '@moldau/cdc';
import { bytes, days, json, sendToOutbox, topic } from '@moldau/client';
import { type RawConfig, startConnectors } from '@moldau/connect';
import { type LoggedEvent, recordInto } from '@moldau/connect/test-support';
import { SchemaRegistry } from '@moldau/registry';
import { streams, testDriver } from '@moldau/streams';
import {
  brief,
  type CaseTable,
  dump,
  type Fixture,
  type Json,
  sinkConfig,
  toEvent,
  WITH_SCHEMAS,
} from './fixture.ts';

const TABLE =
  'create table t (id int primary key, n int, doc text); alter table t alter doc set storage external';
const insert = (from: number, to: number): string =>
  `insert into t select i, 0, repeat(i::text, 3000) from generate_series(${from}, ${to}) i`;

export const CASES: CaseTable = {
  'old and new readers equal the table after compaction, with JSON': (f) => checkCompaction(f, 'json'),
  'old and new readers equal the table after compaction, with Avro': (f) => checkCompaction(f, 'avro'),

  async 'keys stay in their partitions when partitions are added to the topic or the table'(f) {
    await f.sql(`create table t (id int primary key, n int, doc text) partition by range (id);
      create table t1 partition of t for values from (0) to (100); ${insert(1, 20)}`);
    await f.start({ 'table.include.list': 'public.t' });
    await f.stopAndRelease();
    (await f.kafka.admin.topics.addPartitions([{ topic: topicOf(f), total: 3 }])).orThrow();
    await f.sql(`update t set n = 1; create table t2 (like t including all); insert into t2 values (100, 0, '');
      alter table t attach partition t2 for values from (100) to (200)`);
    await f.start({ 'table.include.list': 'public.t' });
    await f.events('t', 61);
    assert.match(f.status.warning!, /only 1 of the 3 partitions/);
    await readTable(f, 'new');
    await f.start({ 'whole.table.topics': false, 'snapshot.request.id': 'again' });
    await f.until(() => /keys have moved/.test(f.status.warning ?? ''));
  },

  async 'cdcTable() follows a table that is created again with another type of key'(f) {
    await f.sql(`${TABLE}; ${insert(1, 9)}`);
    await f.start({ 'topic.creation.default.partitions': 3 });
    await f.stopAndRelease();
    await f.sql(`drop table t; ${TABLE.replace('id int', 'id text')}; ${insert(1, 5)}`);
    await f.start();
    await readTable(f, 'new');
  },

  async "cdcTable() fails on Debezium's Avro delete that lacks a column of a newer key"(f) {
    const registry = new SchemaRegistry({ url: f.broker.schemaRegistryUrl });
    const record = (name: string, types: Json) => ({
      type: 'record',
      name,
      fields: Object.entries(types).map(([field, type]) => ({ name: field, type })),
    });
    const after = record('Value', { id: 'int', code: ['null', 'string'] });
    const typed = registry.avro<Json>({
      schema: record('Envelope', { op: 'string', after, before: 'Value' }),
    });
    const events = topic(topicOf(f), { key: bytes(), value: typed });
    const key = await registry
      .avro({ schema: record('Key', { id: 'int' }) })
      .encode({ id: 0 }, events.name, 'key');
    for (const value of [typed, registry.avro<Json>()]) {
      const insertAndDelete = async (code: string | null, keyOf: (row: Json) => unknown) => {
        const driver = testDriver();
        const input = { ...events, value };
        const table = driver.cdcTable(input, { key: keyOf });
        const rows = { before: { id: 0, code }, after: { id: 0, code: 'a' } };
        for (const op of ['c', 'd']) await driver.send(events, { key, value: { op, ...rows } });
        return await table.get(keyOf(rows.after));
      };
      for (const standIn of ['', null, 'a default']) {
        await assert.rejects(
          insertAndDelete(standIn, ({ id, code }) => [id, code]),
          /only the columns id,/,
        );
        assert.equal(await insertAndDelete(standIn, ({ id }) => id), undefined);
      }
      // With REPLICA IDENTITY FULL, the delete has every column.
      assert.equal(await insertAndDelete('a', ({ code }) => code), undefined);
    }
  },

  async 'the deletes of a truncated or replaced table precede its new rows'(f) {
    const create = (name: string): string => `create table ${name} (id int primary key)`;
    await f.sql(`${create('a')}; create table b (id int primary key references a); ${create('swapped')};
      ${create('recreated')}; ${create('p')} partition by range (id);
      create table p1 partition of p for values from (0) to (10); create table p2 partition of p default;
      ${['a', 'b', 'swapped', 'recreated', 'p'].map((name) => `insert into ${name} values (1), (11);`).join('')}
      create publication ${f.slot} for all tables with (publish_via_partition_root)`);
    await f.start();
    const expect = async (table: string, expected: string): Promise<void> => {
      const records = f.follow(`${f.name}.public.${table}`);
      const list = (): string[] =>
        records.map((record) => brief(toEvent(record))).filter((text) => /^[cud]/.test(text));
      await f.until(() => list().length >= expected.split(' ').length);
      assert.equal(list().join(' '), expected, table);
    };
    await f.sql(`${create('unseen')}; insert into unseen values (1); truncate unseen;
      insert into a values (2); truncate a cascade; insert into a values (3); insert into b values (3);
      truncate a cascade; insert into a values (1);
      drop table recreated; ${create('recreated')}; insert into recreated values (2);
      ${create('next')}; insert into next values (1); alter table swapped rename to old;
      alter table next rename to swapped; insert into swapped values (2)`);
    await expect('unseen', 'c1 d1');
    await expect('a', 'c2 d11 d1 d2 c3 d3 c1');
    await expect('b', 'd11 d1 c3 d3');
    await expect('recreated', 'd11 d1 c2');
    await expect('swapped', 'd11 c2');
    // The row 11 is already gone when the source reads the table, but its delete must keep its place.
    await f.stopAndRelease();
    for (const text of [
      'insert into p values (12)',
      'vacuum full p2',
      'truncate p1',
      'insert into p values (2), (13)',
      'delete from p where id = 11',
    ])
      await f.sql(text);
    await f.start();
    await expect('p', 'c12 d1 c2 c13 d11');
    await f.until(() => f.status.warning?.includes('in progress') !== true);
    await f.sql('truncate p; insert into p values (3)');
    await expect('p', 'c12 d1 c2 c13 d11 d12 d13 d2 c3');
  },

  async 'a topic that expires rows is reported, and is filled again once it is compacted'(f) {
    await f.sql(`${TABLE}; ${insert(1, 1)}`);
    await f.start({ 'topic.creation.default.cleanup.policy': 'delete' });
    assert.match(f.status.warning!, /expires rows.*cleanup.policy=compact/);
    await configure(f, { 'cleanup.policy': 'compact' });
    await f.events('t', 2);
    await f.until(() => f.status.warning === undefined);
  },

  async 'the topic to which a transform routes a table keeps its rows, or is reported'(f) {
    await f.sql(`${TABLE}; ${insert(1, 1)}; alter table t rename to routed`);
    await f.start({
      transforms: 'a',
      'transforms.a.type': 'RegexRouter',
      'transforms.a.regex': '(.*)routed',
      'transforms.a.replacement': '$1t',
    });
    await f.events('t', 1);
    const configs = await f.kafka.admin.configs.describe({ type: 'topic', name: topicOf(f) });
    assert.equal(configs.get('retention.ms')?.value, '-1');
    await configure(f, { 'retention.ms': days(7) });
    await f.until(() => /public\.t expires rows.*retention.ms=-1/.test(f.status.warning ?? ''));
  },

  async 'readers that restart during their first load of old records report no missed deletes'(f) {
    await f.sql(TABLE);
    const configs = { 'cleanup.policy': 'compact' };
    await f.kafka.admin.topics.create({ topic: topicOf(f), partitions: 1, configs });
    const producer = f.cleanup.use(f.kafka.producer());
    for (const first of [1, 4]) {
      for (const after of await f.sql(`${insert(first, first + 2)} returning *`))
        await producer.send(topicOf(f), {
          key: JSON.stringify({ id: after.id }),
          value: JSON.stringify({ op: 'c', before: null, after, source: { schema: 'public', table: 't' } }),
          timestamp: Date.now() - days(100),
        });
      const converters = { 'key.converter.schemas.enable': false, 'value.converter.schemas.enable': false };
      assert.deepEqual(await readBoth(f, 'new', 'json', converters), []);
    }
  },

  async 'a join counts a record whose migrated row was updated before the repair'(f) {
    const events = topic(`${f.name}-events`, { key: json<number>(), value: json<string>() });
    await f.sql(`${TABLE}; ${insert(1, 1)}`);
    await f.start();
    await f.stopAndRelease();
    await f.sql('alter table t alter n type int using n + 1');
    await f.cleanup.use(f.kafka.producer()).send(events, { key: 1, value: 'after the migration' });
    await f.sql('update t set n = 2');
    await f.start();
    await f.events('t', 3);
    await using app = streams(f.kafka, {
      id: f.name,
      stateDirectory: f.options.scratch(),
      logger: recordInto([]),
    });
    app.stream(events).join(app.cdcTable(topicOf(f), { key: (row: Json): number => row.id }), () => 0);
    await app.start();
    await f.until(() => app.status.counters.unsorted > 0);
  },

  async "an event meets its transaction's row, or an older snapshot's, across a restart"(f) {
    const events = topic(`${f.name}-events`, { key: json<number>(), value: json<string>() });
    const config = { 'outbox.topics': events.name, 'topic.creation.default.partitions': 3 };
    (await f.kafka.admin.topics.create([{ topic: events.name, partitions: 3 }])).orThrow();
    await f.sql(`${TABLE}; ${insert(1, 2)}`);
    const producer = f.cleanup.use(f.kafka.producer());
    const timestamp = Date.now() - 5000;
    const join = async (count: number): Promise<[results: string[], unsorted: number]> => {
      await using app = streams(f.kafka, {
        id: f.name,
        stateDirectory: f.options.scratch(),
        logger: recordInto([]),
      });
      const results: string[] = [];
      const rows = app.cdcTable(topicOf(f), { key: (row: Json): number => row.id });
      app
        .stream(events)
        .leftJoin(rows, (name, row) => `${name} ${row?.n}`)
        .peek((text) => results.push(text));
      await app.start();
      await f.until(() => results.length >= count);
      return [results.sort(), app.status.counters.unsorted];
    };
    await producer.send(events, { key: 1, value: 'early', timestamp });
    await f.start(config);
    assert.deepEqual(await join(1), [['early 0'], 0]);
    // Nothing in the topic shows whether compaction has removed the row of this time.
    await producer.send(events, { key: 1, value: 'old', timestamp: timestamp - days(8) });
    assert.deepEqual(await join(1), [['old 0'], 1]);

    await f.stopAndRelease();
    await producer.send(events, { key: 2, value: 'early', timestamp });
    const client = await f.connect();
    for (const [value, statement] of [
      ['inserted', insert(3, 3)],
      ['updated', 'update t set n = 1'],
    ] as const) {
      await client.query('begin');
      await sendToOutbox(client, events, { key: 3, value });
      // Event time has milliseconds.
      await client.query(`${statement}; commit; select pg_sleep(0.002)`);
    }
    await f.sql('delete from t where id = 3');
    await f.start({ ...config, 'snapshot.request.id': 'again' });
    await f.waitForLog('postgres.table_copied');
    assert.deepEqual(await join(3), [['early 0', 'inserted 0', 'updated 1'], 0]);
  },

  async "an outbox event meets its transaction's row through table(), whichever is written first"(f) {
    const key = json<{ id: number }>();
    const events = topic(`${f.name}-events`, { key, value: json<number>() });
    await f.kafka.admin.topics.create({ topic: events.name, partitions: 3 });
    await f.sql(TABLE);
    await f.start({ 'outbox.topics': events.name, 'topic.creation.default.partitions': 3 });
    await using app = streams(f.kafka, { id: f.name, stateDirectory: f.options.scratch() });
    const misses: number[] = [];
    let joined = 0;
    app
      .stream(events)
      .leftJoin(app.table(topic(topicOf(f), { key, value: json<Json>() })), (id, row) => (row ? [] : [id]))
      .peek((ids) => {
        joined++;
        misses.push(...ids);
      });
    const client = await f.connect();
    for (let id = 1; id <= 12; id++) {
      await client.query(`begin; ${id % 2 === 0 ? insert(id, id) : ''}`);
      await sendToOutbox(client, events, { key: { id }, value: id });
      await client.query(`${id % 2 === 1 ? insert(id, id) : ''}; commit`);
      // The first events are a backlog, and the others arrive one by one.
      if (id === 4) await app.start();
      if (id >= 4) await f.until(() => joined === id);
    }
    assert.deepEqual(misses, []);
  },
};

async function checkCompaction(f: Fixture, format: 'json' | 'avro'): Promise<void> {
  const converters = format === 'avro' ? f.avro : WITH_SCHEMAS;
  const data = f.options.scratch();
  await f.useBroker(await f.startBroker(data, ['--set', 'log.cleaner.backoff.ms=200']));
  await f.sql(`${TABLE}; ${insert(1, 9)}`);
  await f.start(converters);
  for (const reader of ['old', 'away']) await readBoth(f, reader, format, converters);
  await f.sql(`truncate t; ${insert(7, 30)}`);
  await f.sql('update t set n = 1; delete from t where id = 7');
  await readTable(f, 'live', format);
  await configure(f, { 'min.compaction.lag.ms': 0, 'segment.ms': 1, 'min.cleanable.dirty.ratio': 0 });
  await f.until(async () => {
    await f.sql('update t set n = n + 1 where id > 10');
    await using consumers = new AsyncDisposableStack();
    const firsts = [0, 1, 2].map((partition) => f.follow(topicOf(f), partition, consumers));
    await f.until(() => firsts.every((records) => records.some(({ value }) => value !== null)));
    return firsts.every((records) => records[0]!.offset > 0 && !hasDeleteEvent(records));
  });
  for (const reader of ['old', 'new']) assert.deepEqual(await readBoth(f, reader, format, converters), []);

  // The tombstones already have their expiry, so this only makes the readers doubt.
  await configure(f, { 'delete.retention.ms': 1, 'min.cleanable.dirty.ratio': 1 });
  await assert.rejects(readTable(f, 'away', format), {
    code: 'DATA_LOST',
    message: /compaction has removed/,
  });
  const acceptGaps = [topicOf(f).replaceAll('.', '-')];
  assert.deepEqual(await readBoth(f, 'away', format, converters, acceptGaps), [
    'streams.store_has_gap',
    'sink.deletes_missed',
  ]);
}

function hasDeleteEvent(records: ReturnType<Fixture['follow']>): boolean {
  return records.some(
    ({ value, key }, index) => value === null && isDeepStrictEqual(records[index - 1]?.key, key),
  );
}

/** Runs `cdcTable()` and a sink until they equal the table. Returns their warnings about deletes. */
async function readBoth(
  f: Fixture,
  reader: string,
  format: 'json' | 'avro',
  converters: RawConfig,
  acceptGaps: readonly string[] = [],
): Promise<string[]> {
  const logged = await readTable(f, reader, format, acceptGaps);
  const name = `${f.name}_${reader}`;
  if ((await f.sql(`select from pg_database where datname = '${name}'`)).length === 0) {
    await f.postgres.createDatabase(name);
    await f.postgres.sql(TABLE, name);
  }
  const connectors = { [name]: sinkConfig(f.postgres.url(name), [topicOf(f)], converters) };
  await using _sink = await startConnectors({
    plugins: cdcConnectors,
    kafka: f.kafka,
    connectors,
    logger: recordInto(logged),
  });
  const expected = await dump(f.postgres, f.name, 't');
  await f.until(async () => isDeepStrictEqual(await dump(f.postgres, name, 't'), expected));
  return [...new Set(logged.map(({ event }) => event))].filter((event) =>
    /(deletes_missed|has_gap)$/.test(event),
  );
}

/** Runs an application until its `cdcTable()` equals the table. Returns its log. */
async function readTable(
  f: Fixture,
  reader: string,
  format: 'json' | 'avro' = 'json',
  acceptGaps: readonly string[] = [],
): Promise<LoggedEvent[]> {
  const logged: LoggedEvent[] = [];
  const options = {
    id: `${f.name}-${reader}`,
    stateDirectory: f.options.scratch(),
    logger: recordInto(logged),
    acceptGaps,
  };
  await using app = streams(f.kafka, options);
  const value =
    format === 'avro' ? new SchemaRegistry({ url: f.broker.schemaRegistryUrl }).avro<Json>() : json<Json>();
  const typed = { name: topicOf(f), value };
  const table = app.cdcTable(typed, { key: (row: Json): number | string => row.id });
  await app.start();
  const describe = (rows: Json[]): string =>
    rows
      .map(({ id, n, doc }) => JSON.stringify([id, n, doc]))
      .sort()
      .join();
  const expected = describe(await f.sql('select * from t'));
  await f.until(async () => {
    const rows: Json[] = [];
    for await (const row of table.range()) rows.push(row.value);
    return describe(rows) === expected;
  });
  return logged;
}

async function configure(f: Fixture, set: Readonly<Record<string, string | number>>): Promise<void> {
  await f.kafka.admin.configs.alter({ type: 'topic', name: topicOf(f), set });
}

function topicOf(f: Fixture): string {
  return `${f.name}.public.t`;
}
