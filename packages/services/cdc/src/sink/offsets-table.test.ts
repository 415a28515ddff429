// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { Client } from 'pg';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';

const testDb = await testDatabase('offsets');
const USER = `offsets_${process.pid}`;
const PARTITION = { topic: 't', partition: 0 };
const USER_URL = testDb.url.replace('postgres@', `${USER}@`);
after(() => testDb.drop());

async function sql(text: string): Promise<unknown[]> {
  const client = new Client(testDb.url);
  await client.connect();
  try {
    return (await client.query({ text, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

/** Returns the offset at which a sink starts. */
async function start(config: object = {}): Promise<number | undefined> {
  const sink = await openSink({ 'connector.class': 'postgres', 'connection.url': testDb.url, ...config });
  try {
    return (await sink.openPartition(PARTITION, new AbortController().signal)).position;
  } finally {
    await sink.close?.();
  }
}

/** Runs the statements at the end of the message with which the sink fails. */
async function followAdvice(config: object, problem: RegExp): Promise<void> {
  const { message } = await start(config).then(
    () => assert.fail('the sink has started'),
    (error: Error) => error,
  );
  assert.match(message, problem);
  await sql(/: ([A-Z]+ .*;)$/.exec(message)![1]!);
}

describe('the default offsets table', { skip: testDb.missing }, () => {
  before(() => sql(`create role ${USER} login`));
  after(() => sql(`drop owned by ${USER} cascade; drop role ${USER}`));
  beforeEach(() => sql('drop schema if exists _moldau cascade'));

  void test("is outside the user's schema, even if sinks start together", async () => {
    await Promise.all([start(), start(), start()]);
    const tables = await sql("select schemaname from pg_tables where tablename like 'moldau%'");
    assert.deepEqual(tables, [['_moldau']]);
  });

  void test('names the statement for a user who may not create or use its schema', async () => {
    const config = { 'connection.url': USER_URL };
    await followAdvice(config, /may not create that schema/);
    assert.equal(await start(config), 0);
    await sql('drop schema _moldau cascade');
    await start();
    await followAdvice(config, /may not use that schema/);
    assert.equal(await start(config), 0);
  });

  void test('is not used if another role owns it or its schema, even by a superuser', async () => {
    await start({ 'offsets.table': '_moldau.other' });
    await sql(`alter schema _moldau owner to ${USER}`);
    await followAdvice({}, new RegExp(`schema _moldau belongs to the role ${USER}, .* as postgres`));
    await sql(`create table _moldau.moldau_offsets (like _moldau.other including all);
      alter table _moldau.moldau_offsets owner to ${USER}`);
    await followAdvice({}, new RegExp(`table _moldau.moldau_offsets belongs to the role ${USER}`));
    assert.equal(await start(), 0);
  });

  void test('can belong to the owner of the database', async (t) => {
    const database = new URL(testDb.url).pathname.slice(1);
    await sql(`alter database ${database} owner to ${USER}`);
    t.after(() => sql(`alter database ${database} owner to postgres`));
    assert.equal(await start({ 'connection.url': USER_URL }), 0);
    assert.equal(await start(), 0);
  });

  void test('is not accompanied by a table that another role creates while the sink runs', async (t) => {
    const config = { 'insert.mode': 'upsert', 'schema.evolution': 'full', 'connection.url': testDb.url };
    const sink = await openSink({ 'connector.class': 'debezium-postgres', ...config });
    t.after(() => sink.close?.());
    const writer = await sink.openPartition({ topic: 'clicks', partition: 0 }, new AbortController().signal);
    await sql(`create table _moldau.moldau_offsets_shapes (name text primary key, content json);
      alter table _moldau.moldau_offsets_shapes owner to ${USER}`);
    const record = sinkRecord(0, { id: 1 }, { op: 'c', after: { id: 1 }, source: {} });
    await assert.rejects(writeAndFlush(writer, [record]), /moldau_offsets_shapes belongs to the role/);
  });

  void test('is not used by sinks for different schemas', async () => {
    await sql('create schema sales');
    await start();
    const config = { 'connection.url': `${testDb.url}?currentSchema=sales` };
    await assert.rejects(start(config), /set "offsets.table" to _moldau.sales_offsets/);
    assert.equal(await start({ ...config, 'offsets.table': '_moldau.sales_offsets' }), 0);
  });
});

describe('the offsets tables of 51f6fa967', { skip: testDb.missing }, () => {
  const HISTORY = '3/ahkoiNy0ZgETVpzUpY3qxw/0.2.0.1cdbn11.myorypum/2.1.0.ghyq73.myoryq3a';
  const toShape = (sentAtMs: number): string =>
    JSON.stringify({ state: 'following', shape: { position: { previousLsn: 42449432, lsn: 0, sentAtMs } } });

  before(() => sql(`create role ${USER} login`));
  after(() => sql(`drop owned by ${USER} cascade; drop role ${USER}`));
  beforeEach(() =>
    sql(`drop schema if exists _moldau cascade;
      drop table if exists moldau_offsets, moldau_offsets_inserts, moldau_offsets_shapes;
      create table moldau_offsets (connector text, topic text, "partition" int, next bigint not null, history text, primary key (connector, topic, "partition"));
      create table moldau_offsets_inserts (connector text, topic text, "partition" int, page bigint, content text not null, primary key (connector, topic, "partition", page));
      create table moldau_offsets_shapes (name text primary key, content json not null);
      insert into moldau_offsets values ('sink', 't', 0, 3, '${HISTORY}'), ('sink', 't', 1, 0, null), ('other', 't', 0, 3, '${HISTORY}');
      insert into moldau_offsets_inserts values ('sink', 't', 0, 0, 'own'), ('other', 't', 0, 0, 'foreign');
      insert into moldau_offsets_shapes values ('a', '${toShape(2)}'), ('b', '${toShape(2)}')`),
  );

  void test("move one connector's rows, even if its partitions start together", async () => {
    assert.deepEqual(await Promise.all([start(), start(), start()]), [3, 3, 3]);
    assert.deepEqual(
      await sql('select connector, next::int, history from _moldau.moldau_offsets order by 2'),
      [
        ['sink', 0, null],
        ['sink', 3, HISTORY],
      ],
    );
    assert.deepEqual(await sql('select content from _moldau.moldau_offsets_inserts'), [['own']]);
    assert.deepEqual(await sql('select name from _moldau.moldau_offsets_shapes order by 1'), [['a'], ['b']]);
    assert.deepEqual(await sql('select distinct connector, history from moldau_offsets order by 1'), [
      ['other', HISTORY],
      ['sink', 'moved to "_moldau"."moldau_offsets"'],
    ]);
  });

  void test('are moved only once', async () => {
    await start();
    await sql('delete from _moldau.moldau_offsets');
    assert.equal(await start(), 0);
  });

  void test('replace neither newer offsets nor newer shapes', async () => {
    await sql("update moldau_offsets set connector = 'later' where connector = 'sink'");
    await start();
    await sql("update moldau_offsets set connector = 'sink' where connector = 'later'");
    assert.equal(await start(), 0);
    await sql(`delete from _moldau.moldau_offsets;
      create table _moldau.moldau_offsets_shapes (like moldau_offsets_shapes including all);
      insert into _moldau.moldau_offsets_shapes values ('a', '${toShape(1)}'), ('b', '${toShape(3)}')`);
    assert.equal(await start(), 3);
    const shapes = await sql('select content::text from _moldau.moldau_offsets_shapes order by name');
    assert.deepEqual(shapes, [[toShape(2)], [toShape(3)]]);
  });

  void test('are moved again after a failure in the middle', async () => {
    await sql('alter table moldau_offsets_shapes rename content to other');
    await assert.rejects(start(), /content/);
    assert.deepEqual(await sql('select from _moldau.moldau_offsets'), []);
    await sql(
      'alter table moldau_offsets_shapes rename other to content; drop table _moldau.moldau_offsets_shapes',
    );
    assert.equal(await start(), 3);
    assert.deepEqual(await sql('select content from _moldau.moldau_offsets_inserts'), [['own']]);
  });

  void test('are moved before a reset, and also without the column history', async () => {
    await sql('alter table moldau_offsets drop history');
    const sink = await openSink({ 'connector.class': 'postgres', 'connection.url': testDb.url });
    await sink.resetOffsets([{ topic: 't', partition: 1 }]);
    await sink.close?.();
    assert.deepEqual(await sql('select next::int from _moldau.moldau_offsets order by 1'), [[0], [3]]);
  });

  void test('stay in place if the config names them, and name the statement for their owner', async () => {
    await sql(`grant select, insert, update on moldau_offsets to ${USER}`);
    const config = { 'connection.url': USER_URL, 'offsets.table': 'moldau_offsets' };
    await followAdvice(config, /from an earlier release, and the user may not alter it/);
    assert.equal(await start(config), 3);
    await sql('alter table moldau_offsets drop replica');
    assert.equal(await start({ 'offsets.table': 'moldau_offsets' }), 3);
    assert.deepEqual(await sql('select distinct replica from moldau_offsets'), [[null]]);
  });
});
