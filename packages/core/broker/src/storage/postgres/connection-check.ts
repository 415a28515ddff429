// Checks at startup that PostgreSQL, and any pooler in front of it, provides enough connections for a broker.
// The check opens them instead of reading a config, so it works for any pooler.
//
// Invariants: every connection that is opened here is closed. A problem that only an operator can fix is
// reported as a DatabaseError with code `NON_RETRIABLE`.
import { type Connect, DatabaseError, type Statement } from './database.ts';

/** Five pooled connections, plus one each for commits, lease renewal and LISTEN. */
export const CONNECTIONS_PER_PROCESS = 8;

const TOO_MANY_CONNECTIONS = '53300';

const statement = (text: string): Statement => ({ name: '', text });
const PING = statement('select 1');
/**
 * Selects the lowest connection limit that applies to this role and database. Only `max_connections` applies
 * to superusers.
 */
const LIMIT = statement(`
  select name, value from pg_roles r, pg_database d, lateral (values
    ('max_connections', current_setting('max_connections')::int - case when r.rolsuper then 0 else
      current_setting('superuser_reserved_connections')::int
        + coalesce(current_setting('reserved_connections', true)::int, 0) end),
    ('the CONNECTION LIMIT of role ' || r.rolname, case when not r.rolsuper then r.rolconnlimit end),
    ('the CONNECTION LIMIT of database ' || d.datname, case when not r.rolsuper then d.datconnlimit end)
  ) as limits (name, value)
  where r.rolname = session_user and d.datname = current_database() and value >= 0
  order by value limit 1`);

export interface ConnectionLimit {
  /** The name of the limit, for messages. */
  readonly name: string;
  readonly value: number;
}

/**
 * Runs the checks.
 * @param database the name of the database, for messages
 * @returns the lowest connection limit of the server
 * @throws DatabaseError
 */
export async function checkConnections(database: string, connect: Connect): Promise<ConnectionLimit> {
  const connections = [await connect(false)];
  try {
    const limit = (await connections[0]!.query<ConnectionLimit>(LIMIT))[0]!;
    if (limit.value < CONNECTIONS_PER_PROCESS) {
      throw new DatabaseError(
        'NON_RETRIABLE',
        `The connection limit of PostgreSQL ${database} is too low: ${limit.name} allows ${limit.value}, and each Moldau process needs up to ${CONNECTIONS_PER_PROCESS}. Raise the limit.`,
      );
    }
    const attempts = Array.from({ length: CONNECTIONS_PER_PROCESS - 1 }, () => connect(false));
    const results = await Promise.allSettled(attempts);
    for (const result of results) if (result.status === 'fulfilled') connections.push(result.value);
    const failed = results.find((result) => result.status === 'rejected');
    if (failed !== undefined) {
      // If the first connection is dead too, this is an outage and not a limit.
      await connections[0]!.query(PING).catch((cause: unknown) => {
        throw new DatabaseError('UNAVAILABLE', (cause as Error).message, { cause });
      });
      throw tooFewConnections(database, connections.length, limit, failed.reason as DatabaseError);
    }
    return limit;
  } finally {
    for (const connection of connections) connection.close();
  }
}

/**
 * Builds the error for connections that could not be opened. Its code is the retriable `UNAVAILABLE`, because
 * other clients might release their connections later.
 */
function tooFewConnections(
  database: string,
  opened: number,
  limit: ConnectionLimit,
  cause: DatabaseError,
): DatabaseError {
  const advice =
    cause.sqlState === TOO_MANY_CONNECTIONS
      ? `The connection limit is reached: ${limit.name} allows ${limit.value}. Raise it`
      : 'If a connection pooler is in between, raise its connection limit (PgBouncer: default_pool_size, max_client_conn)';
  return new DatabaseError(
    'UNAVAILABLE',
    `Only ${opened} of ${CONNECTIONS_PER_PROCESS} connections to PostgreSQL ${database} could be opened. ${advice} to at least ${CONNECTIONS_PER_PROCESS} for each Moldau process. Cause: ${cause.message}`,
    { cause, sqlState: cause.sqlState },
  );
}
