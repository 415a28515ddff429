// A database whose responses a test chooses. It serves the tests of code that polls, which need the simulated
// clock. The statements themselves are tested against PostgreSQL.
import type { Database, SqlValue, Statement } from '../src/storage/postgres/database.ts';

export function scriptedDatabase(respond: (sql: string, values: readonly SqlValue[]) => object[]): Database {
  const query = async ({ text }: Statement, values: readonly SqlValue[] = []) => respond(text, values);
  return { name: 'db', query } as unknown as Database;
}
