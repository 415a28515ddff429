// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { parseSourceConfigs } from '../../../test-support/simulated-source.ts';
import { CaptureConfig } from '../capture-config.ts';
import { readCatalogVersion } from './catalog-version.ts';
import { Server } from './connection.ts';

const testDb = await testDatabase('version');
after(() => testDb.drop());

const TABLES = `create type mood as enum ('sad'); create type pair as (a int); create schema other;
  create table orders (id int primary key, n int); create table twin (like orders including all);
  create table parts (like orders including all) partition by range (id); create publication p for table orders`;
const MIGRATIONS = [
  'alter table orders alter n type int using n * 2',
  'alter table orders add tax int default 19',
  'alter table orders rename n to m',
  'alter table parts attach partition twin for values from (0) to (9)',
  'truncate twin',
  'alter table parts detach partition twin',
  'alter table orders rename to x; alter table twin rename to orders; alter table x rename to twin',
  'drop table orders; create table orders (id int primary key)',
  "alter type mood rename value 'sad' to 'glad'",
  'alter type pair rename attribute a to b',
  'alter schema other rename to another',
  'alter publication p drop table twin',
  "alter publication p set (publish = 'insert')",
];

test('each migration changes the version, and writes do not', { skip: testDb.missing }, async () => {
  const config = new CaptureConfig(await parseSourceConfigs({ 'connection.url': testDb.url }));
  using server = new Server(config, undefined);
  const [connection, application] = [await server.connect(), await server.connect()];
  await application.query(`set search_path = public; ${TABLES}`);
  let { text } = await readCatalogVersion(connection);
  for (const statement of ['insert into orders values (1, 1)', 'vacuum analyze orders', ...MIGRATIONS]) {
    await application.query(statement);
    const earlier = text;
    ({ text } = await readCatalogVersion(connection));
    assert.equal(text !== earlier, MIGRATIONS.includes(statement), statement);
  }
  await application.query('begin; drop table orders');
  const [row] = await application.query<{ xid: string }>('select pg_current_xact_id()::text as xid');
  for (const isVisible of [false, true]) {
    if (isVisible) await application.query('commit');
    const version = await readCatalogVersion(connection);
    assert.deepEqual(
      [version.text !== text, version.visibility.includes(Number(row!.xid))],
      [isVisible, isVisible],
    );
  }
});
