// Tier: ci, because it creates two PostgreSQL databases.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { migrate } from '@moldau/broker/cluster-storage';
import { openPostgres } from '@moldau/broker/postgres';
import { testDatabase } from '@moldau/broker/test-support/database';
import { NodeClock } from '@moldau/runtime/node';
import { Server } from '../source/server/connection.ts';
import { protectClusterDatabases } from './cluster-database.ts';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase, type Query } from './postgres-database.ts';
import { readTable } from '../sink/table-definition.ts';

const [cluster, application] = [await testDatabase('cluster'), await testDatabase('application')];
const skip = cluster.missing;
after(() => Promise.all([cluster.drop(), application.drop()]));

async function useSink(url: string, work: (query: Query) => Promise<unknown>): Promise<void> {
  const database = await PostgresDatabase.open({ url: parseConnectionUrl(url), password: 'unchecked' });
  try {
    await database.use(work);
  } finally {
    await database.close();
  }
}

async function openSource(url: string, kind: 'sql' | 'replication'): Promise<void> {
  using server = new Server({ url: parseConnectionUrl(url) }, []);
  await server.connect(kind);
}

test(
  "denies a cluster's database under any name, and no other database of its server",
  { skip },
  async () => {
    const tables = await openPostgres({ url: cluster.url, clock: new NodeClock() });
    await migrate(tables);
    await tables.close();
    const readSecrets = (query: Query) => query('select secret from moldau.sessions');
    await useSink(cluster.url, readSecrets);

    protectClusterDatabases();
    for (const host of ['127.0.0.1', 'localhost', '[::ffff:127.0.0.1]']) {
      const url = cluster.url.replace(cluster.host, host);
      await assert.rejects(useSink(url, readSecrets), /tables of a Moldau cluster/);
    }
    await useSink(application.url, (query) => query('select'));
    for (const kind of ['sql', 'replication'] as const) {
      await assert.rejects(openSource(cluster.url, kind), /tables of a Moldau cluster/);
      await openSource(application.url, kind);
    }
  },
);

test('a sink does not use a system catalog as its table', { skip }, async () => {
  for (const table of ['pg_authid', 'pg_catalog.pg_proc'])
    await assert.rejects(
      useSink(application.url, (query) => readTable(query, table)),
      /system catalog/,
    );
});
