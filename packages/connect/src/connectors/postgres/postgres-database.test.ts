import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { testDatabase } from '@moldau/broker/testing/test-database.ts';
import { RetriableError } from '../../connector.ts';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase } from './postgres-database.ts';

const place = await testDatabase('sink_database');
after(() => place.drop());

test(
  'a connection that breaks in a transaction, between two statements, fails the next one and nothing else',
  { skip: place.missing },
  async () => {
    const database = await PostgresDatabase.open({
      url: parseConnectionUrl(place.url.replace('postgres@', '')),
      user: 'postgres',
    });
    const broken = database.use(async (query) => {
      await query('begin');
      const { rows } = await query<{ pid: number }>('select pg_backend_pid() as pid');
      await database.use((other) => other('select pg_terminate_backend($1, 60000)', [rows[0]!.pid]));
      await query('select');
    });
    await assert.rejects(broken, RetriableError);
    await database.ping();
    await database.close();
  },
);
