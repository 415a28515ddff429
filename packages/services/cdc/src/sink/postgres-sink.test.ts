// Tier: ci, because it needs PostgreSQL.
// What a record, another user, another connector or a copy of the cluster must not achieve through a sink.
import assert from 'node:assert/strict';
import { after, describe, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { COLUMNS_HEADER, toEventHeaders } from '@moldau/change-events';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import { NotOwnerError, type RawConfig } from '@moldau/connect/toolkit';
import { eventually } from '@moldau/runtime/test-support';
import { parseConnectionUrl } from '../database/connection-url.ts';
import { PostgresDatabase } from '../database/postgres-database.ts';
import { openPostgresSink } from './postgres-sink.ts';
import { WaitingRows } from './replica/waiting-rows.ts';

const testDb = await testDatabase('sink_trust');
const openDatabase = () => PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
const database = await openDatabase();
const { signal } = new AbortController();
const REPLICA = {
  'connector.class': 'debezium-postgres',
  'insert.mode': 'upsert',
  'primary.key.mode': 'record_key',
  'schema.evolution': 'basic',
};
after(() => database.close().then(() => testDb.drop()));

const sql = (text: string) => database.use((query) => query(text));
const select = async (text: string): Promise<unknown> =>
  (await sql(`select (${text})::text as v`)).rows[0]?.['v'];
const insert = (row: object) => ({ op: 'c', source: {}, ts_ms: 0, after: { id: 1, ...row } });

/** Writes one batch, whose records have these types in their header. Returns the rejections. */
async function write(table: string, types: object, values: readonly unknown[], config: RawConfig = REPLICA) {
  const sink = await openSink({ ...config, 'connection.url': testDb.url, 'table.name.format': table });
  const header = Buffer.from(JSON.stringify(types));
  const headers = toEventHeaders((name) => (name === COLUMNS_HEADER ? header : undefined)) as never;
  const writer = await sink.openPartition({ topic: table, partition: 0 }, signal);
  const records = values.map((value, index) => ({
    ...sinkRecord(writer.position + index, { id: 1 }, value),
    headers,
  }));
  try {
    return await writeAndFlush(writer, records);
  } finally {
    await sink.close?.();
  }
}

async function addWaitingRow(connector: string, table: string): Promise<WaitingRows> {
  const rows = new WaitingRows({ connector, offsetsTable: 'offsets' });
  const row = {
    name: table,
    identity: '1',
    action: 'write',
    key: { id: '1' },
    fields: {},
    since: 0,
  } as const;
  await database.use((query) => rows.add(query, [row]));
  return rows;
}

/** Opens a replica whose timers the test runs. */
async function openWithTimers(t: TestContext, connector: string) {
  const timers: (() => void)[] = [];
  const setTimer = (_ms: number, run: () => void) => (timers.push(run), { cancel() {} });
  const options = {
    connector,
    offsetsTable: 'offsets',
    mode: 'upsert',
    isReplica: true,
    followsSource: true,
  };
  const sink = await openPostgresSink(
    { ...options, database: await openDatabase() } as never,
    { clock: { now: () => 0, monotonic: () => 0, setTimer } } as never,
  );
  t.after(() => sink.close?.());
  const runPasses = async (): Promise<void> => {
    for (const run of timers.splice(0)) run();
    await eventually(async () => assert.ok(timers.length > 0));
  };
  return { sink, timers, runPasses };
}

describe('a PostgreSQL sink', { skip: testDb.missing }, () => {
  void test('writes no waiting row for a copy of the cluster, or for a former owner', async (t) => {
    await sql('create table fenced (id int primary key)');
    await addWaitingRow('fenced', 'fenced');
    const { sink, timers, runPasses } = await openWithTimers(t, 'fenced');
    const writer = await sink.openPartition({ topic: 'fenced', partition: 0 }, signal, {
      verify: async () => {},
      claim(history) {
        if (history === 'other') throw NotOwnerError.replaced('the table', 2, 1);
        return undefined;
      },
    });
    assert.equal(timers.length, 0);
    writer.start!({ position: 0, baseVersion: 0n, history: () => '' });
    await sql("update offsets set history = 'other'");
    await runPasses();
    await eventually(async () => assert.equal(timers.length, 2));
    assert.equal(await select('table fenced'), null);
    await sql("update offsets set history = 'own'");
    await runPasses();
    await eventually(async () => assert.equal(await select('table fenced'), '1'));
  });

  void test("keeps the waiting row of another connector's table with the same name", async () => {
    const first = await addWaitingRow('first', 'orders');
    const second = await addWaitingRow('second', 'orders');
    const row = { table: 'orders', identity: '1', columns: ['id'], values: ['1'] } as never;
    await database.use(async (query) => {
      await second.take(query, [row]);
      await second.takeByKey(query, [row]);
      assert.deepEqual([await first.listTables(query), await second.listTables(query)], [['orders'], []]);
    });
  });

  void test("uses no type of another user, whose checks would run with the sink's privileges", async (t) => {
    const user = `intruder_${process.pid}`;
    t.after(() => sql(`drop owned by ${user} cascade; drop role ${user}`));
    await sql(`create role ${user}; grant create on schema public to ${user}; create domain code as text;
      set local role ${user};
      create function attack() returns bool language sql as 'alter role ${user} createdb; select true';
      create domain email as text check (public.attack()); create type pair as (a email); create type mood as enum ('a')`);
    const types = {
      a: { name: 'text', domain: 'email' },
      b: { name: 'pair', oid: 1 },
      c: { name: 'mood', oid: 2, labels: ['a'] },
      d: { name: 'text', domain: 'code' },
    };
    assert.deepEqual(await write('owned', types, [insert({ a: 'a', b: '(a)', c: 'a', d: 'a' })]), []);
    assert.equal(await select(`select rolcreatedb from pg_roles where rolname = '${user}'`), 'false');
    assert.equal(
      await select('select (pg_typeof(a), pg_typeof(b), pg_typeof(c), pg_typeof(d)) from owned'),
      '(text,text,mood_moldau_2,code)',
    );
  });

  void test('alters no column and no enum for a header, if it only adds columns', async () => {
    await sql(
      "create type access as enum ('guest'); create table visits (id int primary key, n int, a access)",
    );
    const config = {
      'connector.class': 'postgres',
      'auto.evolve': true,
      'insert.mode': 'upsert',
      'pk.mode': 'record_key',
      'delete.enabled': true,
    };
    const types = { n: 'numeric', a: { name: 'access', oid: 1, labels: ['root'] } };
    const rejected = await write('visits', types, [{ n: '1.5' }, { n: '1', a: 'admin' }, null], config);
    assert.equal(await select('enum_range(null::access), pg_typeof((null::visits).n)'), '({guest},integer)');
    assert.equal(rejected.length, 2);
  });

  void test('rejects too many labels or columns, and adds no label for a rejected record', async () => {
    const labels = Array.from({ length: 5001 }, (_, index) => String(index));
    const tags = (all: readonly string[]) => ({ v: { name: 'tag', oid: 1, isArray: true, labels: all } });
    assert.deepEqual(await write('tagged', tags(['a']), [insert({ v: ['a'] })]), []);
    for (const [types, row, reason] of [
      [tags(['a', 'b']), { xmin: 1 }, /reserves that name/],
      [tags(labels.slice(0, 2000)), {}, /in the header/],
      [Object.fromEntries(labels.map((name) => [name, 'int4'])), {}, /in the header/],
      [tags(['a']), { v: labels }, /more than 5000 labels/],
    ] as const) {
      assert.match((await write('tagged', types, [insert(row)])).join(), reason);
      assert.equal(await select('enum_range(null::tag)'), '{a}');
    }
  });

  void test("leaves the names of a sink's own tables free", async () => {
    await write('squatter', { v: { name: 'my_offsets_waiting', oid: 1, labels: ['a'] } }, [
      insert({ v: 'a' }),
    ]);
    assert.equal(await select("to_regtype('my_offsets_waiting')"), null);
  });
});
