// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { COLUMNS_HEADER, TYPES_HEADER } from '@moldau/change-events';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import { parseConnectionUrl } from '../../database/connection-url.ts';
import { PostgresDatabase } from '../../database/postgres-database.ts';

/** `type` is the enum's OID and labels, such as `1 a b`, or else a built-in type. */
type Event = readonly [table: string, id: number, value: string | string[], type: string, op?: 'r'];

const testDb = await testDatabase('exact_enums');
const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
after(() => database.close().then(() => testDb.drop()));

const sql = (text: string) => database.use((query) => query(text));
const select = async (text: string): Promise<unknown> =>
  (await sql(`select (${text})::text v`)).rows[0]!['v'];
const listEnums = () =>
  select(`select string_agg(typname || array(select enumlabel from pg_enum where enumtypid = t.oid
    order by enumsortorder)::text, ' ' order by typname) from pg_type t where typtype = 'e'`);
const listValues = (table: string) => select(`select string_agg(v::text, ' ' order by id) from ${table}`);

/** Starts with a database that has only `schema`. Adjacent events of one table are a batch. */
async function openReplica(t: TestContext, schema = '') {
  await sql(`drop schema if exists _moldau, public cascade; create schema public; ${schema}`);
  const sink = await openSink({
    'connector.class': 'debezium-postgres',
    'connection.url': testDb.url,
    'schema.evolution': 'full',
  });
  t.after(() => sink.close?.());
  const transaction = sink.transaction!;
  const commit = transaction.commit.bind(transaction);
  t.mock.method(transaction, 'commit', async () => {});
  let lsn = 0;
  async function write(...events: readonly Event[]): Promise<void> {
    let records: unknown[] = [];
    for (const [index, [table, id, v, type, op = 'u']] of events.entries()) {
      const writer = await sink.openPartition({ topic: table, partition: 0 }, new AbortController().signal);
      const [oid, ...labels] = type.split(' ');
      const declared = { name: 'plan', oid: Number(oid), labels, ...(Array.isArray(v) && { isArray: true }) };
      const headers = new Map([
        [TYPES_HEADER, '{}'],
        [COLUMNS_HEADER, JSON.stringify({ id: 'int4', v: labels.length > 0 ? declared : type })],
      ]);
      const source = { connector: 'postgresql', table, lsn: ++lsn, sequence: `["${lsn}"]` };
      const record = {
        ...sinkRecord(writer.position + records.length, JSON.stringify({ id }), {
          op,
          source,
          ts_ms: 0,
          after: { id, v },
        }),
        topic: table,
        headers: { has: (name: string) => headers.has(name), text: (name: string) => headers.get(name) },
      };
      records.push(record);
      if (events[index + 1]?.[0] === table) continue;
      assert.deepEqual(await writeAndFlush(writer, records as never), []);
      records = [];
    }
  }
  const round = (...events: readonly Event[]) => write(...events).then(() => commit(true));
  return { sink, write, commit, round };
}

describe('the enums of a replica', { skip: testDb.missing }, () => {
  void test('rename a label in all tables at once, without a rewrite, and translate late events', async (t) => {
    const { write, round } = await openReplica(t);
    await round(['users', 1, 'a', '1 a b'], ['teams', 1, ['a', 'b'], '1 a b']);
    await sql("create view free as select * from users where v = 'a'");
    const file = await select("pg_relation_filenode('users')");
    await write(['users', 2, 'x', '1 x b'], ['users', 3, 'a', '1 x b'], ['teams', 2, ['a'], '1 a b']);
    assert.equal(await listEnums(), 'plan{a,b}');
    await round();
    assert.deepEqual(
      [await listEnums(), await listValues('free'), await listValues('teams')],
      ['plan{x,b}', 'x x x', '{x,b} {x}'],
    );
    await round(['users', 4, 'x', '1 b x']);
    assert.deepEqual([await listEnums(), await listValues('users')], ['plan{b,x}', 'b b b x']);
    assert.equal(await select("pg_relation_filenode('users')"), file);
  });

  void test('repeat a round without the rename if it also adds a label', async (t) => {
    const { sink, round } = await openReplica(t);
    await round(['users', 1, 'a', '1 a b']);
    const events: Event[] = [
      ['users', 1, 'x', '1 x b'],
      ['users', 2, 'c', '1 x b c'],
    ];
    await assert.rejects(round(...events), { name: 'RewindError' });
    await sink.transaction!.rollback();
    await round(...events);
    assert.deepEqual([await listEnums(), await listValues('users')], ['plan{x,b,c}', 'x c']);
  });

  void test('change no value of a table whose source has another enum of that name', async (t) => {
    const { sink, round } = await openReplica(t);
    await round(['users', 1, 'a', '1 a b'], ['others', 1, 'a', '2 a b']);
    await round(['users', 1, 'x', '1 x b']);
    assert.deepEqual([await listValues('users'), await listValues('others')], ['x', 'a']);
    assert.match(sink.findWarning!()!, /the events of others declare other labels/);
  });

  void test('lose a label in a complete round, and keep whatever uses the enum', async (t) => {
    const { sink, write, commit, round } = await openReplica(
      t,
      `create type plan as enum ('a', 'b', 'c');
      create domain paid as plan default 'c' check (value <> 'b');
      create table users (id int primary key, v plan default 'b' check (v is distinct from 'c' or id > 0));
      create index on users (id) where v = 'c';
      create table teams (id int primary key, v plan[] default '{b}') partition by hash (id);
      create table teams_0 partition of teams for values with (modulus 1, remainder 0);
      create table prices (v plan primary key); create table unused (v paid[], w paid, x plan references prices)`,
    );
    const describeSchema = () =>
      select(`select string_agg(text, '; ' order by text) from (
        select pg_get_expr(adbin, adrelid) from pg_attrdef
        union all select pg_get_constraintdef(oid) from pg_constraint where connamespace = 'public'::regnamespace
        union all select indexdef from pg_indexes where schemaname = 'public'
        union all select concat(typname, typdefault) from pg_type where typnamespace = 'public'::regnamespace) d(text)`);
    const schema = await describeSchema();
    await round(['users', 1, 'a', '1 a b c'], ['teams', 1, ['a'], '1 a b c']);
    await round(['users', 2, 'c', '2 b c'], ['teams', 1, ['b'], '2 b c']);
    assert.match(sink.findWarning!()!, /enum plan .* a row of users has a former label/);
    await write(['users', 1, 'b', '2 b c']);
    await commit(false);
    assert.equal(await listEnums(), 'plan{a,b,c}');
    await round(['users', 2, 'c', '2 b c']);
    assert.deepEqual(
      [sink.findWarning!(), await listEnums(), await listValues('users'), await listValues('teams')],
      [undefined, 'plan{b,c}', 'b c', '{b}'],
    );
    assert.equal(await describeSchema(), schema);
  });

  void test('get another order, also by way of text, and keep the default and no second enum', async (t) => {
    const { round } = await openReplica(
      t,
      `create type plan as enum ('a', 'b', 'c');
      create table users (id int primary key, v plan default 'b'); create table unused (v plan)`,
    );
    await round(['users', 1, 'a', '1 a b c']);
    await round(['users', 1, 'c', '2 c b']);
    assert.equal(await listEnums(), 'plan{c,b}');
    await round(['users', 1, 'c', 'text'], ['users', 1, 'c', '3 b c']);
    await sql('insert into users values (2)');
    assert.deepEqual([await listEnums(), await listValues('users')], ['plan{b,c}', 'c b']);
  });

  void test('keep a view and a default that need them, and continue', async (t) => {
    const { sink, round } = await openReplica(
      t,
      `create type plan as enum ('a+(', 'b', 'c'); create table users (id int primary key, v plan default 'a+(');
      create view report as table users`,
    );
    await round(['users', 1, 'b', '1 a+( b c']);
    await round(['users', 2, 'c', 'text'], ['users', 3, 'd', '2 d c b']);
    assert.equal(await listValues('report'), 'b c d');
    assert.match(sink.findWarning!()!, /depend on it, such as .*view report\. Drop them/);
    await sql('drop view report');
    await round(['users', 1, 'b', '2 d c b', 'r']);
    assert.match(sink.findWarning!()!, /a default.* has the former label a\+\(/);
    await sql('alter table users alter v drop default');
    await round(['users', 1, 'b', '2 d c b', 'r']);
    assert.deepEqual([await listEnums(), await listValues('users')], ['plan{d,c,b}', 'b c d']);
  });
});
