// The stored state of a PostgreSQL source and of its sink: offsets, table definitions, change events, and the
// sink's schema `_moldau`.
//
// A dump has neither a slot nor OIDs, so the source would discard its state for a restored database. The
// check therefore builds the captured database again. Only the sink's database comes from a dump.
//
//   WAL file   1                        2                         3
//   write      tables                   slot, changes, offset
//   check      tables, slot, changes                              new changes
//
// Invariant: the statements and the PostgreSQL version never change, because the fixtures have their OIDs.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { PostgresServer } from '../../../../harness/postgres-server.ts';
import { runCommand } from '../../../../harness/run-command.ts';
import { until } from '../deployment.ts';
import type { FixtureBroker } from './fixture-broker.ts';
import { callConnect, readUntil } from './fixture-requests.ts';

interface ConnectorStatus {
  readonly connector: { readonly state: string };
  readonly tasks: readonly { readonly state: string; readonly trace?: string }[];
}

const POSTGRES_VERSION = 18;
const TABLES = `
  create table customers (id int primary key, name text, balance numeric(6, 2), born date);
  create table products (id int primary key, name text);
  create publication moldau_cdc for table customers, products;
  insert into customers values (1, 'copied'), (2, 'deleted');
  insert into products values (1, 'tea')`;
/** The source has published these changes, and the sink has not read them. */
const PENDING_CHANGES = `
  delete from customers where id = 2;
  insert into customers values (3, 'pending', 12.34, '1815-12-10')`;
const NEXT_WAL_FILE = `select pg_logical_emit_message(false, 'padding', ''), pg_switch_wal()`;
const CUSTOMERS_TOPIC = 'cdc.public.customers';
const SOURCE = {
  'connector.class': 'postgres-source',
  'topic.prefix': 'cdc',
  'topic.creation.default.partitions': '1',
  'topic.creation.default.replication.factor': '1',
  // Compaction would remove the events of an old fixture.
  'topic.creation.default.cleanup.policy': 'delete',
  'table.include.list': 'public.customers,public.products',
};
const SINK = {
  'connector.class': 'debezium-postgres',
  topics: `${CUSTOMERS_TOPIC},cdc.public.products`,
  'collection.name.format': '${source.table}',
  'insert.mode': 'upsert',
  'schema.evolution': 'full',
};

export async function writeCdc(broker: FixtureBroker): Promise<void> {
  await using server = await startPostgres();
  await server.sql(NEXT_WAL_FILE);
  await callConnect(broker, 'PUT', '/source/config', { ...SOURCE, 'connection.url': server.url() });
  await callConnect(broker, 'PUT', '/sink/config', { ...SINK, 'connection.url': server.url('replica') });
  await waitForReplica(broker, server, 'select from customers, products having count(*) = 2');
  await stopConnector(broker, 'sink');
  await server.sql(PENDING_CHANGES);
  await readUntil(broker.kafka, CUSTOMERS_TOPIC, '"pending"');
  await stopConnector(broker, 'source');
  const dump = join(broker.external, 'replica.sql');
  await runCommand(server.program('pg_dump'), ['-f', dump, server.url('replica')]);
}

export async function checkCdc(broker: FixtureBroker): Promise<void> {
  await using server = await startPostgres();
  // The slot has these changes again. Only the stored offset makes the source skip them.
  await server.sql(`select pg_create_logical_replication_slot('moldau_cdc', 'pgoutput')`);
  for (const sql of [PENDING_CHANGES, NEXT_WAL_FILE, NEXT_WAL_FILE]) await server.sql(sql);
  await server.sql(`insert into customers values (4, 'new')`);
  // The source needs its stored definition to notice this, and the sink needs its stored shape to follow it.
  await server.sql('alter table products rename name to title');

  const dump = join(broker.external, 'replica.sql');
  await runCommand(server.program('psql'), [
    '-Xq1',
    '-v',
    'ON_ERROR_STOP=1',
    '-f',
    dump,
    server.url('replica'),
  ]);
  // A sink that started from the first event would overwrite this value.
  await server.sql(`update customers set name = 'not written again' where id = 1`, 'replica');
  for (const [name, url] of Object.entries({ source: server.url(), sink: server.url('replica') })) {
    await callConnect(broker, 'PATCH', `/${name}/config`, { 'connection.url': url });
    await callConnect(broker, 'PUT', `/${name}/resume`);
  }

  await waitForReplica(broker, server, `select from customers c, products where c.id = 4 and title = 'tea'`);
  const products = await server.sql('select to_json(p) as row from products p', 'replica');
  assert.deepEqual(products, [{ row: { id: 1, title: 'tea' } }]);
  const customers = await server.sql(
    'select (id, name, balance, born)::text as c from customers order by id',
    'replica',
  );
  assert.deepEqual(
    customers.map(({ c }) => c),
    ['(1,"not written again",,)', '(3,pending,12.34,1815-12-10)', '(4,new,,)'],
  );
  const events = await readUntil(broker.kafka, CUSTOMERS_TOPIC, '"new"');
  const operations = events.map(({ value }) => value?.match(/"op":"(\w)"/)?.[1] ?? 'tombstone');
  assert.deepEqual(operations, ['r', 'r', 'd', 'tombstone', 'c', 'c']);
  for (const name of ['source', 'sink']) await stopConnector(broker, name);
}

async function startPostgres(): Promise<PostgresServer> {
  // Autovacuum would use transaction ids, which the stored definitions contain.
  const server = await PostgresServer.start(POSTGRES_VERSION, ['autovacuum = off']);
  await server.resetIdentity();
  await server.sql(TABLES);
  await server.createDatabase('replica');
  return server;
}

/** Resolves when the query returns a row. Its tables and columns can be missing until then. */
async function waitForReplica(broker: FixtureBroker, server: PostgresServer, query: string): Promise<void> {
  await until(`the replica has a row for: ${query}`, async () => {
    for (const name of ['source', 'sink'])
      for (const { state, trace } of (await readStatus(broker, name)).tasks)
        assert(state !== 'FAILED', `The ${name} has failed: ${trace}`);
    return (await server.sql(query, 'replica').catch(() => [])).length > 0;
  });
}

/** A running connector would later connect to its stored port, which can belong to another test. */
async function stopConnector(broker: FixtureBroker, name: string): Promise<void> {
  await callConnect(broker, 'PUT', `/${name}/stop`);
  await until(`the ${name} has stopped`, async () => {
    const { connector, tasks } = await readStatus(broker, name);
    return connector.state === 'STOPPED' && tasks.length === 0;
  });
}

async function readStatus(broker: FixtureBroker, name: string): Promise<ConnectorStatus> {
  return (await callConnect(broker, 'GET', `/${name}/status`)) as ConnectorStatus;
}
