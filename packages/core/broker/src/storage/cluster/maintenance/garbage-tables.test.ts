// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { testDatabase } from '../../../../test-support/test-database.ts';
import type { Database, Queries } from '../../postgres/database.ts';
import { migrate } from '../../postgres/migrate.ts';
import { openPostgres } from '../../postgres/postgres-database.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../config.ts';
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

  it('drop a partition with more than a page of aborted transactions', async () => {
    await sql(`insert into partitions (topic_id, partition, leader_epoch, deleted) values ('t', 0, 0, true);
      insert into aborted_transactions select id, n, n, 1, n from partitions, generate_series(1, 5001) n;
      insert into time_index select id, 1, 1 from partitions`);
    const tables = new PostgresGarbageTables(database);
    await tables.dropPartitions(await tables.listPurged());
    for (const table of ['partitions', 'aborted_transactions', 'time_index'])
      assert.deepEqual(await sql(`select from ${table}`), []);
  });
});
