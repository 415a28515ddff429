// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { NodeClock } from '@moldau/runtime/node';
import { testDatabase } from '../../../test-support/test-database.ts';
import type { Database } from './database.ts';
import { checkSchema, migrate } from './migrate.ts';
import { openPostgres } from './postgres-database.ts';
import { MIGRATIONS, SCHEMA_VERSION, type Migration } from './schema.ts';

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
const step = (version: number, needs: number, sql = `create table t${version} (x int)`): Migration => ({
  version,
  name: `step ${version}`,
  needs,
  sql,
});
const versions = (database: Database): Promise<readonly object[]> =>
  database.query({ name: '', text: 'select version from migrations order by version' });

describe('schema migrations', { skip: real.missing }, () => {
  it('run once when processes start concurrently', async () => {
    const databases = await Promise.all(Array.from({ length: 5 }, () => open('together')));
    await Promise.all(databases.map((database) => migrate(database)));
    const [database] = databases as [Database];
    assert.deepEqual(
      await versions(database),
      MIGRATIONS.map(({ version }) => ({ version })),
    );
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

  it('allow an older version unless a migration requires a newer one', async () => {
    const database = await open('versions');
    await migrate(database, [step(1, 1)]);
    await migrate(database, [step(1, 1), step(2, 1)]);
    await migrate(database, [step(1, 1)]);
    await database.query({
      name: '',
      text: 'create table sessions (host text, schema_version int, lease_end timestamptz)',
    });
    await migrate(database, [step(1, 1), step(2, 1), step(3, 2)]);
    await assert.rejects(
      migrate(database, [step(1, 1)]),
      /has version 3 .*supports version 2, but this one supports only 1/,
    );
    assert.equal((await versions(database)).length, 3);
  });

  it('are not applied while an incompatible older process is running', async () => {
    const database = await open('upgrade');
    const newer = [...MIGRATIONS, step(SCHEMA_VERSION + 1, SCHEMA_VERSION + 1)];
    await migrate(database);
    const insertSession = (version: number, lease: string): { name: string; text: string } => ({
      name: '',
      text: `insert into sessions (id, directory, host, program, schema_version, broker_ids, secret, lease_end)
        values (${version}, '', 'host-${version}', '', ${version}, '{}', '', now() + interval '${lease}')`,
    });
    await database.query(insertSession(SCHEMA_VERSION + 1, '1 minute'));
    await database.query(insertSession(1, '-1 minute'));
    await database.query(insertSession(2, '1 minute'));
    await assert.rejects(migrate(database, newer), /that runs on host-2\. Nothing was changed/);
    await database.query({ name: '', text: 'delete from sessions where schema_version = 2' });
    await migrate(database, newer);
  });

  it('reject a schema that is older than the first migration, and change nothing', async () => {
    const database = await open('older');
    await checkSchema(database);
    await migrate(database, [step(1, 1, 'create table partitions as select 7 as id'), step(2, 1)]);
    const text = `select schema_to_xml('older', true, false, '')::text as content`;
    const before = await database.query({ name: '', text });
    const message =
      /has version 2, but this Moldau requires at least version \d+\. Nothing was changed\. Use/;
    await assert.rejects(migrate(database), { code: 'NON_RETRIABLE', message });
    await assert.rejects(checkSchema(database), { code: 'NON_RETRIABLE', message });
    assert.deepEqual(await database.query({ name: '', text }), before);
  });

  it('reject a newer schema in a check too', async () => {
    const database = await open('newer');
    await migrate(database, [...MIGRATIONS, step(SCHEMA_VERSION + 1, SCHEMA_VERSION + 1)]);
    await assert.rejects(checkSchema(database), /this one supports only/);
  });

  it('name the likely cause if a long transaction blocks a step', async () => {
    const database = await open('blocked');
    await migrate(database, [step(1, 1)]);
    const steps = [step(1, 1), step(2, 1, 'lock table t1 nowait')];
    await database.transaction(async (backup) => {
      await backup.query({ name: '', text: 'select from t1' });
      await assert.rejects(migrate(database, steps), { code: 'CONFLICT', message: /version 2 .* pg_dump/ });
    });
    await migrate(database, steps);
  });

  it('roll back if a step fails', async () => {
    const database = await open('failing');
    await migrate(database, [step(1, 1)]);
    const broken = [step(1, 1), step(2, 1), step(3, 1, 'create table t4 (x int); create table t1 (x int)')];
    await assert.rejects(migrate(database, broken), { code: 'NON_RETRIABLE', sqlState: '42P07' });
    assert.deepEqual(await versions(database), [{ version: 1 }]);
    await migrate(database, [step(1, 1), step(2, 1)]);
  });
});

it('migration versions are contiguous, and `needs` never decreases or exceeds the version', () => {
  for (const [index, { version, needs }] of MIGRATIONS.entries()) {
    assert.equal(version, MIGRATIONS[0]!.version + index);
    assert.ok(needs <= version && needs >= (MIGRATIONS[index - 1]?.needs ?? 1));
  }
});
