// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { testDatabase } from '@moldau/broker/test-support/database';
import { parseConnectionUrl } from '../database/connection-url.ts';
import { PostgresDatabase, type Query } from '../database/postgres-database.ts';
import { DefinitionCache } from './definition-cache.ts';
import { readTable } from './table-definition.ts';

const testDb = await testDatabase('definition_cache');
const database = await PostgresDatabase.open({ url: parseConnectionUrl(testDb.url) });
after(() => database.close().then(() => testDb.drop()));

/** Each statement must change the definition of the table `t`. */
async function checkMigrations(query: Query, cache: DefinitionCache, statements: readonly string[]) {
  for (const statement of statements) {
    const before = await cache.read(query, 't');
    await query(statement);
    const expected = await readTable(query, 't');
    assert.notDeepEqual(expected, before, statement);
    assert.deepEqual(await cache.read(query, 't'), expected, statement);
  }
}

void describe('DefinitionCache', { skip: testDb.missing }, () => {
  void test('reuses a definition until the table, a column or a type changes', () =>
    database.use(async (query) => {
      const cache = new DefinitionCache();
      await query(`create type mood as enum ('sad'); create collation plain from "C";
        create table t (id int not null, mood mood, name text collate plain)`);
      const first = await cache.read(query, 't');
      await query('insert into t values (1); analyze t');
      assert.equal(await cache.read(query, 't'), first);
      await checkMigrations(query, cache, [
        'alter table t add primary key (id)',
        'alter table t drop constraint t_pkey',
        'alter table t alter id drop not null',
        'alter table t alter id set default 1',
        'alter table t add note varchar(5)',
        'alter table t alter note type varchar(6)',
        'alter table t rename note to remark',
        'alter table t drop remark',
        "alter type mood add value 'glad'",
        "alter type mood rename value 'sad' to 'blue'",
        'alter type mood rename to feeling',
        'alter collation plain rename to simple',
        'create trigger same before update on t for each row execute function suppress_redundant_updates_trigger()',
        'drop table t',
      ]);
    }));

  void test('follows the changes of its own transaction, and their rollback', () =>
    database.use(async (query) => {
      await query('begin; create table t (id int); savepoint before');
      await checkMigrations(query, new DefinitionCache(), [
        'alter table t rename id to a',
        'alter table t rename a to b',
        'rollback to before',
        'rollback',
      ]);
    }));

  void test('follows the types within arrays and domains, and the partitions of a table', () =>
    database.use(async (query) => {
      await checkMigrations(query, new DefinitionCache(), [
        "create type size as enum ('s'); create table t (sizes size[])",
        "alter type size add value 'm'",
        'drop table t; create domain fit as size; create table t (fit fit)',
        "alter type size add value 'l'",
        'drop table t; create table t (id int) partition by list (id); create table part partition of t default',
        'create trigger same before update on part for each row execute function suppress_redundant_updates_trigger()',
        'drop table t',
      ]);
    }));
});
