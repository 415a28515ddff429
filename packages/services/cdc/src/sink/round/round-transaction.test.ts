// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { parseConnectionUrl } from '../../database/connection-url.ts';
import { PostgresDatabase, type Query } from '../../database/postgres-database.ts';
import { RoundTransaction } from './round-transaction.ts';

const testDb = await testDatabase('round');
after(() => testDb.drop());

async function open(t: TestContext) {
  const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
  const round = new RoundTransaction(database, 'offsets');
  t.after(() => round.close().then(() => database.close()));
  const sql = (text: string) => database.use(async (query) => (await query(text)).rows);
  await sql(`drop table if exists items, offsets; create table items (id int primary key);
    create table offsets (connector text, topic text, "partition" int, next bigint, history text, replica text);
    insert into offsets values ('copy', 'items', 0, 0, null, null)`);
  const advance = (from: number, to: number): void =>
    round.offsets.add({
      connector: 'copy',
      topic: 'items',
      partition: 0,
      from: { next: from, history: undefined },
      to: { next: to, history: undefined },
      replica: undefined,
    });
  const readState = async () =>
    (await sql('select array(table items order by 1) as ids, next::int from offsets'))[0];
  return { round, sql, advance, readState };
}

function insert(...ids: readonly number[]): (query: Query) => Promise<void> {
  return async (query) => {
    await query('begin');
    for (const id of ids) await query('insert into items values ($1)', [id]);
    await query('commit');
  };
}

void describe('RoundTransaction', { skip: testDb.missing }, () => {
  void test('shows its steps and offsets together, without a step that has failed', async (t) => {
    const { round, advance, readState } = await open(t);
    await round.use(insert(1));
    advance(0, 1);
    await assert.rejects(round.use(insert(2, 1)), { name: 'RecordError' });
    await assert.rejects(round.use((query) => query('select 1 / 0')));
    await round.use(insert(3));
    advance(1, 3);
    round.addFinalStep('last', () => round.use(insert(4)));
    const background = round.between(async (query) => (await query('table items')).rowCount);
    assert.deepEqual(await readState(), { ids: [], next: 0 });
    await round.commit(true);
    assert.deepEqual(await readState(), { ids: [1, 3, 4], next: 3 });
    assert.equal(await background, 3);
  });

  void test('commits nothing if another worker has changed an offset', async (t) => {
    const { round, sql, advance, readState } = await open(t);
    await round.use(insert(1));
    advance(0, 1);
    const { offsets } = round;
    await sql('update offsets set next = 7');
    await assert.rejects(round.commit(true), { name: 'RewindError' });
    await round.rollback();
    assert.deepEqual([await readState(), offsets.state], [{ ids: [], next: 7 }, 'rolled-back']);
  });

  void test('fails every call after it has lost a write, until the rollback', async (t) => {
    const { round, readState } = await open(t);
    const disconnect = (query: Query) => query('select pg_terminate_backend(pg_backend_pid())');
    await assert.rejects(round.use(disconnect), { name: 'RetriableError' });
    await round.use(insert(1));
    await assert.rejects(round.use(disconnect), { name: 'RewindError' });
    assert.ok(round.isBroken());
    await assert.rejects(round.use(insert(2)), { name: 'RewindError' });
    await assert.rejects(round.commit(true), { name: 'RewindError' });
    await round.rollback();
    await round.use(insert(3));
    await round.commit(true);
    assert.deepEqual(await readState(), { ids: [3], next: 0 });
  });

  void test('uses a label that it has added to an enum which it has already used', async (t) => {
    const { round, sql } = await open(t);
    await round.use(async (query) => {
      await round.defineTypes(query, ["create type mood as enum ('ok')"]);
      await query("create table moods (m mood); insert into moods values ('ok')");
      await round.defineTypes(query, ["alter type mood add value 'sad'"]);
      await query("insert into moods values ('sad')");
    });
    await round.commit(true);
    assert.deepEqual(await sql('table moods order by 1'), [{ m: 'ok' }, { m: 'sad' }]);
  });
});
