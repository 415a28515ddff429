// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it, type TestContext } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import * as pg from 'pg';
import { TransactionSettings } from './transaction-settings.ts';

const testDb = await testDatabase('transaction_settings');
after(() => testDb.drop());

const PATH = String.raw`"it's \ odd", public`;
const READ = "select current_setting('search_path') as path, current_setting('lock_timeout') as timeout";
const OURS = [{ path: PATH, timeout: '2s' }];

async function open(t: TestContext) {
  const client = new pg.Client(testDb.url);
  await client.connect();
  t.after(() => client.end());
  const { rows: original } = await client.query(READ);
  const settings = new TransactionSettings(pg, client, { searchPath: PATH, applicationName: 'sink' });
  return {
    client,
    query: settings.query.bind(settings),
    assertUnchanged: async () => assert.deepEqual((await client.query(READ)).rows, original),
  };
}

describe('the settings of a sink', { skip: testDb.missing }, () => {
  it('last for a single statement, with and without values, in one round trip', async (t) => {
    const { client, query, assertUnchanged } = await open(t);
    let roundTrips = 0;
    client.connection.on('readyForQuery', () => roundTrips++);
    assert.deepEqual((await query(READ)).rows, OURS);
    assert.deepEqual((await query(`${READ} where $1`, [true])).rows, OURS);
    assert.equal(roundTrips, 2);
    await assertUnchanged();
  });

  it('last for a transaction, however it starts', async (t) => {
    const { query, assertUnchanged } = await open(t);
    for (const requests of [
      ['begin'],
      ['begin isolation level repeatable read; set constraints all immediate'],
      ['begin', 'rollback', 'begin'],
      ['begin', 'commit', 'begin; savepoint a', 'rollback to a; release a'],
    ]) {
      for (const text of requests) await query(text);
      assert.deepEqual((await query(`${READ} where $1`, [true])).rows, OURS, requests.join(' | '));
      await query('commit');
      await assertUnchanged();
    }
  });

  it("do not appear among a request's results", async (t) => {
    const { query } = await open(t);
    const commands = async (text: string) => [await query(text)].flat().map(({ command }) => command);
    assert.deepEqual(await commands('begin; show jit'), ['BEGIN', 'SHOW']);
    assert.deepEqual(await commands('rollback'), ['ROLLBACK']);
    assert.deepEqual(await commands('begin'), ['BEGIN']);
    assert.deepEqual(await commands('create temporary table t (n int); commit'), ['CREATE', 'COMMIT']);
    const { rows, rowCount } = await query('insert into t select generate_series(1, $1)', [3]);
    assert.deepEqual({ rows, rowCount }, { rows: [], rowCount: 3 });
  });

  it('follow the state in which an error has left the transaction', async (t) => {
    const { query, assertUnchanged } = await open(t);
    await assert.rejects(query('begin; select 1 / (random() * 0)::int'), /division by zero/);
    await query('rollback');
    await query(
      'begin; create table d (n int unique deferrable initially deferred); insert into d values (1), (1)',
    );
    await assert.rejects(query('commit'), /duplicate key/);
    assert.deepEqual((await query(READ)).rows, OURS);
    await assertUnchanged();
  });

  it("keep the user's own lock timeout, and one that the transaction sets", async (t) => {
    const { client, query } = await open(t);
    await query("begin; set local lock_timeout = '1s'");
    assert.deepEqual((await query(READ)).rows, [{ path: PATH, timeout: '1s' }]);
    await query('commit');
    await client.query("set lock_timeout = '7s'");
    assert.deepEqual((await query(READ)).rows, [{ path: PATH, timeout: '7s' }]);
  });
});
