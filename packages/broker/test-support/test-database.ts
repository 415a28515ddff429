// Creates a separate database for a test file, in the PostgreSQL server that `services/postgres.sh` starts.
// That script is in the `shared` directory next to the repository (or in MOLDAU_SHARED). If it is missing,
// the tests are skipped, or fail with CI=true.
//
//     const database = await testDatabase('feed');
//     describe('the feed', { skip: database.missing }, () => { ... openPostgres({ url: database.url, ... })
//     });
//     after(() => database.drop());
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Client } from 'pg';

const root = join(dirname(fileURLToPath(import.meta.url)), '../src', '../src', '../src', '../src');
const host = '127.0.0.1';
const port = Number(process.env['PG_PORT'] ?? 55432);

export interface TestDatabase {
  /** The reason why no database is available, or false. */
  readonly missing: string | false;
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** Drops the database, even if clients are still connected. */
  drop(): Promise<void>;
}

/** @param name letters, digits and `_`. The process ID is appended to make it unique. */
export async function testDatabase(name: string): Promise<TestDatabase> {
  const script = join(process.env['MOLDAU_SHARED'] ?? join(root, '..', 'shared'), 'services', 'postgres.sh');
  const database = `test_${name}_${process.pid}`;
  const url = `postgres://postgres@${host}:${port}/${database}`;
  if (!existsSync(script)) {
    const missing = `PostgreSQL is not available for tests: ${script} is missing`;
    if (process.env['CI'] === 'true') throw new Error(missing);
    return { missing, url, host, port, drop: async () => undefined };
  }
  await promisify(execFile)(script, ['start']);
  await runAdminSql(`create database ${database}`);
  const drop = (): Promise<void> => runAdminSql(`drop database if exists ${database} with (force)`);
  return { missing: false, url, host, port, drop };
}

async function runAdminSql(sql: string): Promise<void> {
  const client = new Client({ host, port, user: 'postgres', database: 'postgres' });
  await client.connect();
  try {
    await client.query(sql);
  } finally {
    await client.end();
  }
}
