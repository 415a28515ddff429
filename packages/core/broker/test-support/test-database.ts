// Creates a separate database for a test file, in the PostgreSQL server of `test/services/postgres.sh`. If
// that server is not running, the tests are skipped. With CI=true, the server is started and must come up.
//
//     const database = await testDatabase('feed');
//     describe('the feed', { skip: database.missing }, () => { ... });
//     after(() => database.drop());
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';

const script = join(import.meta.dirname, '../../../../test/services/postgres.sh');
const host = '127.0.0.1';
const port = Number(process.env['PG_PORT'] ?? 5442);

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
  const database = `test_${name}_${process.pid}`;
  const url = `postgres://postgres@${host}:${port}/${database}`;
  if (process.env['CI'] === 'true') await promisify(execFile)(script, ['start']);
  else {
    try {
      await runAdminSql('select 1');
    } catch {
      const missing = `PostgreSQL is not running on port ${port}; run test/services/postgres.sh start`;
      return { missing, url, host, port, drop: async () => undefined };
    }
  }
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
