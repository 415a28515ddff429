// The events of the stream, and where it resumes.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { sendToOutbox } from '@moldau/client';
import { brief, type CaseTable, toEvent, WITH_SCHEMAS, WITHOUT_REPAIRS } from './fixture.ts';

const LARGE = "(select string_agg(md5(i::text), '') from generate_series(1, 300) i)";

export const CASES: CaseTable = {
  async 'inserts, updates, key changes, deletes and truncates reach the topic in order'(f) {
    await f.sql(
      "create table t (a int, b text, v text, primary key (b, a)); insert into t values (0, 'x', 'old')",
    );
    await f.start();
    await f.sql("insert into t values (1, 'x', 'new'); update t set v = 'changed' where a = 1");
    await f.sql('begin; delete from t; rollback');
    await f.sql('update t set a = 2 where a = 1; delete from t where a = 0; truncate t');
    const events = await f.events('t', 10);
    assert.deepEqual(events.map(brief), [
      'rx/0',
      'cx/1',
      'ux/1',
      'dx/1',
      '-x/1',
      'cx/2',
      'dx/0',
      '-x/0',
      'dx/2',
      '-x/2',
    ]);
    assert.deepEqual(events[5]!.value.after, { a: 2, b: 'x', v: 'changed' });
    assert.equal(events[5]!.record.headers.text('__debezium.oldkey'), '{"b":"x","a":1}');
  },

  async 'a change keeps the columns and the key that its table had at the time'(f) {
    await f.sql("create type mood as enum ('ok'); create table t (id int primary key, a text, m mood)");
    await f.start();
    await f.stop();
    for (const statement of [
      "insert into t values (1, null, 'ok')",
      "update t set a = 'a'; alter table t alter a set not null, alter a set default 'default'",
      'alter table t drop m; drop type mood; alter table t add n int; insert into t values (2, default, 5)',
      'alter table t rename id to number; alter table t alter n type text; delete from t where number = 1',
    ])
      await f.sql(statement);
    await f.start();
    const events = await f.events('t', 10);
    assert.deepEqual(
      events.map(({ key, value }) => [key, value?.after]),
      [
        [{ id: 1 }, { id: 1, a: null, m: 'ok' }],
        [{ id: 1 }, { id: 1, a: 'a', m: 'ok' }],
        [{ id: 2 }, { id: 2, a: 'default', n: 5 }],
        [{ number: 1 }, null],
        [{ number: 1 }, undefined],
        // The key has another name now, so the former keys are deleted.
        [{ id: 2 }, null],
        [{ id: 2 }, undefined],
        [{ number: 2 }, { number: 2, a: 'default', n: '5' }],
        [{ id: 1 }, null],
        [{ id: 1 }, undefined],
      ],
    );
  },

  async 'a replica identity that is another index becomes the key'(f) {
    await f.sql(
      'create table t (id int primary key, u int not null unique); alter table t replica identity using index t_u_key',
    );
    await f.start();
    await f.sql('insert into t values (1, 7); update t set id = 2; delete from t');
    assert.deepEqual((await f.events('t', 4)).map(brief), ['c7', 'u7', 'd7', '-7']);
  },

  async 'a transaction is atomic up to the limit, and a larger one resumes in the middle of a COPY'(f) {
    const [atomic, total] = f.options.short ? [5000, 40_000] : [20_000, 330_000];
    // The rest of the COPY must not fit into the buffers of the connection.
    await f.sql("create table t (id int primary key, padding text default repeat('x', 500))");
    await f.start({ 'column.exclude.list': 'public.t.padding' });
    const records = f.follow(`${f.name}.public.t`);
    await f.sql(`copy t (id) from program 'seq ${atomic}'`);
    await f.until(() => records.length >= atomic);
    // A marker would take an offset.
    assert.equal(records.at(-1)!.offset - records[0]!.offset, atomic - 1);
    await f.sql(`copy t (id) from program 'seq ${atomic + 1} ${total}'`);
    await f.until(() => f.status.records > atomic);
    await f.sql(
      'select pg_terminate_backend(active_pid) from pg_replication_slots where database = current_database()',
    );
    assert.ok(f.status.records < total, 'the stream was interrupted too late');
    await f.sql(`insert into t values (${total + 1})`);
    await f.until(() => records.length > 0 && toEvent(records.at(-1)!).key.id === total + 1);
    assert.equal(
      records.findIndex((record, index) => Buffer.from(record.key!).toString() !== `{"id":${index + 1}}`),
      -1,
    );
  },

  async 'a restart between a COMMIT and a BEGIN at the same LSN neither loses nor repeats a change'(f) {
    await f.useOwnServer(18, ['autovacuum = off']);
    await f.sql('create table t (id int primary key); insert into t values (0)');
    await f.start({ 'snapshot.mode': 'no_data' });
    const client = await f.connect();
    for (let id = 1; id <= 6; id++) {
      await client.query(`insert into t values (${id})`);
      await f.until(() => f.status.records === 1);
      await f.start({ 'snapshot.mode': 'no_data' });
    }
    await client.query('insert into t values (7)');
    const events = await f.events('t', 7);
    assert.deepEqual(events.map(brief), ['c1', 'c2', 'c3', 'c4', 'c5', 'c6', 'c7']);
    const sequences = events.map(({ value }) => JSON.parse(value.source.sequence) as string[]);
    assert.ok(
      sequences.some(([commit, change]) => commit === change),
      'no change had the LSN of the previous commit',
    );
  },

  async 'an unchanged TOAST value survives updates and key changes in the sink'(f) {
    const schema = `create extension vector;
      create table t (id int primary key, n int, doc text not null, data bytea, j jsonb, list int[], v vector(1536));
      alter table t alter doc set storage external, alter data set storage external, alter j set storage external, alter list set storage external`;
    await f.useOwnServer();
    await f.sql(schema);
    await f.start({ ...WITH_SCHEMAS, 'whole.table.topics': false });
    const replica = await f.replicate(schema, ['t']);
    await f.sql(`insert into t select i, 0, ${LARGE}, ${LARGE}::bytea, to_jsonb(${LARGE}), array_fill(i, array[2000]), array_fill(0.5, array[1536])
      from generate_series(1, 4) i; insert into t (id, doc) values (9, '__debezium_unavailable_value')`);
    await f.sql('update t set n = 1; update t set id = 5 where id = 1');
    await replica.waitUntilEqual();
    const update = (await f.events('t', 10)).find(
      ({ value }) => value.payload.op === 'u' && value.payload.after.id === 2,
    )!;
    assert.equal(update.value.payload.after.doc, '__debezium_unavailable_value');
    assert.equal(update.value.payload.after.v.length, 1536);
    // These rows have moved on or are gone when the source reads their changes.
    await f.stop();
    await f.sql(
      'update t set id = 6 where id = 2; update t set id = 7 where id = 6; update t set n = 2 where id = 3',
    );
    await f.sql('delete from t where id = 3');
    await f.start(WITH_SCHEMAS);
    await replica.waitUntilEqual();
  },

  async 'a replica advances with a hot row, and never has a TOAST value that is newer than the row'(f) {
    const schema = `create table t (id int primary key, n int, edition int, doc text);
      alter table t alter doc set storage external`;
    await f.sql(`${schema}; insert into t values (1, 0, 0, '0 ' || ${LARGE})`);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(schema, ['t']);
    await replica.waitUntilEqual();
    const writer = await f.connect();
    await using reader = await f.postgres.connect(`${f.name}_copy`);
    const seen = new Set<number>();
    for (let edition = 1; seen.size < 20; edition++) {
      assert(edition < 20_000, `the replica has had only ${seen.size} states`);
      // A savepoint gives the row another transaction id than the stream has.
      await writer.query('begin; savepoint s; update t set n = n + 1; commit');
      await writer.query(`update t set edition = ${edition}, doc = '${edition} ' || ${LARGE}`);
      const { rows } = await reader.query("select edition, split_part(doc, ' ', 1)::int as doc from t");
      assert.equal(rows[0].doc, rows[0].edition);
      seen.add(rows[0].edition);
    }
    await replica.waitUntilEqual();
  },

  async 'a replica gets the rows that a migration has rewritten together with its streamed changes'(f) {
    const schema =
      'create table t (id int primary key, price int); create table unit (id int primary key, n int)';
    await f.sql(`${schema}; insert into t values (1, 1); insert into unit values (1, 1)`);
    await f.start(WITH_SCHEMAS);
    const replica = await f.replicate(schema, ['t', 'unit']);
    await replica.waitUntilEqual();
    await f.sql('alter table t alter price type int using price * 100; update unit set n = 100');
    const [row] = await f.until(async () => {
      const rows = await f.postgres.sql('select price from t, unit where n = 100', `${f.name}_copy`);
      return rows.length > 0 && rows;
    });
    assert.equal(row!['price'], 100);
  },

  async 'a value that its schema cannot hold fails the task with a remedy that works'(f) {
    await f.sql('create table t (id int primary key, a int[], n numeric(5, 2))');
    await f.start({ ...WITHOUT_REPAIRS, 'decimal.handling.mode': 'precise' });
    await f.sql("insert into t values (1, '{{1,2},{3,4}}', 'NaN')");
    await f.waitForFailure(/public\.t\.a of the row with id="1".*several dimensions.*"text\.columns"/);
    await f.launch({ ...WITHOUT_REPAIRS, 'decimal.handling.mode': 'precise', 'text.columns': 'public.t.a' });
    await f.waitForFailure(/public\.t\.n .*"decimal\.handling\.mode" to string/);
    await f.start({ 'text.columns': 'public.t.a' });
    assert.deepEqual((await f.events('t', 1))[0]!.value.after, { id: 1, a: '{{1,2},{3,4}}', n: 'NAN' });
    await f.start({ 'event.converting.failure.handling.mode': 'warn' });
    await f.sql("insert into t values (2, '[0:1]={1,2}', 1)");
    assert.deepEqual((await f.events('t', 2))[1]!.value.after, { id: 2, a: null, n: '1.00' });
    await f.waitForLog('postgres.value_discarded');
  },

  async 'a record that the topic rejects fails the task, and is delivered once the topic accepts it'(f) {
    const topic = `${f.name}.public.t`;
    await f.kafka.admin.topics.create({ topic, partitions: 1, configs: { 'max.message.bytes': 2000 } });
    await f.sql('create table t (id int primary key, v text)');
    await f.start(WITHOUT_REPAIRS);
    await f.sql(`insert into t values (1, 'a'), (2, ${LARGE})`);
    await f.waitForFailure(/max\.message\.bytes/);
    await f.kafka.admin.configs.alter({ type: 'topic', name: topic, set: { 'max.message.bytes': '100000' } });
    await f.start();
    assert.deepEqual((await f.events('t', 2)).map(brief), ['c1', 'c2']);
  },

  async 'tables that cannot continue are set aside, and a restart repairs them'(f) {
    const topic = `${f.name}.public.large`;
    const config = { 'outbox.topics': `${f.name}-events` };
    await f.kafka.admin.topics.create({ topic, partitions: 1, configs: { 'max.message.bytes': 4000 } });
    await f.sql(`create table large (id int primary key, v text); create table other (id int primary key);
      create table nested (id int primary key, a int[]); insert into large values (1); insert into nested values (1)`);
    await f.start(config);
    await f.sql(`insert into other values (1); insert into large values (2, ${LARGE});
      insert into nested values (2, '{{1},{2}}'); delete from large where id = 1; insert into other values (2)`);
    await sendToOutbox(await f.connect(), `${f.name}-events`, { value: 'a' });
    const outbox = f.follow(`${f.name}-events`);
    await f.until(() => outbox.length === 1);
    assert.deepEqual((await f.events('other', 2)).map(brief), ['c1', 'c2']);
    await f.waitUntilSetAside(/public\.nested is set aside.*"text\.columns".*restart/);
    await f.waitUntilSetAside(/public\.large is set aside.*max\.message\.bytes/);
    await f.stop();
    await f.kafka.admin.configs.alter({ type: 'topic', name: topic, set: { 'max.message.bytes': '100000' } });
    await f.start({ ...config, 'text.columns': 'public.nested.a' });
    assert.deepEqual((await f.events('large', 4)).map(brief), ['r1', 'd1', '-1', 'r2']);
    assert.deepEqual((await f.events('nested', 3)).map(brief), ['r1', 'r1', 'r2']);
    assert.equal(f.status.reason, undefined);
  },

  async 'a second process waits for the slot, and takes over when the first stops'(f) {
    const { startConnectors } = await import('@moldau/connect');
    await f.sql('create table t (id int primary key)');
    await f.start();
    await using standby = await startConnectors({
      plugins: cdcConnectors,
      kafka: f.kafka,
      connectors: { [f.name]: f.config() },
    });
    await f.until(() => /in use/.test(standby.status.connectors[0]!.reason ?? ''));
    await f.sql('insert into t values (1)');
    await f.until(() => f.status.records === 1);
    await f.stop();
    await f.sql('insert into t values (2)');
    assert.deepEqual((await f.events('t', 2)).map(brief), ['c1', 'c2']);
  },
};
