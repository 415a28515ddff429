// Snapshots beside concurrent writes. Each row has a version that every update increments, so the order of a
// row's events can be checked.
import assert from 'node:assert/strict';
import { TcpProxy } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { brief, type CaseTable, type Fixture, type RawRecord, toEvent } from './fixture.ts';

export const CASES: CaseTable = {
  async 'an interrupted snapshot continues, and is consistent with the stream'(f) {
    await createTable(f);
    const stopWriting = await startWriters(f);
    await f.launch();
    const records = f.follow(`${f.name}.public.t`);
    for (const fraction of [0.03, 0.4]) {
      await f.until(() => records.length > fraction * countRows(f));
      await f.stop();
      assert.ok(
        !f.logged.some(({ event }) => event === 'postgres.table_copied'),
        'the snapshot was interrupted too late',
      );
      await f.launch();
    }
    await f.waitForLog('postgres.table_copied');
    await stopWriting();
    assert.ok(
      Number(f.logged.find(({ event }) => event === 'postgres.table_copied')!.fields.rows) >
        countRows(f) * 0.9,
    );
    const reads = await assertReplays(f, records);
    assert.ok(reads < countRows(f) * 1.05, `${reads} read events for ${countRows(f)} rows`);
  },

  async 'a snapshot that the registry has failed delivers every row after the stream has started'(f) {
    await f.sql('create table t (id int primary key); insert into t values (1), (2)');
    const { hostname: host, port, pathname } = new URL(f.broker.schemaRegistryUrl);
    await using proxy = await TcpProxy.start({ host, port: Number(port) });
    proxy.block();
    await f.start({
      'value.converter': 'avro',
      'value.converter.schema.registry.url': `http://127.0.0.1:${proxy.port}${pathname}`,
    });
    await f.sql('insert into t values (3)');
    proxy.open();
    const records = f.follow(`${f.name}.public.t`);
    await f.until(() => new Set(records.map(({ key }) => Buffer.from(key!).toString())).size === 3);
    await f.stop();
  },

  async 'a table is copied again while its changes continue'(f) {
    await createTable(f);
    await f.sql('create table signals (id text primary key, type text, data text)');
    await f.start({ 'snapshot.mode': 'no_data', 'signal.data.collection': 'public.signals' });
    const stopWriting = await startWriters(f);
    const records = f.follow(`${f.name}.public.t`);
    await f.sql(`insert into signals values ('1', 'execute-snapshot', '{"data-collections": ["public.t"]}')`);
    await f.waitForLog('postgres.table_copied');
    await stopWriting();
    await assertReplays(f, records);
    const operations = records.map((record) => toEvent(record).value?.op as string | undefined);
    assert.ok(
      operations.slice(operations.indexOf('r'), operations.lastIndexOf('r')).includes('u'),
      'the stream has paused',
    );
  },

  async 'a new table is added with the rows of a transaction that was open at the time'(f) {
    await f.useOwnServer();
    await f.start();
    await f.sql('create table t (id int primary key); insert into t values (1)');
    const open = await f.connect();
    await open.query('begin; insert into t values (2)');
    await f.waitForLog('postgres.table_captured');
    await f.sql('insert into t values (3)');
    await f.until(() => f.status.records > 0);
    await open.query('commit');
    await f.waitForLog('postgres.table_copied');
    await f.sql('insert into t values (4)');
    const records = f.follow(`${f.name}.public.t`);
    await f.until(() => records.map(toEvent).some(({ key }) => key.id === 4));
    // Whether the stream has the insert of the open transaction depends on the server's version.
    assert.match(records.map(toEvent).map(brief).join(), /^c3,(?:c2,)?r1,r2,r3,c4$/);
  },

  async 'a chunk waits for a transaction that is streamed but not yet visible'(f) {
    const server = await f.useOwnServer(18, [
      'synchronous_commit = local',
      "synchronous_standby_names = 'absent'",
    ]);
    await createTable(f);
    await f.start({ 'snapshot.mode': 'no_data' });
    await f.start({ 'snapshot.mode': 'no_data', 'snapshot.request.id': '1' });
    const records = f.follow(`${f.name}.public.t`);
    await f.until(() => records.length > 0);
    const waiting = await f.connect();
    const committed = waiting.query(
      `set synchronous_commit = on; update t set version = 1 where id = ${countRows(f)}`,
    );
    await f.until(() => records.some((record) => Buffer.from(record.value!).includes('"op":"u"')));
    // The commit stays invisible for so long that a snapshot that did not wait for it would end.
    await stimulusDelay(8000);
    await server.set('synchronous_standby_names', '');
    await committed;
    await f.waitForLog('postgres.table_copied');
    await assertReplays(f, records);
  },

  async 'a table without a key is replaced as a whole'(f) {
    await f.sql(
      'create table t (n int); alter table t replica identity full; insert into t select i % 50 from generate_series(1, 2000) i',
    );
    await f.start();
    await f.stop();
    await f.sql('insert into t values (1), (1); delete from t where n = 2');
    const writer = await f.connect();
    const stopping = new AbortController();
    const writing = (async () => {
      for (let n = 0; !stopping.signal.aborted; n++)
        await writer.query(`insert into t values (${n % 50}); select pg_sleep(0.002)`);
    })();
    await f.start({ 'snapshot.request.id': '1' });
    await f.waitForLog('postgres.table_copied');
    stopping.abort();
    await writing;
    await f.sql('insert into t values (-1)');
    const records = f.follow(`${f.name}.public.t`);
    await f.until(() => records.length > 0 && toEvent(records.at(-1)!).value.after?.n === -1);
    let rows: number[] = [];
    for (const { op, before, after } of records.map((record) => toEvent(record).value))
      if (op === 't') rows = [];
      else if (op === 'd') rows.splice(rows.indexOf(before.n), 1);
      else rows.push(after.n);
    assert.deepEqual(
      rows.toSorted((a, b) => a - b),
      (await f.sql('select n from t order by n')).map(({ n }) => n),
    );
  },

  async 'a snapshot blocks neither writers nor DDL, and notices a rewritten table'(f) {
    await createTable(f);
    await f.launch();
    const records = f.follow(`${f.name}.public.t`);
    await f.until(() => records.length > 0);
    await f.sql(
      "set lock_timeout = '20s'; alter table t alter version type bigint; update t set version = 1 where id = 1",
    );
    assert.ok(
      !f.logged.some(({ event }) => event === 'postgres.table_copied'),
      'the DDL has waited for the snapshot',
    );
    await f.waitForLog('postgres.table_copied');
    await assertReplays(f, records);
  },

  async 'keys of any type are paged in the order of their index'(f) {
    await f.sql(`create extension citext; create type mood as enum ('z', 'a'); create domain feeling as mood;
      create table t (m feeling, name citext, n numeric, primary key (m, name, n));
      insert into t select m::mood, chr(65 + i % 26 + 32 * (i % 2)), i / 10.0 from unnest(array['a', 'z']) m, generate_series(1, 400) i;
      create table u (name citext primary key); insert into u select chr(65 + i % 26 + 32 * (i % 2)) || i from generate_series(1, 400) i`);
    await f.start();
    for (const [table, count] of [
      ['t', 800],
      ['u', 400],
    ] as const) {
      const events = await f.events(table, count);
      assert.deepEqual([events.length, new Set(events.map(brief)).size], [count, count]);
    }
  },

  async 'a key WITHOUT OVERLAPS is the same in the snapshot and in the stream'(f) {
    await f.useOwnServer();
    await f.sql(`create extension btree_gist;
      create table t (id int, period int4range, price int, primary key (id, period without overlaps));
      insert into t select i % 4, int4range(i, i + 1) from generate_series(1, 400) i`);
    await f.start();
    await f.sql("update t set price = 1 where period = '[1,2)'; delete from t where period = '[2,3)'");
    const events = (await f.events('t', 403)).map(brief);
    const reads = Array.from({ length: 400 }, (_, i) => `r${(i + 1) % 4}/[${i + 1},${i + 2})`);
    assert.deepEqual(events.slice(0, 400).sort(), reads.sort());
    assert.deepEqual(events.slice(400), ['u1/[1,2)', 'd2/[2,3)', '-2/[2,3)']);
  },

  async "a snapshot has only the publication's columns and rows"(f) {
    await f.useOwnServer();
    await f.sql(`create table t (id int primary key, secret text, twice int generated always as (id * 2) stored);
      insert into t values (1, 's'), (2, 's'); create publication p for table t (id) where (id > 1)`);
    await f.start({ 'publication.name': 'p' });
    await f.sql("insert into t values (0, 's'), (3, 's')");
    assert.deepEqual(
      (await f.events('t', 2)).map(({ value }) => value.after),
      [{ id: 2 }, { id: 3 }],
    );
  },
};

function countRows(f: Fixture): number {
  return f.options.short ? 12_000 : 60_000;
}

async function createTable(f: Fixture): Promise<void> {
  await f.sql(`create table t (id int primary key, version int not null default 0);
    insert into t select generate_series(1, ${countRows(f)})`);
}

/** Updates, deletes, inserts and moves random rows until the returned function is called. */
async function startWriters(f: Fixture): Promise<() => Promise<unknown>> {
  const stopping = new AbortController();
  const write = async (): Promise<void> => {
    const client = await f.connect();
    await client.query('set synchronous_commit = off');
    while (!stopping.signal.aborted) {
      const id = 1 + Math.floor(Math.random() * countRows(f));
      const statement =
        id % 10 === 0
          ? `delete from t where id = ${id}`
          : id % 10 === 1
            ? `update t set id = -id where id = ${id}`
            : `update t set version = version + 1 where id = ${id}`;
      await client.query(`${statement}; select pg_sleep(${f.options.short ? 0.015 : 0.003})`);
    }
  };
  const writers = Promise.all([write(), write()]);
  writers.catch(() => {});
  const stop = (): Promise<unknown> => (stopping.abort(), writers);
  f.cleanup.defer(() => void stop().catch(() => {}));
  return stop;
}

/** Checks that the events give the table, and that no row skips or repeats a change. Returns the reads. */
async function assertReplays(f: Fixture, records: readonly RawRecord[]): Promise<number> {
  await f.sql('insert into t values (0)');
  await f.until(() => Buffer.from(records.at(-1)?.key ?? []).toString() === '{"id":0}');
  const rows = new Map<number, number>();
  const deleted = new Set<number>();
  let reads = 0;
  for (const { key, value } of records.map(toEvent).filter((event) => event.value !== null)) {
    const known = rows.get(key.id);
    assert.ok(!deleted.has(key.id), `row ${key.id} has an event after its delete`);
    if (value.op === 'r') reads++;
    if (value.op === 'd') deleted.add(key.id);
    else if (known !== undefined)
      assert.equal(value.after.version, known + Number(value.op === 'u'), `${value.op} of row ${key.id}`);
    if (value.op === 'd') rows.delete(key.id);
    else rows.set(key.id, value.after.version);
  }
  const expected = await f.sql('select id, version::int from t');
  assert.deepEqual(expected.filter(({ id, version }) => rows.get(id) !== version).slice(0, 5), []);
  assert.equal(rows.size, expected.length);
  return reads;
}
