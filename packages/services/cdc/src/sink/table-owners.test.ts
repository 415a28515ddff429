// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { openSink, sinkRecord, writeAndFlush } from '@moldau/connect/test-support';
import type { RawConfig } from '@moldau/connect/toolkit';
import { parseConnectionUrl } from '../database/connection-url.ts';
import { PostgresDatabase } from '../database/postgres-database.ts';

const testDb = await testDatabase('table_owners');
const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
after(() => database.close().then(() => testDb.drop()));

const sql = async (text: string) => (await database.use((query) => query(text))).rows;

/** Writes one row as a cluster whose histories are its id. */
async function write(id: string, topic: string, config: RawConfig): Promise<void> {
  const sink = await openSink({ ...config, 'connection.url': testDb.url });
  try {
    const writer = await sink.openPartition({ topic, partition: 0 }, new AbortController().signal, {
      claim: () => undefined,
      verify: async () => {},
      cluster: {
        epoch: 0,
        readId: async () => id,
        describeTopic: async () => ({ id, partitions: 1 }),
        isMirrored: async () => false,
        compare: async (_, history) => (history === id ? 'intact' : 'unrelated'),
      },
    });
    const { position } = writer;
    writer.start!({ position, baseVersion: 0n, history: () => id });
    assert.deepEqual(await writeAndFlush(writer, [{ ...sinkRecord(position, null, { id }), topic }]), []);
  } finally {
    await sink.close?.();
  }
}

describe('the tables of a PostgreSQL sink', { skip: testDb.missing }, () => {
  for (const [topic, config] of Object.entries({
    clicks: { 'connector.class': 'postgres', 'auto.create': 'true' },
    orders: { 'connector.class': 'debezium-postgres', 'insert.mode': 'insert', 'schema.evolution': 'basic' },
  }))
    void test(`belong to the first cluster of ${config['connector.class']}`, async () => {
      const readOffsets = () => sql('select * from _moldau.moldau_offsets order by 1, 2, 3');
      const rejection = { name: 'NotOwnerError', message: new RegExp(`owns the table ${topic}\\.`) };
      await write('production', topic, config);
      const offsets = await readOffsets();
      await assert.rejects(write('staging', topic, config), rejection);
      const otherTable = { ...config, 'table.name.format': 'staging_${topic}' };
      await assert.rejects(write('staging', topic, otherTable), /its own "offsets.table"/);
      await write('staging', topic, { ...otherTable, 'offsets.table': '_moldau.staging' });
      assert.deepEqual(await readOffsets(), offsets);

      // An earlier release has stored no owner.
      await sql("delete from _moldau.moldau_offsets where connector = ''");
      await assert.rejects(write('staging', topic, config), rejection);
      await write('production', topic, config);
      assert.deepEqual(await sql(`select id from ${topic}`), [{ id: 'production' }, { id: 'production' }]);
    });
});
