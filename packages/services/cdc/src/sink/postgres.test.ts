// Tier: ci, because it needs PostgreSQL.
// Tests the PostgreSQL sinks against a real server.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import {
  deliverAcrossRewinds,
  DELIVERED_ACROSS_REWINDS,
  openSink,
  sinkRecord,
  startDisconnectingProxy,
  type TestSink,
  writeAndFlush,
} from '@moldau/connect/test-support';
import {
  ConnectorFailure,
  type PartitionWriter,
  RetriableError,
  RewindError,
  type SinkRecord,
} from '@moldau/connect/toolkit';
import { parseJson } from '@moldau/schemas/data/json';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { declaredSchema } from '@moldau/schemas/json-schema/declared-schema';
import { Client } from 'pg';

const testDb = await testDatabase('sink');
after(() => testDb.drop());
const PARTITION = { topic: 'clicks', partition: 0 };
const CREATES = { 'auto.create': true, 'auto.evolve': true };
const UPSERT = { 'insert.mode': 'upsert', 'pk.mode': 'record_value', 'pk.fields': 'id' };

async function sink(table: string, config: Readonly<Record<string, unknown>> = CREATES): Promise<TestSink> {
  const url = new URL(testDb.url);
  const user = url.username;
  url.username = '';
  return openSink({
    'connector.class': 'postgres',
    'connection.url': `jdbc:${url.href}`,
    'connection.user': user,
    'table.name.format': table,
    'offsets.table': `${table}_offsets`,
    ...config,
  });
}

const open = (sinkWriter: TestSink): Promise<PartitionWriter> =>
  sinkWriter.openPartition(PARTITION, new AbortController().signal);

async function rows(text: string): Promise<unknown[]> {
  const client = new Client({ connectionString: testDb.url });
  await client.connect();
  try {
    return (await client.query({ text, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

/** Returns the rejections, each as `offset: message`. */
async function writeRecords(
  table: string,
  config: Readonly<Record<string, unknown>>,
  records: readonly SinkRecord[],
): Promise<readonly string[]> {
  const sinkWriter = await sink(table, config);
  try {
    return await writeAndFlush(await open(sinkWriter), records);
  } finally {
    await sinkWriter.close?.();
  }
}

const write = (
  table: string,
  config: Readonly<Record<string, unknown>>,
  values: readonly unknown[],
): Promise<readonly string[]> =>
  writeRecords(
    table,
    config,
    values.map((value, index) => sinkRecord(index, null, value)),
  );

describe('the PostgreSQL sink', { skip: testDb.missing }, () => {
  void test("takes column types from the topic's JSON Schema, and keeps undeclared properties", async () => {
    const properties = {
      sum: { type: 'number', multipleOf: 0.01 },
      at: { type: 'string', format: 'date-time' },
    };
    const declared = declaredSchema({ text: JSON.stringify({ properties }), references: [] });
    const at = '2026-03-01T12:30:00+09:00';
    const records = [{ sum: 5, at, other: 'a' }, { sum: 'old' }].map((value, offset) => ({
      ...sinkRecord(offset, null, value),
      declaredSchema: declared,
    }));
    assert.match((await writeRecords('declared', CREATES, records)).join(), /^1: Field "sum"/);
    assert.deepEqual(await rows('SELECT sum, at, other FROM declared'), [['5.00', new Date(at), 'a']]);
  });

  void test('creates the table and adds columns with the types of the fields', async () => {
    const sinkWriter = await sink('made');
    const writer = await open(sinkWriter);
    assert.deepEqual(await writeAndFlush(writer, [sinkRecord(0, null, { page: '/', n: 1, gone: null })]), []);
    const secondBatch = [
      sinkRecord(1, null, { page: '/a', n: 0.1, who: { name: 'Ann' }, bytes: new Uint8Array([1, 255]) }),
    ];
    assert.deepEqual(await writeAndFlush(writer, secondBatch), []);
    assert.deepEqual(await rows('select page, n, who, bytes from made order by page'), [
      ['/', '1', null, null],
      ['/a', '0.1', { name: 'Ann' }, Buffer.from([1, 255])],
    ]);
    await sinkWriter.close?.();
  });

  void test('a probe finds the rejected rows, and stores neither a row nor an offset', async () => {
    await rows('create table probed (n int check (n > 0))');
    const sinkWriter = await sink('probed', {});
    const writer = await open(sinkWriter);
    const rejected: number[] = [];
    for (const [offset, n] of [-1, 'x', 1].entries())
      await writer.probe!([sinkRecord(offset, null, { n })], offset + 1, () => void rejected.push(offset));
    const { position } = await open(sinkWriter);
    await sinkWriter.close?.();
    assert.deepEqual([rejected, await rows('select n from probed'), position], [[0, 1], [], 0]);
  });

  void test('writes fewer rows in each statement after a statement timeout', async () => {
    await rows(`create table slow (n int);
      create function time_out() returns trigger language plpgsql as $$ begin
        if (select count(*) from added) > 3 then raise query_canceled; end if; return null; end $$;
      create trigger time_out after insert on slow referencing new table as added execute function time_out()`);
    const sinkWriter = await sink('slow');
    const writer = await open(sinkWriter);
    const records = [0, 1, 2, 3, 4].map((n) => sinkRecord(n, null, { n }));
    await assert.rejects(writeAndFlush(writer, records), RetriableError);
    const progress: number[] = [];
    assert.equal(await writer.flush(false, (written) => progress.push(written)), 5);
    assert.deepEqual(progress, [3]);
    assert.deepEqual((await rows('select n from slow')).flat(), [0, 1, 2, 3, 4]);
    await sinkWriter.close?.();
  });

  void test('rejects a JSON key that was read as text, instead of storing it as the id', async () => {
    const config = { ...CREATES, ...UPSERT, 'pk.mode': 'record_key' };
    const records = ['{"id":1}', '{id}'].map((key, offset) => sinkRecord(offset, key, { n: 1 }));
    assert.match((await writeRecords('text_key', config, records)).join(), /^0: .*"key.converter" to json/);
    assert.deepEqual(await rows('select id from text_key'), [['{id}']]);
  });

  void test('stores each record once if two workers write the same partition', async () => {
    const sinkWriter = await sink('once');
    const [first, second] = [await open(sinkWriter), await open(sinkWriter)];
    const records = [0, 1, 2].map((n) => sinkRecord(n, null, { n }));
    await writeAndFlush(first, records);
    // The database already has these records, as after a commit whose response was lost.
    await writeAndFlush(second, records);
    await writeAndFlush(second, [sinkRecord(3, null, { n: 3 })]);
    await assert.rejects(
      writeAndFlush(
        first,
        [3, 4].map((n) => sinkRecord(n, null, { n })),
      ),
      RewindError,
    );
    assert.equal((await open(sinkWriter)).position, 4);
    assert.deepEqual(await rows('select n::int from once order by n'), [[0], [1], [2], [3]]);
    await sinkWriter.close?.();
  });

  void test('rejects only the records that PostgreSQL rejects', async () => {
    await rows('create table strict (n int check (n <> 3), at timestamptz)');
    const sinkWriter = await sink('strict', {});
    const records = [1, 'x', 3, 4, 5].map((n, index) =>
      sinkRecord(index, null, { n, at: '2026-12-20T12:00:00Z' }),
    );
    const rejected = await writeAndFlush(await open(sinkWriter), [...records, sinkRecord(5, null, 'text')]);
    assert.deepEqual(
      rejected.map((item) => item.slice(0, 24)),
      ['5: The value must be a s', '1: Cannot store field "n', '2: Cannot write the tabl'],
    );
    assert.deepEqual(await rows('select n from strict order by n'), [[1], [4], [5]]);
    await sinkWriter.close?.();
  });

  void test('rolls the batch back if a rejected record may not be skipped', async () => {
    await rows('create table careful (n int)');
    const sinkWriter = await sink('careful', {});
    const records = [1, 'x', 3].map((n, index) => sinkRecord(index, null, { n }));
    const writer = await open(sinkWriter);
    const rejected: number[] = [];
    await writer.put(
      records,
      3,
      ({ offset }) => void rejected.push(offset),
      () => Promise.reject(new ConnectorFailure('the record may not be skipped')),
    );
    await assert.rejects(writer.flush(true), /may not be skipped/);
    assert.deepEqual([rejected, await rows('select n from careful')], [[1], []]);
    assert.equal((await open(sinkWriter)).position, 0);
    await sinkWriter.close?.();
  });

  void test('applies upserts and tombstone deletes in record order', async () => {
    const config = {
      ...CREATES,
      'insert.mode': 'upsert',
      'pk.mode': 'record_key',
      'pk.fields': 'id',
      'delete.enabled': true,
    };
    const sinkWriter = await sink('stock', config);
    const writer = await open(sinkWriter);
    const values: readonly (readonly [string, unknown])[] = [
      ['cup', { left: 3 }],
      ['pot', { left: 1, note: 'last' }],
      ['cup', { left: 2 }],
      ['cup', null],
      ['pot', { left: 0 }],
      ['cup', { left: 9 }],
      ['jar', null],
    ];
    assert.deepEqual(
      await writeAndFlush(
        writer,
        values.map(([key, value], index) => sinkRecord(index, key, value)),
      ),
      [],
    );
    // A column keeps its value if the record lacks the field.
    assert.deepEqual(await rows('select id, "left"::int, note from stock order by id'), [
      ['cup', 9, null],
      ['pot', 0, 'last'],
    ]);
    await sinkWriter.close?.();
  });

  void test('continues in the same table after the log was rewound, and after a reset', async () => {
    const config = { ...CREATES, 'pk.mode': 'kafka', 'insert.mode': 'upsert' };
    await deliverAcrossRewinds({
      'connector.class': 'postgres',
      'connection.url': testDb.url,
      'table.name.format': 'rewound',
      'offsets.table': 'rewound_offsets',
      ...config,
    });
    const stored = await rows('select n::int, __connect_offset::text from rewound order by n');
    assert.deepEqual(stored, DELIVERED_ACROSS_REWINDS);
    const sinkWriter = await sink('rewound', config);
    await sinkWriter.resetOffsets();
    const { position, history } = await open(sinkWriter);
    await sinkWriter.close?.();
    assert.equal(position, 0);
    assert.match(history!, / rewind=1\/2\/5\/0 .* branch=2\/0\/\/0$/);
  });

  void test('stores the history as of the rejections within its transaction', async (t) => {
    await rows('create table positive (n int check (n > 0))');
    const sinkWriter = await sink('positive');
    t.after(() => sinkWriter.close?.());
    const writer = await open(sinkWriter);
    let rejections = 0;
    writer.start!({ position: 0, baseVersion: 0n, history: (position) => `${position} ${rejections}` });
    for (const next of [1, 2]) {
      await writer.put(
        [sinkRecord(next - 1, null, { n: 0 })],
        next,
        () => rejections++,
        async () => {},
      );
      await writer.flush(true);
      assert.deepEqual(await rows('select history from positive_offsets'), [[`${next} ${next}`]]);
    }
  });

  void test('rejects the open writer of a former owner after a claim without records', async () => {
    const sinkWriter = await sink('claimed');
    const former = await open(sinkWriter);
    await writeAndFlush(former, [sinkRecord(0, null, { n: 1 })]);
    const ownership = { claim: () => '1/ epochs=1/0', verify: () => Promise.reject(new Error('outdated')) };
    await sinkWriter.openPartition(PARTITION, new AbortController().signal, ownership);
    await assert.rejects(writeAndFlush(former, [sinkRecord(1, null, { n: 2 })]), RewindError);
    await assert.rejects(writeAndFlush(former, [sinkRecord(1, null, { n: 2, added: 1 })]), RewindError);
    assert.deepEqual(await rows('table claimed'), [['1']]);
    await assert.rejects(sinkWriter.resetOffsets(undefined, ownership), /outdated/);
    await sinkWriter.close?.();
    assert.deepEqual(await rows('select n::int, next::int from claimed, claimed_offsets'), [[1, 1]]);
  });

  void test('resets the stored offsets of some or all partitions', async () => {
    const sinkWriter = await sink('forgotten');
    await sinkWriter.resetOffsets();
    const partitions = [0, 1].map((partition) => ({ topic: 'clicks', partition }));
    const positions = (): Promise<readonly number[]> =>
      Promise.all(
        partitions.map(
          async (item) => (await sinkWriter.openPartition(item, new AbortController().signal)).position,
        ),
      );
    for (const item of partitions)
      await writeAndFlush(await sinkWriter.openPartition(item, new AbortController().signal), [
        sinkRecord(4, null, { n: 1 }),
      ]);
    assert.deepEqual(await positions(), [5, 5]);
    await sinkWriter.resetOffsets(partitions.slice(1));
    assert.deepEqual(await positions(), [5, 0]);
    await sinkWriter.resetOffsets();
    assert.deepEqual(await positions(), [0, 0]);
    await sinkWriter.close?.();
  });

  void test('fails with the config to change if the credentials, database or table are wrong', async () => {
    const fails = (config: Readonly<Record<string, unknown>>, message: RegExp): Promise<void> =>
      assert.rejects(
        sink('x', config),
        (error) => error instanceof ConnectorFailure && message.test(error.message),
      );
    await fails(
      { 'connection.user': 'unknown', 'connection.password': 'hidden' },
      /"connection.password"\.$/,
    );
    await fails(
      { 'connection.url': `postgres://127.0.0.1:${testDb.port}/nowhere` },
      /"nowhere" does not exist.*"connection.url"/,
    );
    const down = await sink('x', { 'connection.url': 'postgres://127.0.0.1:1/x' });
    assert.match(down.logged[0]!, /127\.0\.0\.1:1\/x \("connection.url"\) is unreachable: .*ECONNREFUSED/);
    await assert.rejects(write('missing', {}, [{ n: 1 }]), /missing does not exist.*"auto.create"/);
  });

  void test('treats keys that differ only in milliseconds, bytes or nested fields as different rows', async () => {
    const keys = {
      times: (n: number) => new Date(1_760_000_000_000 + n * 100),
      bytes: (n: number) => new Uint8Array([0, 0, 1, 128 + n]),
      objects: (n: number) => ({ $oid: `65f0${n}` }),
    };
    for (const [table, key] of Object.entries(keys)) {
      const values = Array.from({ length: 100 }, (_, n) => ({ id: key(n), n }));
      assert.deepEqual(await write(table, { ...CREATES, ...UPSERT }, values), []);
      assert.deepEqual(await rows(`select count(*)::int from ${table}`), [[100]]);
    }
  });

  void test('applies changes in order if equal keys have different text forms', async () => {
    for (const mode of ['upsert', 'update']) {
      await rows(
        `create table equal_${mode} (id numeric primary key, n int, m int); insert into equal_${mode} values (1)`,
      );
      const values = ['{"id":1,"n":1}', '{"id":1.0,"n":2,"m":2}', '{"id":1.00,"n":3}', '{"id":1e0,"n":4}'];
      assert.deepEqual(
        await write(`equal_${mode}`, { ...UPSERT, 'insert.mode': mode }, values.map(parseJson)),
        [],
      );
      assert.deepEqual(await rows(`select n, m from equal_${mode}`), [[4, 2]]);
    }
  });

  void test('stores a value exactly in an existing column, or rejects the record', async () => {
    await rows("create domain price as numeric(6,2); create type mood as enum ('ok')");
    const micros = { type: 'int64', name: 'io.debezium.time.MicroTimestamp' } as const;
    const cases: readonly (readonly [
      type: string,
      value: unknown,
      stored: string | RegExp,
      schema?: DataSchema,
    ])[] = [
      ['timestamp', Date.UTC(1971, 5, 15, 12) * 1000, '1971-06-15 12:00:00', micros],
      ['bigint', 45_835_200_000_000, '45835200000000', micros],
      ['timestamp(3)', 1, /3 fraction digits/, micros],
      ['timestamp', 1, /6 fraction digits/, { type: 'int64', name: 'avro.timestamp-nanos' }],
      ['timestamp', 1_760_000_000, /unit of the number 1760000000 is unknown/],
      ['timestamp', '2026-12-20T12:00:00+09:00', '2026-12-20 03:00:00'],
      ['timestamp', '2026-12-20 12:00:00.5+09', '2026-12-20 03:00:00.5'],
      ['timestamp', 'now', /ISO 8601/],
      ['date', '2026-12-20T12:00:00Z', /drop the time/],
      ['date', '0000-01-01', '0001-01-01 BC'],
      ['time', '12:00:00+02:00', /drop the offset/],
      ['time(0)', '12:00:00.5', /would round/],
      ['interval', 90_000_001, '00:01:30.000001', { type: 'int64', name: 'io.debezium.time.MicroDuration' }],
      ['numeric', parseJson('98765432109.876543210987654321'), '98765432109.876543210987654321'],
      ['numeric', -Infinity, '-Infinity'],
      ['numeric(6,2)', 1.234, /scale 2 cannot hold 1.234/],
      ['numeric(6,2)', '1.230', '1.23'],
      ['numeric(6,-2)', 150, /scale -2/],
      ['numeric(6,2)[]', [1.234], /scale 2/],
      ['price', 1.234, /scale 2/],
      ['price', 12_345, /overflow/],
      ['money', 0.001, /scale 2/],
      ['int', 1.5, /Expected an integer/],
      ['int', parseJson('10.0'), '10'],
      ['real', 0.1, '0.1'],
      ['real', 16_777_217, /32-bit float/],
      ['float8', parseJson('9007199254740993'), /64-bit float/],
      ['float8', NaN, 'NaN'],
      ['float8', -0, '-0'],
      ['varchar(3)', 'abc ', /too long/],
      ['varchar(3)', '😀😀😀', '😀😀😀'],
      ['char(3)', 'abc', 'abc'],
      ['name', 'n'.repeat(64), /too long/],
      ['text', 'a\0b', /NUL/],
      ['text', '\ud800', /surrogate/],
      ['text', new Uint8Array([255]), /bytea/],
      ['text[]', ['x,y', 'z"\\', null, 'NULL'], '{"x,y","z\\"\\\\",NULL,"NULL"}'],
      ['int[]', [[1], [2, 3]], /malformed array|matching dimensions/],
      ['jsonb', '{"colour":"red"}', '{"colour": "red"}'],
      ['jsonb', 'red', /Invalid JSON/],
      ['jsonb', parseJson('{"n":1.123456789012345678}'), '{"n": 1.123456789012345678}'],
      ['mood', 'ok', 'ok'],
      ['inet', '192.0.2.1/24', '192.0.2.1/24'],
      ['int generated always as (1) stored', 2, /generated/],
    ];
    await rows(`create table exact (id int, ${cases.map(([type], index) => `c${index} ${type}`).join()})`);
    const records = cases.map(([, value, , schema], index) => ({
      ...sinkRecord(index, null, { id: index, [`c${index}`]: value }),
      valueSchema: schema && ({ type: 'struct', fields: [{ ...schema, field: `c${index}` }] } as const),
    }));
    const rejected = await writeRecords('exact', {}, records);
    const texts = cases.map((_, index) => `when ${index} then c${index}::text`).join(' ');
    const stored = new Map((await rows(`select id, case id ${texts} end from exact`)) as [number, string][]);
    for (const [index, [type, , expected]] of cases.entries()) {
      const error = rejected.find((item) => item.startsWith(`${index}: `));
      if (typeof expected === 'string')
        assert.deepEqual([type, stored.get(index), error], [type, expected, undefined]);
      else assert.match(`${type} ${stored.get(index) ?? error}`, expected);
    }
  });

  void test('rejects only the record whose field names cannot be columns, without altering the table', async () => {
    const wide = Object.fromEntries(Array.from({ length: 1700 }, (_, n) => [`c${n}`, 1]));
    const poison = [{ '': 1 }, { 'a\0b': 1 }, { xmin: 1 }, { ['n'.repeat(64)]: 1 }, wide, { junk: '\0' }];
    const hostile = parseJson('{"x\\" text); --":"\');--","__proto__":1,"constructor":2}');
    const rejected = await write('poison', CREATES, [...poison, {}, hostile]);
    assert.deepEqual(
      rejected.map((item) => Number.parseInt(item)).sort((a, b) => a - b),
      [0, 1, 2, 3, 4, 5],
    );
    assert.deepEqual(await rows('select * from poison'), [
      [null, null, null],
      ["');--", '1', '2'],
    ]);
  });

  void test('rejects only the record that exceeds a limit in DDL or in a row', async () => {
    const columns = (count: number, value: unknown): object =>
      Object.fromEntries(Array.from({ length: count }, (_, n) => [`c${n}`, value]));
    const keyed = { ...CREATES, 'pk.mode': 'record_value' };
    assert.match(
      (await write('wide_key', keyed, [columns(33, 1), { id: 1 }])).join('\n'),
      /^0: .*32 columns[^\n]*$/,
    );
    assert.deepEqual(await rows('select id::int from wide_key'), [[1]]);
    assert.match(
      (await write('wide_row', CREATES, [columns(1500, new Date(0)), { n: 1 }])).join('\n'),
      /^0: .*too big[^\n]*$/,
    );
    assert.deepEqual(await rows('select n::int from wide_row'), [[1]]);
  });

  void test('rejects a record with an unknown field if columns may not be added', async () => {
    await rows('create table narrow (n int)');
    assert.match(
      (await write('narrow', {}, [{ n: 1, m: 1 }, { n: 2 }])).join(),
      /^0: .*no column "m".*"auto.evolve"/,
    );
    assert.deepEqual(await rows('select n from narrow'), [[2]]);
  });

  void test('fails if a column is still missing after DDL', async () => {
    await rows(`create table undone (n int);
      create function undo() returns event_trigger language plpgsql as $$ begin
        if exists (select from pg_attribute where attrelid = 'undone'::regclass and attname = 'm') then
          alter table undone drop column m;
        end if; end $$;
      create event trigger undo on ddl_command_end execute function undo()`);
    await assert.rejects(write('undone', CREATES, [{ n: 1, m: 1 }]), /still missing/);
    assert.deepEqual(await rows('select n from undone'), []);
    await rows('drop event trigger undo');
  });

  void test('does not commit rows that were encoded for a column that has changed since', async () => {
    await rows('create table altered (n numeric)');
    const sinkWriter = await sink('altered', {});
    const writer = await open(sinkWriter);
    await rows(`create function narrow() returns trigger language plpgsql as $$ begin
        alter table altered alter n type numeric(5,1); return new; end $$;
      create trigger narrow after update on altered_offsets execute function narrow()`);
    await assert.rejects(writeAndFlush(writer, [sinkRecord(0, null, { n: 1.25 })]), RetriableError);
    assert.deepEqual(await rows('select n from altered'), []);
    await sinkWriter.close?.();
  });

  void test('applies currentSchema, credentials and a list of servers from the JDBC URL', async () => {
    await rows('create schema sales; create table sales.routed (id int)');
    const url = `jdbc:postgresql://127.0.0.1:1,${testDb.url.split('@')[1]}?currentSchema=sales&user=postgres&ssl=false`;
    await write('routed', { ...CREATES, 'connection.url': url, 'connection.user': 'unknown' }, [{ id: 1 }]);
    assert.deepEqual(await rows("select id, to_regclass('public.routed') from sales.routed"), [[1, null]]);
  });

  void test('folds names to lower case with quote.sql.identifiers=never', async () => {
    await rows('create table folded (userid int)');
    const rejected = await write('Folded', { ...CREATES, 'quote.sql.identifiers': 'never' }, [
      { userId: 1 },
      { a: 1, A: 2 },
    ]);
    assert.match(rejected.join(), /^1: Two fields map to the column "a"/);
    assert.deepEqual(await rows('select * from folded'), [[1]]);
  });

  void test("applies db.timezone and timestamp.fields.list under Confluent's class name", async () => {
    await rows('create table zoned (local timestamptz, day date)');
    const config = {
      ...CREATES,
      'connector.class': 'io.confluent.connect.jdbc.JdbcSinkConnector',
      'db.timezone': 'America/New_York',
      'timestamp.fields.list': 'micros',
    };
    const value = { local: '2026-07-01T12:00:00', day: '2026-07-01', at: new Date(0), micros: 7 };
    assert.match(
      (await write('zoned', config, [value, { local: '2026-03-08T02:30:00' }])).join(),
      /^1: .*does not exist/,
    );
    assert.deepEqual(
      await rows("select (local at time zone 'utc')::text, day::text, at::text, micros::text from zoned"),
      [['2026-07-01 16:00:00', '2026-07-01', '1969-12-31 19:00:00', '1969-12-31 19:00:00.000007']],
    );
  });

  void test("reads a topic's dot as the end of a schema only under a Java class name", async () => {
    const writeTopic = (topic: string, config: object) =>
      writeRecords(
        '${topic}',
        { ...CREATES, 'offsets.table': `${topic.replaceAll('.', '_')}_offsets`, ...config },
        [{ ...sinkRecord(0, null, { n: 1 }), topic }],
      );
    assert.deepEqual(await writeTopic('shop.eu.web.clicks', {}), []);
    assert.deepEqual(await rows('select count(*)::int from shop_eu_web_clicks'), [[1]]);
    await writeTopic('public.dotted', { 'connector.class': 'io.confluent.connect.jdbc.JdbcSinkConnector' });
    assert.deepEqual(await rows('select count(*)::int from dotted'), [[1]]);
  });

  void test('keeps the records of two topics apart with pk.mode=kafka after routing', async () => {
    const records = ['eu', 'us'].map((originalTopic) => ({
      ...sinkRecord(0, null, { n: 1 }),
      originalTopic,
    }));
    await writeRecords('merged', { ...CREATES, 'pk.mode': 'kafka', 'insert.mode': 'upsert' }, records);
    assert.deepEqual(await rows('select __connect_topic from merged order by 1'), [['eu'], ['us']]);
  });

  void test("applies change events under Debezium's class name", async () => {
    const sinkWriter = await openSink({
      'connector.class': 'io.debezium.connector.jdbc.JdbcSinkConnector',
      'connection.url': `jdbc:postgresql://${testDb.url.split('@')[1]}`,
      'connection.username': 'postgres',
      'insert.mode': 'upsert',
      'primary.key.mode': 'record_key',
      'delete.enabled': true,
      'truncate.enabled': true,
      'schema.evolution': 'basic',
      'field.exclude.list': 'secret',
    });
    const events = [
      ['c', 1],
      ['t', 0],
      ['r', 2],
      ['c', 3],
      ['u', 2],
      ['d', 3],
      [null, 3],
    ] as const;
    const records = events.map(([op, id], index) => ({
      ...sinkRecord(
        index,
        { id },
        op && { op, source: {}, after: 'dt'.includes(op) ? null : { id, lastOp: op, secret: 1 } },
      ),
      topic: 'shop.public.Orders',
    }));
    assert.deepEqual(await writeAndFlush(await open(sinkWriter), records), []);
    assert.deepEqual(await rows('select to_jsonb(t) from shop_public_orders t'), [[{ id: 2, lastop: 'u' }]]);
    await sinkWriter.close?.();
  });

  void test('keeps rows and offsets in agreement when the connection breaks at any step', async (t) => {
    const proxy = await startDisconnectingProxy(testDb.port);
    t.after(() => proxy.close());
    const url = `postgres://127.0.0.1:${proxy.port}${new URL(testDb.url).pathname}?sslmode=disable`;
    const records = [{ n: 1 }, { n: 2, m: 'x' }, { n: 1 }, { n: 'x' }].map((value, index) =>
      sinkRecord(index, null, value),
    );
    const steps = await proxy.atEveryStep(async (arm, name) => {
      const table = `cut_${name}`;
      const sinkWriter = await sink(table, {
        ...CREATES,
        'connection.url': url,
        'pk.mode': 'record_value',
        'pk.fields': 'n',
      });
      const writer = await open(sinkWriter);
      const rejected: number[] = [];
      await writer.put(
        records,
        4,
        ({ offset }) => void rejected.push(offset),
        () => Promise.resolve(),
      );
      const state = async (): Promise<unknown[]> =>
        rows(`select next::int, (select count(*)::int from ${table}) from ${table}_offsets`).catch(() => [
          [0, 0],
        ]);
      arm();
      await writer.flush(true).catch(async (error: unknown) => {
        assert.ok(error instanceof RetriableError, String(error));
        assert.ok(['0,0', '4,2'].includes(String(await state())));
        assert.equal(await writer.flush(true), 4);
      });
      assert.deepEqual([await state(), rejected], [[[4, 2]], [2, 3]]);
      await sinkWriter.close?.();
    });
    assert.ok(steps >= 10);
  });
});

void test(
  'a dry run reports what the task will lack, and changes nothing',
  { skip: testDb.missing },
  async (t) => {
    const user = `dry_run_${process.pid}`;
    await rows(`create role ${user} login`);
    t.after(() => rows(`drop owned by ${user}; drop role ${user}`));
    const url = Object.assign(new URL(testDb.url), { username: user, password: 'p@ss' });
    const rejected: string[] = [];
    const dryRun = async (config: object = {}) => {
      const sinkWriter = await openSink(
        {
          'connector.class': 'postgres',
          'connection.url': url.href,
          'table.name.format': 'dry.${topic}',
          'offsets.table': 'dry.offsets',
          ...config,
        },
        {
          topics: ['clicks', 'views'],
          records: [sinkRecord(0, null, { id: 1, page: 'a' })],
          reject: (_, reason) => void rejected.push((reason as Error).message),
        },
      );
      await sinkWriter.close?.();
    };
    await assert.rejects(dryRun({ 'connection.url': 'postgres://127.0.0.1:1/shop' }), /is unreachable/);
    await assert.rejects(dryRun({ 'connection.url': url.href.replace(user, 'nobody') }), /denied access/);
    await rows(`create schema dry; grant usage on schema dry to ${user}`);
    await assert.rejects(dryRun(), /dry.offsets does not exist, and the user may not create it/);
    await rows(`grant create on schema dry to ${user}`);
    await assert.rejects(dryRun(), /dry.clicks does not exist. Create it, or set "auto.create"/);
    await dryRun(CREATES);
    assert.deepEqual([rejected, await rows("select from pg_tables where schemaname = 'dry'")], [[], []]);
    await rows('create table dry.clicks (id bigint)');
    await assert.rejects(dryRun(), /lacks INSERT on the table dry.clicks/);
    assert.match(rejected[0]!, /has no column "page"/);
    await rows(`grant insert on dry.clicks to ${user}`);
    await assert.rejects(dryRun(), /dry.views does not exist/);
  },
);
