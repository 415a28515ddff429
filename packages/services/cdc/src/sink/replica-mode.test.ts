// Tier: ci, because it needs PostgreSQL.
// Applies change events to replicas on a real server, as a user who is not a superuser.
import assert from 'node:assert/strict';
import { after, before, describe, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import {
  COLUMNS_HEADER,
  FORMER_KEY_HEADER,
  toEventHeaders,
  TYPES_HEADER,
  UNIQUE_HEADER,
} from '@moldau/change-events';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import type { PartitionWriter, RawConfig } from '@moldau/connect/toolkit';
import { eventually } from '@moldau/runtime/test-support';
import { Client } from 'pg';
import { DEFAULT_OFFSETS_TABLE } from './common-configs.ts';

type Row = Readonly<Record<string, unknown>>;
type Event = readonly [
  op: 'c' | 'r' | 'u' | 'd' | 't',
  row: Row,
  headers?: Readonly<Record<string, string>>,
  source?: Row,
];

const testDb = await testDatabase('replica');
const USER = `replica_${process.pid}`;
const GRANT = `GRANT SET ON PARAMETER session_replication_role TO ${USER};`;
const EVOLVING = { 'schema.evolution': 'full' };
after(() => testDb.drop());

async function sql(text: string, user = USER): Promise<unknown[]> {
  const client = new Client(testDb.url.replace('postgres@', `${user}@`));
  await client.connect();
  try {
    return (await client.query({ text, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

async function grant(t: TestContext): Promise<void> {
  await sql(GRANT, 'postgres');
  t.after(() => sql(`revoke set on parameter session_replication_role from ${USER}`, 'postgres'));
}

function openReplica(table: string, config: RawConfig, partitionCount = 1) {
  const replica = {
    'connector.class': 'debezium-postgres',
    'connection.url': testDb.url.replace('postgres@', `${USER}@`),
    'collection.name.format': table,
    ...config,
  };
  return openSink(replica, undefined, undefined, partitionCount);
}

/** Opens a sink whose cluster owns the destination. */
async function startReplica(table: string) {
  const sink = await openReplica(table, EVOLVING);
  const writer = await sink.openPartition({ topic: table, partition: 0 }, new AbortController().signal);
  writer.start!({ position: writer.position, baseVersion: 0n, history: () => '' });
  return { sink, writer };
}

/** Runs a sink with overdue rows, until it has written them or has this report. Then compares the table. */
async function settle(table: string, rows: readonly unknown[], report?: RegExp): Promise<void> {
  await sql('update _moldau.moldau_offsets_waiting set since = 0');
  const { sink } = await startReplica(table);
  try {
    await eventually(async () => {
      if (report === undefined) assert.deepEqual(await sql('table _moldau.moldau_offsets_waiting'), []);
      else assert.match(sink.listSetAside!()[0]?.reason ?? '', report);
    });
    assert.deepEqual(await sql(`table ${table} order by 1`), rows);
  } finally {
    await sink.close?.();
  }
}

/** Applies one batch, whose keys are the first fields of the rows. Returns the rejections. */
async function apply(
  table: string,
  events: readonly Event[],
  config: RawConfig = {},
  afterOpen?: () => Promise<unknown>,
): Promise<readonly string[]> {
  const sink = await openReplica(table, config);
  try {
    const writer = await sink.openPartition({ topic: table, partition: 0 }, new AbortController().signal);
    await afterOpen?.();
    return await write(writer, events);
  } finally {
    await sink.close?.();
  }
}

function write(writer: PartitionWriter, events: readonly Event[]): Promise<readonly string[]> {
  const records = events.map(([op, row, headers = {}, source = {}], index) => {
    const key = Object.fromEntries(Object.entries(row).slice(0, 1));
    const value = { op, source, ts_ms: 0, after: op === 'd' ? null : row };
    return {
      ...sinkRecord(writer.position + index, TYPES_HEADER in headers ? JSON.stringify(key) : key, value),
      headers: { has: (name: string) => name in headers, text: (name: string) => headers[name] } as never,
    };
  });
  return writeAndFlush(writer, records);
}

/** An event of our source, at a position of its WAL. */
function at(lsn: number, op: Event[0], row: Row, headers: Event[2] = {}): Event {
  return [
    op,
    row,
    { [TYPES_HEADER]: '{}', ...headers },
    { connector: 'postgresql', lsn, sequence: `["${lsn}"]` },
  ];
}

/** Applies each event as a batch, as if from its own partition. Returns the rows afterwards. */
async function follow(table: string, ...events: readonly Event[]): Promise<unknown[]> {
  for (const event of events) assert.deepEqual(await apply(table, [event], EVOLVING), []);
  return (await sql(`select to_jsonb(t) from ${table} t order by t`)).flat();
}

/** An insert whose column `v` has a declared type. Its key is its position. */
function typed(lsn: number, type: unknown, v: unknown): Event {
  return at(lsn, 'c', { id: lsn, v }, { [COLUMNS_HEADER]: JSON.stringify({ id: 'int4!', v: type }) });
}

/** Returns the definition of the column `v`, and its sorted values. */
async function describeColumn(table: string): Promise<string> {
  const rows =
    await sql(`select concat_ws(' ', format_type(atttypid, atttypmod), case when attnotnull then 'not null' end,
    array(select v::text from ${table} t order by t.v)) from pg_attribute where attrelid = '${table}'::regclass and attname = 'v'`);
  return rows.join();
}

async function listConstraints(table: string): Promise<unknown[]> {
  const where = `conrelid = '${table}'::regclass and contype <> 'n'`;
  return (await sql(`select pg_get_constraintdef(oid) from pg_constraint where ${where} order by 1`)).flat();
}

/** Returns a type as the header has it, with PostgreSQL's encoding of the precision and the scale. */
const numeric = (precision: number, scale: number) => ({
  name: 'numeric',
  modifier: (precision << 16) + (scale & 0x7ff) + 4,
});

/** A replica's type with a value that needs all of it, and a source's type with a value that does not fit. */
const OTHER_SCALES = [
  ['numeric(6,1)', '99999.9', numeric(8, 3), '1.234'],
  // The source has more digits, but fewer of them before the point.
  ['numeric(6,1)', '99999.9', numeric(7, 3), '1.234'],
  // The source has more digits, but fewer of them after the point.
  ['numeric(6,3)', '1.234', numeric(12, 1), '99999.9'],
  ['numeric(6,3)', '1.234', numeric(6, -2), '99900'],
  ['numeric(6,-2)', '99999900', numeric(6, 0), '150'],
  ['numeric(6,1)', '99999.9', { name: 'numeric' }, '1.234'],
  ['numeric(6,3)[]', '{1.234}', { ...numeric(12, 1), isArray: true }, ['99999.9']],
  ['int8', '9000000000000000000', numeric(8, 3), '1.234'],
  ['time(1)', '12:00:00.1', { name: 'time', modifier: 3 }, '12:00:00.123'],
  ['timestamp(1)', '2026-01-02 12:00:00.1', { name: 'timestamp' }, '2026-01-02 12:00:00.123456'],
] as const;

const needsGrant = (name: string, reason: string) => ({ name, message: new RegExp(`${reason}.*${GRANT}$`) });

describe('a replica', { skip: testDb.missing }, () => {
  before(() =>
    sql(
      `create role ${USER} login; grant all on schema public to ${USER}; create schema _moldau authorization ${USER};
        create extension citext`,
      'postgres',
    ),
  );
  after(() => sql(`drop owned by ${USER} cascade; drop role ${USER}`, 'postgres'));

  void test("rejects a record that names one of the sink's own tables", async () => {
    await follow('shaped', at(1, 'c', { id: 1 }));
    const config = { ...EVOLVING, 'collection.name.format': '${source.table}', 'quote.identifiers': false };
    for (const table of ['moldau_offsets_shapes', 'public.MOLDAU_offsets', 'moldau_offsets_inserts']) {
      const forged: Event = ['u', { name: 'shaped', content: '{}' }, {}, { table }];
      assert.match((await apply('forged', [forged], config)).join(), /the sink's own state/);
    }
  });

  void test('follows no migration of a former owner after a claim', async () => {
    await follow('claimed', at(1, 'c', { id: 1, note: 'a' }));
    const claim = () => sql(`update ${DEFAULT_OFFSETS_TABLE} set history = 'new' where topic = 'claimed'`);
    await assert.rejects(apply('claimed', [at(2, 'r', { id: 2 })], EVOLVING, claim), { name: 'RewindError' });
    assert.deepEqual(await follow('claimed'), [{ id: 1, note: 'a' }]);
  });

  void test('drops no column and no constraint with basic evolution', async () => {
    await sql('create table kept (id int primary key, n int check (n > 0), note text)');
    for (const name of ['io.debezium.connector.jdbc.JdbcSinkConnector', 'debezium-postgres']) {
      const config = {
        'schema.evolution': 'basic',
        'connector.class': name,
        'insert.mode': 'upsert',
        'primary.key.mode': 'record_key',
      };
      await apply('kept', [at(1, 'c', { id: 1, n: 1, note: 'a', added: true })], config);
      assert.match((await apply('kept', [at(2, 'r', { id: 2, n: 0 })], config)).join(), /kept_n_check/);
      assert.deepEqual(await sql('table kept'), [[1, 1, 'a', true]]);
    }
  });

  void test('keeps the constraint of another table that a trigger writes to', async (t) => {
    await grant(t);
    await sql(`create table paid (id int primary key); create table ledger (id int check (id > 0));
      create function book() returns trigger language plpgsql as 'begin insert into ledger values (new.id); return new; end';
      create trigger book after insert on paid for each row execute function book();
      alter table paid enable always trigger book`);
    assert.match((await apply('paid', [at(1, 'c', { id: 0 })], EVOLVING)).join(), /ledger_id_check/);
  });

  void test('creates columns with the types from the header, and decodes bytes in keys and values', async () => {
    const types = { [TYPES_HEADER]: '{"id":"bytes","b":"bytes","day":"time.Date"}' };
    const events: Event[] = [
      ['c', { id: 'AA==', b: 'YWI=', day: 'infinity' }, types],
      ['c', { id: 'AQ==', b: null, day: '2026-01-02' }, types],
    ];
    await apply('typed', events, EVOLVING);
    await apply('typed', [['d', { id: 'AQ==' }, types]]);
    assert.deepEqual(await sql('select id, b, isfinite(day) from typed'), [
      [Buffer.of(0), Buffer.from('ab'), false],
    ]);
  });

  void test('keeps a late value that fits the declared type, and clears one that the copy replaces', async () => {
    await follow(
      'late',
      typed(1, 'varchar:7', '120'),
      typed(4, 'varchar:9', '9.5'),
      typed(2, 'varchar:7', '7'),
    );
    assert.equal(await describeColumn('late'), 'character varying(5) {120,7,9.5}');
    await follow('late', typed(9, 'numeric:655366', 'NAN'), typed(3, 'varchar:7', 'abc'));
    await follow('late', typed(5, 'int8', 10 ** 8), typed(6, 'int8', 1));
    assert.equal(await describeColumn('late'), 'numeric(10,2) {1.00,7.00,9.50,120.00,NaN,NULL,NULL}');
  });

  void test('follows NOT NULL once the last null is gone, also after a restart', async (t) => {
    await follow('required', typed(2, 'int2!', 2), typed(1, 'int2', null));
    assert.equal(await describeColumn('required'), 'smallint {2,NULL}');
    await follow('required', typed(1, 'int2', 1));
    const { sink } = await startReplica('required');
    t.after(() => sink.close?.());
    await eventually(async () => assert.equal(await describeColumn('required'), 'smallint not null {1,2}'));
    await follow('required', typed(3, 'int2', 3));
    assert.equal(await describeColumn('required'), 'smallint {1,2,3}');
  });

  void test('leaves an optional column nullable although it has no null', async (t) => {
    const types = (first: string) => ({
      [COLUMNS_HEADER]: JSON.stringify({ id: 'int4!', first, v: 'int2' }),
    });
    await follow(
      'optional',
      at(1, 'c', { id: 1, first: 1, v: 1 }, types('int2')),
      at(2, 'c', { id: 2, first: 2, v: 2 }, types('int2!')),
    );
    const { sink } = await startReplica('optional');
    t.after(() => sink.close?.());
    const afterPass =
      "select from pg_attribute where attrelid = 'optional'::regclass and attname = 'first' and attnotnull";
    await eventually(async () => assert.equal((await sql(afterPass)).length, 1));
    assert.equal(await describeColumn('optional'), 'smallint {1,2}');
  });

  void test('follows NOT NULL once the last null is deleted by its former key', async (t) => {
    const types = (id: string, v: string) => ({ [COLUMNS_HEADER]: JSON.stringify({ id, first: v, v }) });
    await follow(
      'stale',
      at(1, 'c', { id: 1, first: 1, v: null }, types('int4!', 'int2')),
      at(2, 'r', { id: '2', first: 2, v: 2 }, types('text!', 'int2!')),
    );
    const { sink, writer } = await startReplica('stale');
    t.after(() => sink.close?.());
    const afterFirstPass =
      "select from pg_attribute where attrelid = 'stale'::regclass and attname = 'first' and attnotnull";
    await eventually(async () => assert.equal((await sql(afterFirstPass)).length, 1));
    await write(writer, [at(3, 'd', { id: 1 }, { [FORMER_KEY_HEADER]: 'reencoded' })]);
    await eventually(async () => assert.equal(await describeColumn('stale'), 'smallint not null {2}'));
  });

  void test('keeps the order of an enum that gains labels, or is replaced while another table has it', async () => {
    const size = (labels: string, oid = 1) => ({ name: 'size', oid, labels: labels.split(' ') });
    await follow(
      'shirts',
      typed(1, size('s l'), 'l'),
      typed(2, size('xs s m l'), 'm'),
      typed(3, size('s l'), 'xs'),
    );
    assert.equal(await describeColumn('shirts'), 'size {xs,m,l}');
    await follow('hats', typed(1, size('s l'), 's'), typed(2, size('l s', 2), 'l'));
    assert.equal(await describeColumn('hats'), 'size {l,s}');
    assert.equal(await describeColumn('shirts'), 'size_moldau_2 {xs,m,l}');
    await follow('shirts', typed(4, size('l m s', 2), 's'));
    assert.equal(await describeColumn('shirts'), 'size {l,m,s,xs}');
  });

  void test('gives an enum its name although the second of two columns needs a removed label', async () => {
    const event = (lsn: number, labels: string, w: string): Event => {
      const type = { name: 'side_of', oid: lsn, labels: labels.split(' ') };
      return at(
        lsn,
        'c',
        { id: lsn, w, v: 'a' },
        { [COLUMNS_HEADER]: JSON.stringify({ id: 'int4!', w: type, v: type }) },
      );
    };
    await follow('pairs', event(1, 'a b c', 'b'));
    await sql("update pairs set v = 'c'");
    await follow('pairs', event(2, 'b a', 'b'));
    assert.equal(await describeColumn('pairs'), 'side_of {a,c}');
  });

  void test('keeps a column that a view needs, unless a former label returns in another place', async () => {
    const tier = (labels: string, oid: number) => ({ name: 'tier', oid, labels: labels.split(' ') });
    await follow('tiers', typed(1, tier('a b c', 1), 'c'));
    await sql('create view all_tiers as table tiers');
    await follow('tiers', typed(2, { name: '', oid: 1 }, 'c'), typed(3, tier('b c', 2), 'b'));
    await follow('tiers', typed(4, tier('b c d', 2), 'd'));
    assert.equal(await describeColumn('tiers'), 'tier {b,c,c,d}');
    await sql('drop view all_tiers');
    await follow('tiers', typed(5, tier('b c d a', 2), 'a'));
    assert.equal(await describeColumn('tiers'), 'tier {b,c,c,d,a}');
  });

  void test('widens a declared type with basic evolution, and adds no NOT NULL', async () => {
    for (const event of [
      typed(1, 'varchar:5!', 'a'),
      typed(2, 'varchar:7', 'abc'),
      typed(3, 'varchar:5', null),
    ])
      assert.deepEqual(await apply('grown', [event], { 'schema.evolution': 'basic' }), []);
    assert.equal(await describeColumn('grown'), 'character varying(3) {a,abc,NULL}');
  });

  void test('runs no SQL from the header with the types', async () => {
    const attack = `x'"\\'$$); create table attacked (); --`;
    const unusable = [
      { name: attack, oid: 1 },
      { name: 'text', domain: attack, collation: attack },
      'text:9',
      'interval:1',
      'varchar:2000000000',
      'pg_authid',
      'void',
      '_int4',
      'regclass',
      'bpchar:5000',
    ];
    for (const [index, type] of unusable.entries()) {
      await follow(`hostile${index}`, typed(1, type, 'a'));
      assert.equal(await describeColumn(`hostile${index}`), 'text {a}');
    }
    const labeled = (...labels: string[]) => ({ name: attack, oid: 1, labels });
    const rows = await follow(
      'hostile',
      typed(1, labeled(attack), attack),
      typed(2, labeled('', attack), ''),
    );
    assert.deepEqual(rows, [
      { id: 1, v: attack },
      { id: 2, v: '' },
    ]);
    const invalid = [
      attack,
      { name: 'bit', modifier: attack },
      labeled('a', 'a'),
      labeled('\0'),
      labeled('a'.repeat(64)),
    ];
    const rejected = await apply(
      'hostile',
      invalid.map((type) => typed(3, type, null)),
      EVOLVING,
    );
    assert.equal(rejected.length, invalid.length);
    assert.deepEqual(await sql("select to_regclass('attacked')"), [[null]]);
  });

  void test('rejects bytes whose encoding is unknown, and an invalid header', async () => {
    await sql('create table untyped (id int primary key, b bytea)');
    const rejected = await apply('untyped', [
      ['c', { id: 1 }, { [TYPES_HEADER]: '{"b":"blob"}' }],
      ['c', { id: 2, b: 'YWI=' }],
    ]);
    assert.match(rejected.join('\n'), /^0: .*schema type.*\n1: .*how its bytes are encoded/);
  });

  void test('keeps a subtree that moves before its former parent is deleted', async () => {
    await sql(`create table tree (id int primary key, parent int references tree on delete cascade);
      insert into tree values (1, null), (2, null), (3, 2), (4, 3), (5, null)`);
    await apply('tree', [
      ['d', { id: 1 }],
      ['u', { id: 3, parent: 5 }],
      ['d', { id: 2 }],
    ]);
    assert.deepEqual(await sql('select id from tree order by id'), [[3], [4], [5]]);
    await assert.rejects(
      apply('tree', [['d', { id: 5 }, { '__debezium.newkey': '{"id":6}' }]]),
      needsGrant('ConnectorFailure', 'tree_parent_fkey'),
    );
  });

  void test('joins alternating inserts and deletes, unless a foreign key or a trigger is active', async (t) => {
    await sql('create table mixed (id int primary key, parent int references mixed)');
    const countStatements = async (): Promise<number> => {
      await sql('truncate mixed');
      await apply(
        'mixed',
        [1, 2, 3].flatMap((id): Event[] => [
          ['c', { id }],
          ['d', { id: -id }],
        ]),
      );
      return (await sql('select distinct cmin::text from mixed')).length;
    };
    assert.equal(await countStatements(), 3);
    await grant(t);
    assert.equal(await countStatements(), 1);
    await sql(`create trigger same before update on mixed for each row execute function suppress_redundant_updates_trigger();
      alter table mixed enable always trigger same`);
    assert.equal(await countStatements(), 3);
  });

  void test('keeps a row whose key changes to an equal text', async () => {
    await sql("create collation nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)");
    for (const [index, type] of ['citext', 'text collate nocase'].entries()) {
      await sql(`create table mail${index} (email ${type} primary key)`);
      await apply(`mail${index}`, [
        ['c', { email: 'A' }],
        ['d', { email: 'A' }],
        ['c', { email: 'a' }],
      ]);
      assert.deepEqual(await sql(`select email from mail${index}`), [['a']]);
    }
  });

  void test('keeps a row if the former spelling of its key arrives later, or is deleted later', async () => {
    for (const [type, former, current] of [
      [{ name: 'citext', oid: 1 }, 'A', 'a'],
      [{ name: 'numeric' }, '1.0', '1.00'],
    ] as const) {
      const headers = { [COLUMNS_HEADER]: JSON.stringify({ id: type, v: 'int4' }) };
      const insert = at(1, 'c', { id: former, v: 1 }, headers);
      const remove = at(2, 'd', { id: former }, headers);
      const write = (v: number): Event => at(v, 'u', { id: current, v }, headers);
      const table = `spelled_${type.name}`;
      await follow(table, insert, write(3), remove);
      await settle(table, [[current, 3]]);
      await follow(table, write(4), insert, remove);
      await settle(table, [[current, 4]]);
    }
  });

  void test('deletes a row whose key is a domain over an enum', async () => {
    await sql(`create type side as enum ('a'); create domain edge as side;
      create table edges (id edge primary key); insert into edges values ('a')`);
    assert.deepEqual(await follow('edges', at(1, 'd', { id: 'a' })), []);
  });

  void test('creates a numeric column for a flattened event, unless a transform has masked its value', async (t) => {
    const sink = await openReplica('flat', EVOLVING);
    t.after(() => sink.close?.());
    const headers = toEventHeaders((name) =>
      name === COLUMNS_HEADER ? Buffer.from('{"v":"numeric:655366","masked":"numeric"}') : undefined,
    );
    const writer = await sink.openPartition({ topic: 'flat', partition: 0 }, new AbortController().signal);
    const record = { ...sinkRecord(0, { id: 1 }, { v: '9.50', masked: '***' }), headers: headers as never };
    assert.deepEqual(await writeAndFlush(writer, [record]), []);
    assert.equal(await describeColumn('flat'), 'numeric {9.50}');
  });

  void test('keeps the values of an identity key, and computes generated columns', async () => {
    await sql(
      'create table made (id int generated always as identity primary key, twice int generated always as (id * 2) stored)',
    );
    assert.deepEqual(await apply('made', [['c', { id: 7, twice: 14 }]]), []);
    assert.deepEqual(await sql('table made'), [[7, 14]]);
  });

  void test('waits for a referenced row, unless the user may disable foreign keys', async (t) => {
    await sql(
      'create table users (id int primary key); create table posts (id int primary key, owner int references users)',
    );
    const post: Event[] = [['c', { id: 1, owner: 1 }]];
    assert.deepEqual(await apply('posts', post), []);
    await settle('posts', [], new RegExp(`posts_owner_fkey.*${GRANT}$`));
    await grant(t);
    await settle('posts', [[1, 1]]);
    assert.match(
      (
        await apply('posts', [['c', { id: 2, owner: 2 }]], {
          'replica.mode': false,
          'primary.key.mode': 'record_key',
        })
      ).join(),
      /violates foreign key/,
    );
  });

  void test('lets a large batch wait as a whole for its referenced rows', async () => {
    await sql(
      'create table films (id int primary key); create table casts (id int primary key, film int references films)',
    );
    await sql('insert into films values (1)');
    const rows = Array.from({ length: 100 }, (_, id) => [id, id === 50 ? 2 : 1]);
    assert.deepEqual(
      await apply(
        'casts',
        rows.map(([id, film]) => ['c', { id, film }]),
      ),
      [],
    );
    assert.deepEqual(await sql('table casts'), []);
    await sql('insert into films values (2)');
    await settle('casts', rows);
  });

  void test('never cascades a delete to another table', async (t) => {
    await sql(`create table carts (id int primary key); create table items (cart int references carts on delete cascade);
      insert into carts values (1); insert into items values (1)`);
    await assert.rejects(
      apply('carts', [['d', { id: 1 }]]),
      needsGrant('ConnectorFailure', 'items_cart_fkey'),
    );
    await grant(t);
    await apply('carts', [['d', { id: 1 }]]);
    assert.deepEqual([await sql('table carts'), await sql('table items')], [[], [[1]]]);
  });

  void test('never runs the trigger of a partition', async (t) => {
    await sql(`create table notes (id int primary key, n int) partition by list (id);
      create table all_notes partition of notes default;
      create function touch() returns trigger language plpgsql as 'begin new.n = 0; return new; end';
      create trigger touch before insert on all_notes for each row execute function touch()`);
    const note: Event[] = [['c', { id: 1, n: 5 }]];
    await assert.rejects(apply('notes', note), needsGrant('ConnectorFailure', 'trigger touch'));
    await grant(t);
    await apply('notes', note);
    assert.deepEqual(await sql('table notes'), [[1, 5]]);
  });

  void test('widens only the columns that cannot hold a value', async () => {
    await sql('create table wide (id int primary key, name varchar(2), price numeric(5,1), n int)');
    const row = { id: 3_000_000_000, name: 'abc', price: 1.25, n: 1 };
    assert.equal((await apply('wide', [['c', row]])).length, 1);
    assert.deepEqual(await apply('wide', [['c', row]], EVOLVING), []);
    assert.deepEqual(await sql('table wide'), [['3000000000', 'abc', '1.25', 1]]);
  });

  for (const evolution of ['none', 'basic', 'full'])
    void test(`rounds no old or new value of a column with another scale, with evolution ${evolution}`, async () => {
      for (const [index, [replicaType, stored, sourceType, value]] of OTHER_SCALES.entries()) {
        const table = `scale_${evolution}_${index}`;
        await sql(`create table ${table} (id int primary key, v ${replicaType})`);
        await sql(`insert into ${table} values (0, '${stored}')`);
        const rejected = await apply(table, [typed(1, sourceType, value)], { 'schema.evolution': evolution });
        const added = Array.isArray(value) ? `{${value.join()}}` : String(value);
        const expected = evolution === 'none' ? [stored] : [stored, added];
        assert.equal(rejected.length, 2 - expected.length, table);
        // A literal without a type is compared exactly, whatever the scale of the column is.
        const literals = expected.map((text, id) => `when ${id} then v = '${text}'`).join(' ');
        const rows = await sql(`select case id ${literals} end from ${table}`);
        assert.deepEqual([table, ...rows.flat()], [table, ...expected.map(() => true)]);
      }
    });

  void test('keeps two keys apart that the scale of its column would make equal', async () => {
    await sql(
      "create table scaled_key (id numeric(6,1) primary key, v text); insert into scaled_key values (1.2, 'a')",
    );
    const types = { [COLUMNS_HEADER]: JSON.stringify({ id: numeric(6, 2), v: 'text' }) };
    const events = [at(1, 'c', { id: '1.21', v: 'b' }, types), at(2, 'd', { id: '1.24' }, types)];
    assert.equal((await apply('scaled_key', events)).length, 2);
    assert.deepEqual(await sql('table scaled_key'), [['1.2', 'a']]);
    assert.deepEqual(await follow('scaled_key', ...events), [
      { id: 1.2, v: 'a' },
      { id: 1.21, v: 'b' },
    ]);
  });

  void test("keeps the digits that a migration of the source's scale keeps", async () => {
    await sql('create table rescaled (id int primary key, v numeric(10,4))');
    await follow('rescaled', typed(1, numeric(6, 2), '1234.56'), typed(2, numeric(8, 3), '1.234'));
    assert.equal(await describeColumn('rescaled'), 'numeric(8,3) {1.234,1234.560}');
    // An earlier event of another partition must not bring the former scale back.
    await follow('rescaled', typed(0, numeric(6, 2), '0.01'));
    assert.equal(await describeColumn('rescaled'), 'numeric(8,3) {0.010,1.234,1234.560}');
  });

  void test('continues after the source has renamed a required column, or made one optional', async () => {
    await sql('create table people (id int primary key, name text not null, age int not null)');
    assert.deepEqual(await apply('people', [['c', { id: 1, full_name: 'Ann', age: null }]], EVOLVING), []);
    assert.deepEqual(await sql('select full_name, age from people'), [['Ann', null]]);
  });

  void test('renames a column with its values, also for an earlier event that arrives later', async () => {
    const rows = await follow(
      'renamed',
      at(1, 'c', { id: 1, a: 1, z: 0 }),
      at(3, 'c', { id: 3, b: 3, z: 0 }),
      at(2, 'c', { id: 2, a: 2, z: 0 }),
    );
    assert.deepEqual(
      rows,
      [1, 2, 3].map((id) => ({ id, b: id, z: 0 })),
    );
  });

  void test("drops a column when the source copies the table, and keeps the replica's own", async () => {
    await sql('create table dropped (id int primary key, secret int, own int default 7)');
    const [first] = await follow('dropped', at(1, 'c', { id: 1, secret: 1 }), at(3, 'c', { id: 2, b: 2 }));
    assert.deepEqual(first, { id: 1, secret: 1, b: null, own: 7 });
    assert.deepEqual(await follow('dropped', at(4, 'r', { id: 2, b: 2 }), at(2, 'u', { id: 1, secret: 5 })), [
      { id: 1, b: null, own: 7 },
      { id: 2, b: 2, own: 7 },
    ]);
  });

  void test('drops nothing from a table that has several sources', async () => {
    const [op, row, headers, source] = at(2, 'r', { id: 2 });
    const [first] = await follow('merged', at(1, 'r', { id: 1, a: 1 }), [
      op,
      row,
      headers!,
      { ...source, table: 'other' },
    ]);
    assert.deepEqual(first, { id: 1, a: 1 });
  });

  void test('changes a type although a later null has arrived first', async () => {
    const rows = await follow(
      'retyped',
      at(1, 'c', { id: 1, a: 1 }),
      at(5, 'r', { id: 2, a: null }),
      at(4, 'r', { id: 1, a: 'x' }),
    );
    assert.deepEqual(rows, [
      { id: 1, a: 'x' },
      { id: 2, a: null },
    ]);
  });

  void test('keeps its rows while the key changes, and ignores the late changes of a former key', async () => {
    const former = (id: number, kind: string): Event => at(6, 'd', { id }, { [FORMER_KEY_HEADER]: kind });
    const copying = await follow(
      'keyed',
      at(1, 'c', { id: 1, n: 0 }),
      at(2, 'c', { id: 2, n: 0 }),
      at(5, 'r', { id: '1', n: 2 }),
    );
    assert.equal(copying.length, 2);
    const rows = await follow(
      'keyed',
      at(3, 'u', { id: 1, n: 1 }),
      former(1, 'replaced'),
      former(2, 'unmatched'),
    );
    assert.deepEqual(rows, [{ id: '1', n: 2 }]);
    await assert.rejects(sql("insert into keyed values ('1')"), /keyed_pkey/);
  });

  void test('moves a row to a new parent, which takes the unique value of its former parent', async () => {
    await sql(`create table teams (id int primary key, n int unique); insert into teams values (1, 7);
      create table players (id int primary key, team int references teams); insert into players values (1, 1)`);
    await apply('players', [['u', { id: 1, team: 2 }]]);
    await apply('teams', [at(1, 'c', { id: 2, n: 7 }), at(2, 'd', { id: 1 })]);
    await settle('teams', [[2, 7]]);
    await settle('players', [[1, 2]]);
  });

  void test('keeps a unique constraint until the source has dropped it', async () => {
    await sql(
      "create table mails (id int primary key, email text unique); insert into mails values (1, 'a')",
    );
    for (const unique of ['invalid', '[]', '[["email"]]']) {
      await follow('mails', at(2, 'c', { id: 2, email: 'a' }, { [UNIQUE_HEADER]: unique }));
      await settle('mails', [[1, 'a']], /table mails are set aside.*DROP CONSTRAINT mails_email_key/);
    }
    await follow('mails', at(1, 'd', { id: 1 }));
    await settle('mails', [[2, 'a']]);
    const isUnique = "select indisunique from pg_index where indexrelid = 'mails_email_key'::regclass";
    assert.deepEqual(await sql(isUnique), [[true]]);
    await follow('mails', at(3, 'c', { id: 3, email: 'a' }, { [UNIQUE_HEADER]: '[]' }));
    await settle('mails', [
      [2, 'a'],
      [3, 'a'],
    ]);
    assert.deepEqual(await sql(isUnique), [[false]]);
  });

  void test("swaps two unique values, and keeps the replica's own columns", async () => {
    await sql(
      'create table seats (id int primary key, n int unique, own int); insert into seats values (1, 1, 7), (2, 2, 8)',
    );
    await follow('seats', at(1, 'r', { id: 1, n: 2 }), at(1, 'r', { id: 2, n: 1 }));
    await settle('seats', [
      [1, 2, 7],
      [2, 1, 8],
    ]);
  });

  void test('applies later changes and migrations to a waiting row', async () => {
    await sql('create table held (id int primary key, body text, n int unique)');
    await follow(
      'held',
      ...[1, 2, 3, 4].map((id) => at(id, 'c', { id, body: 'long', n: 1 })),
      at(5, 'u', { id: 2, renamed: 'new', n: 2 }),
      at(6, 'd', { id: 3 }),
      at(7, 'u', { id: 4, renamed: '__debezium_unavailable_value', n: 4 }),
    );
    await settle('held', [
      [1, 'long', 1],
      [2, 'new', 2],
      [4, 'long', 4],
    ]);
  });

  void test('keeps the constraints that still fit after a new key and a new type', async (t) => {
    await grant(t);
    await sql(`create table shops (id int primary key, code text, n int check (n is not null));
      create table sales (shop int references shops)`);
    await follow(
      'shops',
      at(1, 'c', { id: 1, code: 'a', n: 1 }),
      at(2, 'r', { code: 'a', id: 1, n: 'x' }, { [UNIQUE_HEADER]: '[["id"]]' }),
    );
    assert.deepEqual(await listConstraints('shops'), [
      'CHECK ((n IS NOT NULL))',
      'PRIMARY KEY (code)',
      'UNIQUE (id)',
    ]);
    assert.deepEqual(await listConstraints('sales'), ['FOREIGN KEY (shop) REFERENCES shops(id)']);
  });

  void test('keeps the case of names by default', async () => {
    await apply('User', [at(1, 'c', { userId: 1 })], EVOLVING);
    assert.deepEqual(await sql('select "userId"::int from "User"'), [[1]]);
  });

  void test('creates a dropped table again only after its offsets were reset', async () => {
    await sql('create table gone (id int primary key, n int unique)');
    const inserts = [1, 2].map((id) => at(id, 'c', { id, n: 1 }));
    await follow('gone', ...inserts);
    await sql('drop table gone');
    for (const op of ['c', 'd'] as const)
      await assert.rejects(follow('gone', at(3, op, { id: 3, n: 3 })), /dropped or renamed.*connect reset/);
    const { sink } = await startReplica('gone');
    await eventually(async () => assert.match(sink.listSetAside!()[0]?.reason ?? '', /no longer exists/));
    await sink.close?.();
    await sink.resetOffsets([{ topic: 'gone', partition: 0 }]);
    await apply('gone', [at(0, 'd', { id: 0 })], EVOLVING);
    assert.equal((await follow('gone', ...inserts)).length, 2);
  });

  void test('names the view that prevents a migration, and migrates once it is dropped', async () => {
    await follow('viewed', typed(1, 'text', '1'));
    await sql('create view report as table viewed');
    for (const event of [typed(2, 'int4', 2), at(2, 'r', { id: 2 })])
      await assert.rejects(follow('viewed', event), /Drop the dependent objects.*view report depends/);
    await sql('drop view report');
    await follow('viewed', typed(2, 'int4', 2));
    assert.equal(await describeColumn('viewed'), 'integer {1,2}');
  });

  void test('takes the key of its first event', async () => {
    for (const [table, columns, unique, expected] of [
      ['first', 'n int', '[]', ['PRIMARY KEY (id)']],
      ['deferred', 'id int primary key deferrable', '[]', ['PRIMARY KEY (id)']],
      ['moved', 'id int, n int primary key', '[]', ['PRIMARY KEY (id)']],
      ['surrogate', 'id int unique, own serial primary key', '[]', ['PRIMARY KEY (own)', 'UNIQUE (id)']],
      ['second', 'id int, n int primary key', '[["n"]]', ['PRIMARY KEY (n)', 'UNIQUE (id)']],
    ] as const) {
      await sql(`create table ${table} (${columns})`);
      await follow(table, at(1, 'r', { id: 1, n: 1 }, { [UNIQUE_HEADER]: unique }));
      assert.deepEqual(await listConstraints(table), expected);
    }
  });

  void test('adds an enum label, and drops a check that the source no longer has', async () => {
    await sql(
      "create type mood as enum ('a'); create table moods (id int primary key check (id > 0), m mood[])",
    );
    const row = { id: 0, m: ["it's \\"] };
    await assert.rejects(follow('moods', at(1, 'c', row)), { name: 'RetriableError' });
    assert.deepEqual(await follow('moods', at(1, 'c', row)), [row]);
  });

  void test('applies a truncate only from a topic with one partition', async () => {
    await sql('create table emptied (id int primary key); insert into emptied values (1)');
    const truncate = async (partitionCount: number) => {
      const sink = await openReplica(
        'emptied',
        { 'replica.mode': 'false', 'primary.key.mode': 'record_key', 'truncate.enabled': 'true' },
        partitionCount,
      );
      try {
        const partition = { topic: 'emptied', partition: 0 };
        await write(await sink.openPartition(partition, new AbortController().signal), [['t', {}]]);
      } finally {
        await sink.close?.();
      }
    };
    await assert.rejects(truncate(2), /has several partitions/);
    assert.deepEqual(await sql('table emptied'), [[1]]);
    await truncate(1);
    assert.deepEqual(await sql('table emptied'), []);
  });
});
