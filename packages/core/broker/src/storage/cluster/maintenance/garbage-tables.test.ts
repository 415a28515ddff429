// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { MeteredDatabase } from '../../../../test-support/storage/cluster/metered-database.ts';
import { testDatabase } from '../../../../test-support/test-database.ts';
import type { Database, Queries } from '../../postgres/database.ts';
import { migrate } from '../../postgres/migrate.ts';
import { openPostgres } from '../../postgres/postgres-database.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
import { PostgresSequencer } from '../sequencer/postgres-sequencer.ts';
import { PAGE_END } from '../sequencer/statements.ts';
import { PostgresGarbageTables } from './garbage-tables.ts';

const server = await testDatabase('garbage_tables');

describe('the garbage tables', { skip: server.missing }, () => {
  let database: Database;
  const sql = (text: string, queries: Queries = database) => queries.query({ name: '', text });
  before(async () => {
    database = await openPostgres({ url: server.url, clock: new NodeClock() });
    await migrate(database);
  });
  after(async () => {
    await database.close();
    await server.drop();
  });

  it('mark an object whose last two rows are deleted concurrently', async () => {
    const mark = () => new PostgresGarbageTables(database).markForDeletion(DEFAULT_CLUSTER_LOG_CONFIG);
    await sql(`insert into objects (id, state) values (gen_random_uuid(), 'used');
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, length, object_id, position)
      select n, 0, 1, 0, 1, id, 0 from objects, generate_series(1, 2) n`);
    const marked = await database.transaction(async (slow) => {
      await sql('delete from batches where partition_id = 1', slow);
      await sql('delete from batches where partition_id = 2');
      return mark();
    });
    assert.deepEqual([marked, await mark()], [0, 1]);
    assert.deepEqual(await sql('select from object_checks'), []);
  });

  it('mark an object in the next run if its entry is committed before the head of the queue', async () => {
    const tables = new PostgresGarbageTables(database);
    const run = () => tables.findQueueHeads().then(() => tables.markForDeletion(DEFAULT_CLUSTER_LOG_CONFIG));
    const commit = `with used as (insert into objects (id, state) values (gen_random_uuid(), 'used') returning id)
      insert into object_checks (object_id) select id from used`;
    const marked = await database.transaction(async (slow) => {
      await sql(commit, slow);
      await sql(commit);
      return run();
    });
    assert.deepEqual([marked, await run()], [1, 1]);
  });

  it('drop a partition with more than a page of aborted transactions', async () => {
    await sql(`insert into partitions (topic_id, partition, leader_epoch, deleted) values ('t', 0, 0, true);
      insert into aborted_transactions select id, n, n, 1, n from partitions, generate_series(1, 5001) n;
      insert into time_index select id, 1, 1 from partitions`);
    const tables = new PostgresGarbageTables(database);
    await tables.dropPartitions(await tables.listPurged());
    for (const table of ['partitions', 'aborted_transactions', 'time_index'])
      assert.deepEqual(await sql(`select from ${table}`), []);
  });

  it('do not read the dead rows of a long snapshot again for each page', async (t) => {
    const dump = database.ordered();
    t.after(() => dump.close());
    await sql('set idle_in_transaction_session_timeout = 0', dump);
    await sql('begin isolation level repeatable read; select 1', dump);
    await sql(`truncate objects;
      insert into partitions (id, topic_id, partition, leader_epoch, deleted) overriding system value
      values (10, 'deleted', 0, 0, true), (11, 'kept', 0, 0, false);
      update partition_ends set next_offset = 10000;
      insert into batches (partition_id, base_offset, next_offset, max_timestamp, length, object_id, position)
      select id, n, n + 1, 0, 1, gen_random_uuid(), 0 from partitions, generate_series(0, 9999) n;
      insert into objects select gen_random_uuid(), state, now() - interval '1 day'
      from unnest(array['intent', 'doomed', 'removed']) state, generate_series(1, 1000);
      update objects set state = 'used'`);
    const metered = new MeteredDatabase(database);
    const [tables, sequencer] = [new PostgresGarbageTables(metered), new PostgresSequencer(metered)];
    let start = 0;
    const remove = async (rows: number): Promise<void> => {
      assert(await tables.purge(rows));
      assert(await sequencer.moveStart({ logId: 11, leaderEpoch: 0 }, (start += rows)));
    };
    for (const rows of [2000, 1]) await remove(rows);
    await sql('delete from object_checks; analyze batches, objects, object_checks');
    await tables.findQueueHeads();
    metered.costs.length = 0;
    for (metered.planCacheMode of ['force_custom_plan', 'force_generic_plan']) {
      await remove(1);
      await tables.markForDeletion(DEFAULT_CLUSTER_LOG_CONFIG);
      await tables.listDeletable(DEFAULT_CLUSTER_LOG_CONFIG, Date.now());
    }
    assert.deepEqual(
      metered.costs.filter(({ rows }) => rows > 100),
      [],
    );
    await metered.query(PAGE_END, [11, 10_000, 500, 1e9]);
    assert(metered.costs.at(-1)!.rows < 600, 'a page does not read the rows of later pages');
  });
});
