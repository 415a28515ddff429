// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { testDatabase } from '../../../test-support/test-database.ts';
import type { Database } from '../../storage/postgres/database.ts';
import { migrate } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import { SCHEMA_VERSION } from '../../storage/postgres/schema.ts';
import { beginSession, deleteSessions, openSessionConnection } from './sessions.ts';

const postgres = await testDatabase('sessions');
const opened: Database[] = [];
after(async () => {
  for (const database of opened) await database.close();
  await postgres.drop();
});

const LIMIT_MS = 60_000;
const TERMS = { leaseMs: 60_000, reconnectMs: 1234 };

/** Creates a schema with the sessions `a`, `b` and `old`. The last one never takes its lock. */
async function createSessions() {
  const schema = `s${opened.length}`;
  const database = await openPostgres({ url: postgres.url, clock: new NodeClock(), schema });
  opened.push(database);
  await migrate(database);
  const begin = async (id: string, brokerId: number) => {
    const session = { id, directory: id, host: id, program: '', secret: '', brokerIds: [brokerId] };
    await beginSession(database, { ...session, schemaVersion: SCHEMA_VERSION }, TERMS.leaseMs);
    const connection = openSessionConnection(database, new NodeRandom());
    return {
      renew: () => connection.renew(id, TERMS, { seen: 0, unopened: [] }, LIMIT_MS),
      probe: () => connection.probe(id, LIMIT_MS),
    };
  };
  const [a, b] = [await begin('a', 0), await begin('b', 1)];
  await begin('old', 2);
  await Promise.all([a.renew(), b.renew()]);
  /** Terminates the backend that holds the lock of `b`, and waits until `b` has reconnected. */
  const disconnectB = async (): Promise<void> => {
    const text = `
      select pg_terminate_backend(pid) from pg_locks, sessions
      where id = 'b' and locktype = 'advisory' and (classid::bigint << 32 | objid::bigint) = lock_key`;
    while ((await database.query({ name: '', text })).length > 0);
    // Statements fail until the client has noticed the closed connection.
    while ((await b.probe().catch(() => undefined)) === undefined);
  };
  return { database, a, b, disconnectB };
}

describe('session locks', { skip: postgres.missing }, () => {
  it('report neither a connected session nor one that takes no lock', async () => {
    const { a } = await createSessions();
    assert.deepEqual(await a.probe(), {
      holdsLock: true,
      sessionCount: 3,
      expiredCount: 0,
      disconnected: [],
    });
  });

  it('report a session from the end of its connection until its next renewal', async () => {
    const { a, b, disconnectB } = await createSessions();
    await disconnectB();
    assert.equal((await b.probe()).holdsLock, false);
    assert.deepEqual((await a.probe()).disconnected, [
      { id: 'b', host: 'b', brokerIds: [1], renewals: 1, reconnectMs: TERMS.reconnectMs },
    ]);
    await b.renew();
    assert.equal((await b.probe()).holdsLock, true);
    assert.deepEqual((await a.probe()).disconnected, []);
  });

  it('move to a new connection while the old backend still holds its lock', async () => {
    const { database, a, b } = await createSessions();
    const second = openSessionConnection(database, new NodeRandom());
    await second.renew('b', TERMS, { seen: 0, unopened: [] }, LIMIT_MS);
    assert.equal((await second.probe('b', LIMIT_MS)).holdsLock, true);
    assert.equal((await b.probe()).holdsLock, false);
    assert.deepEqual((await a.probe()).disconnected, []);
  });

  it('do not end a session that was renewed after it was reported', async () => {
    const { database, a, b, disconnectB } = await createSessions();
    await disconnectB();
    const { disconnected } = await a.probe();
    await b.renew();
    assert.equal(await deleteSessions(database, disconnected, 'disconnected'), false);
    await disconnectB();
    const again = (await a.probe()).disconnected;
    assert.equal(await deleteSessions(database, again, 'lease_expired'), false);
    assert.equal(await deleteSessions(database, again, 'disconnected'), true);
    assert.equal((await a.probe()).sessionCount, 2);
  });
});
