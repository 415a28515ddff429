// Tier: ci, because it creates two PostgreSQL databases.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { migrate } from '@moldau/broker/cluster-storage';
import { openPostgres } from '@moldau/broker/postgres';
import { testDatabase } from '@moldau/broker/test-support/database';
import { createLogger } from '@moldau/client/logger';
import { NodeClock } from '@moldau/runtime/node';
import { Server } from '../source/server/connection.ts';
import { protectClusterDatabases } from './cluster-database.ts';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase, type Query } from './postgres-database.ts';
import { prepareOffsetsTable } from '../sink/offsets-table.ts';
import { readTable, requirePrivileges } from '../sink/table-definition.ts';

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

async function createClusterTables(): Promise<void> {
  const tables = await openPostgres({ url: cluster.url, clock: new NodeClock() });
  await migrate(tables);
  await tables.close();
}

test("a sink neither uses nor creates a table in a cluster's schema", { skip }, async () => {
  await createClusterTables();
  const uses: ((query: Query, table: string) => Promise<unknown>)[] = [
    readTable,
    (query, table) => requirePrivileges(query, table, ['insert'], undefined),
    (query, table) =>
      prepareOffsetsTable(query, { name: table, connector: 'sink', logger: createLogger(() => {}) }),
  ];
  for (const use of uses) {
    for (const [url, table] of [
      [cluster.url, 'moldau.batches'],
      [cluster.url, 'moldau.missing'],
      [`${cluster.url}?currentSchema=public,moldau`, 'sessions'],
      [`${cluster.url}?currentSchema=moldau`, 'missing'],
    ] as const)
      await assert.rejects(
        useSink(url, (query) => use(query, table)),
        /in the schema of a Moldau cluster/,
      );
    await useSink(cluster.url, (query) => use(query, 'sessions'));
  }
  await useSink(application.url, async (query) => {
    await query('create schema moldau create table sessions ()');
    assert.notEqual(await readTable(query, 'moldau.sessions'), undefined);
  });
});

test(
  "denies a cluster's database under any name, and no other database of its server",
  { skip },
  async () => {
    await createClusterTables();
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
