// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import type { RawConfig } from '@moldau/connect/toolkit';
import { parseConnectionUrl } from '../database/connection-url.ts';
import { PostgresDatabase } from '../database/postgres-database.ts';

const testDb = await testDatabase('sink_defaults');
const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
after(() => database.close().then(() => testDb.drop()));

const BASIC = { 'schema.evolution': 'basic' };
const sql = async (text: string) => (await database.use((query) => query(text))).rows;

/** Each change is an operation and an id, such as `c1`. */
async function write(topic: string, changes: string, config: RawConfig): Promise<void> {
  const sink = await openSink({
    'connector.class': 'debezium-postgres',
    'connection.url': testDb.url,
    'offsets.table': `${topic}_offsets`,
    ...config,
  });
  try {
    const writer = await sink.openPartition({ topic, partition: 0 }, new AbortController().signal);
    const records = changes.split(' ').map(([op, id], index) => {
      const value = { op, source: {}, ts_ms: 0, after: op === 'c' || op === 'u' ? { id, Op: op } : null };
      return { ...sinkRecord(writer.position + index, { id }, value), topic };
    });
    assert.deepEqual(await writeAndFlush(writer, records), []);
  } finally {
    await sink.close?.();
  }
}

describe('a sink without "insert.mode"', { skip: testDb.missing }, () => {
  void test('keeps a true copy, also if its first records have written no row', async () => {
    await write('Copy', 't0', BASIC);
    await write('Copy', 'c0', BASIC);
    await write('Copy', 't0 c1 c2 u1 d2', BASIC);
    assert.deepEqual(await sql('table "Copy"'), [{ id: '1', Op: 'u' }]);
  });

  void test('names the configs that create a missing table, under the name of its source', async () => {
    await assert.rejects(write('missing', 'c1', {}), /"schema.evolution" to full.*\$\{source.table\}/);
  });

  for (const [table, config] of Object.entries({
    debezium: { 'connector.class': 'io.debezium.connector.jdbc.JdbcSinkConnector' },
    keyless: { 'primary.key.mode': 'none' },
    plain: { 'replica.mode': 'false' },
  }))
    void test(`appends rows with ${JSON.stringify(config)}`, async () => {
      await write(table, 'c1 u1 d1 t0', { ...BASIC, ...config });
      assert.deepEqual(await sql(`select array_agg(op) as ops from ${table}`), [{ ops: ['c', 'u'] }]);
    });

  void test('deletes none of the rows that it has appended', async () => {
    await write('history', 'c1 u1', { ...BASIC, 'insert.mode': 'insert' });
    await assert.rejects(write('history', 'd1 t0', BASIC), /set "insert.mode" to insert/);
    assert.equal((await sql('table history')).length, 2);
  });
});
