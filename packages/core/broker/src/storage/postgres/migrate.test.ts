// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { testDatabase } from '../../../test-support/test-database.ts';
import type { Database, Queries } from './database.ts';
import { checkSchema, migrate } from './migrate.ts';
import { openPostgres } from './postgres-database.ts';
import { SCHEMA_VERSION } from './schema.ts';

const real = await testDatabase('migrate');
const opened: Database[] = [];
after(async () => {
  for (const database of opened) await database.close();
  await real.drop();
});

const open = async (schema: string): Promise<Database> => {
  const database = await openPostgres({ url: real.url, clock: new NodeClock(), schema });
  opened.push(database);
  return database;
};
const run = (queries: Queries, text: string): Promise<unknown> => queries.query({ name: '', text });
const versions = (database: Database): Promise<readonly object[]> =>
  database.query({ name: '', text: 'select version from migrations order by version' });

async function openAtVersion(schema: string, version: number, needs: number): Promise<Database> {
  const database = await open(schema);
  await migrate(database);
  await run(database, `update migrations set version = ${version}, needs = ${needs}`);
  return database;
}

describe('schema migrations', { skip: real.missing }, () => {
  it('run once when processes start concurrently', async () => {
    const databases = await Promise.all(Array.from({ length: 5 }, () => open('together')));
    await Promise.all(databases.map((database) => migrate(database)));
    const [database] = databases as [Database];
    assert.deepEqual(await versions(database), [{ version: SCHEMA_VERSION }]);
  });

  it('give every table the replica identity that a publication FOR ALL TABLES requires', async () => {
    const database = await open('identities');
    await migrate(database);
    const tables = await database.query<{ name: string; hasIdentity: boolean }>({
      name: '',
      text: `select relname as name, relreplident = 'd' and exists (
          select from pg_index where indrelid = c.oid and indisprimary and indimmediate) as "hasIdentity"
        from pg_class c where relnamespace = 'identities'::regnamespace and relkind in ('r', 'p')`,
    });
    assert.ok(tables.some(({ name }) => name === 'batches'));
    assert.deepEqual(
      tables.filter(({ hasIdentity }) => !hasIdentity),
      [],
    );
  });

  it('accept a newer schema unless it requires a newer version', async () => {
    const database = await openAtVersion('newer', SCHEMA_VERSION + 1, SCHEMA_VERSION);
    await migrate(database, () => assert.fail('converted a newer schema'));
    assert.equal(await checkSchema(database), true);
    await run(database, 'update migrations set needs = version');
    await assert.rejects(migrate(database), /this one supports only/);
    await assert.rejects(checkSchema(database), /this one supports only/);
    assert.deepEqual(await versions(database), [{ version: SCHEMA_VERSION + 1 }]);
  });

  it('tell a caller that cannot convert an earlier schema what to do, and change nothing', async () => {
    assert.equal(await checkSchema(await open('older')), false);
    const database = await openAtVersion('older', 14, 6);
    const text = `select schema_to_xml('older', true, false, '')::text as content`;
    const before = await run(database, text);
    const message = /has version 14, .* Nothing was changed\. .* "moldau serve --cluster"/;
    await assert.rejects(migrate(database), { code: 'NON_RETRIABLE', message });
    await assert.rejects(checkSchema(database), { code: 'NON_RETRIABLE', message });
    assert.deepEqual(await run(database, text), before);
  });

  it('name the likely cause if a long transaction blocks a step', async () => {
    const database = await openAtVersion('blocked', 14, 6);
    const convert = async (queries: Queries) => void (await run(queries, 'lock table batches nowait'));
    await database.transaction(async (backup) => {
      await run(backup, 'select from batches');
      await assert.rejects(migrate(database, convert), { code: 'CONFLICT', message: /pg_dump/ });
    });
    await migrate(database, convert);
    assert.deepEqual(await versions(database), [{ version: 14 }, { version: SCHEMA_VERSION }]);
  });

  it('roll back if a step fails', async () => {
    const database = await openAtVersion('failing', 14, 6);
    const failing = migrate(database, async (queries) => {
      await run(queries, 'drop table doubts');
      await run(queries, 'create table batches ()');
    });
    await assert.rejects(failing, { code: 'NON_RETRIABLE', sqlState: '42P07' });
    assert.deepEqual(await versions(database), [{ version: 14 }]);
    await run(database, 'select from doubts');
  });
});
