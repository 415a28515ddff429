// Finds out whether a connection has a server session to itself, before its user sets any session state.
//
// A pooler in transaction or statement mode lends one session to many clients, and does not reset it. The
// check observes the process IDs of the backends, so it needs no knowledge of a particular pooler:
//
//     the backend is the one that the cancel key names      a direct connection; no further connection opens
//     the connection moves to another backend               a pooler that rotates its sessions, or a busy one
//     two open connections reach the same backend           a pooler that lends its most recent session
//     none of these                                         session mode, or a proxy with its own cancel keys
//
// Invariants:
// - The check leaves no state in any session.
// - It holds at most two further connections at a time, and closes them.

import type { Client, ClientBase, QueryResult } from 'pg';
import type { PostgresServer } from './servers.ts';

/** What to tell a user whose connection fails the check, after the name of the server. */
export const SHARED_SESSION_ADVICE =
  'is reached through a connection pooler in transaction or statement mode, which shares each session with ' +
  'other clients. Moldau has changed nothing in those sessions. Use the direct URL of the database (Neon: the ' +
  'host without "-pooler"; Supabase: "Direct connection"), or a pool with pool_mode = session.';

/**
 * The SET ends with the rollback. It makes a proxy that pins a client to its session after a SET, such as RDS
 * Proxy, do so now. A standby rejects the isolation level `serializable`, which can be the default.
 */
const READ_BACKEND =
  'begin isolation level read committed; set lock_timeout = 0; select pg_catalog.pg_backend_pid() as pid; rollback';
/** Behind a load balancer, each further connection can reach another pooler, which has other sessions. */
const ROUNDS = 8;

/** An open connection outside a transaction. */
export interface CheckedConnection {
  readonly client: Client;
  /** Runs several statements in one request, with the caller's timeout and errors. */
  run(text: string): Promise<QueryResult | QueryResult[]>;
  close(): void;
}

const comparisons = new WeakMap<PostgresServer, Promise<boolean>>();

/**
 * Call it for each new connection. It costs one round trip, once a connection to `server` has passed.
 *
 * @param connect opens another connection in the same way, and runs no statement
 * @throws the errors of `run` and `connect`
 */
export async function hasOwnSession(
  server: PostgresServer,
  connection: CheckedConnection,
  connect: () => Promise<CheckedConnection>,
): Promise<boolean> {
  const backend = await readBackend(connection);
  if (backend === cancelKeyPid(connection.client)) return true;
  const comparison = comparisons.get(server) ?? compareBackends(connection, backend, connect);
  comparisons.set(server, comparison);
  let hasPassed = false;
  try {
    return (hasPassed = await comparison);
  } finally {
    if (!hasPassed) comparisons.delete(server);
  }
}

/** Returns the process ID in a connection's cancel key. Only PostgreSQL names the real backend there. */
export function cancelKeyPid(client: ClientBase): number | null {
  return (client as ClientBase & { processID: number | null }).processID;
}

/**
 * Keeps `application_name` out of the startup message, and returns it. PgBouncer would set it in each session
 * that the client uses, where clients without a name inherit it. Call this before `client.connect()`.
 */
export function withholdApplicationName(client: Client): string {
  const driver = client as Client & { getStartupConf(): Record<string, string> };
  const { application_name: name = '', ...others } = driver.getStartupConf();
  driver.getStartupConf = () => others;
  return name;
}

async function compareBackends(
  connection: CheckedConnection,
  backend: number,
  connect: () => Promise<CheckedConnection>,
): Promise<boolean> {
  const others: CheckedConnection[] = [];
  let previous: number | undefined;
  try {
    for (let round = 0; round < ROUNDS; round++) {
      if (others.length === 2) others.shift()!.close();
      const other = await connect();
      others.push(other);
      const current = await readBackend(other);
      if (current === backend || current === previous) return false;
      // Two clients that alternate would each keep one of two rotating sessions.
      if ((await readBackend(other)) !== current || (await readBackend(connection)) !== backend) return false;
      previous = current;
    }
    return true;
  } finally {
    for (const other of others) other.close();
  }
}

async function readBackend(connection: CheckedConnection): Promise<number> {
  const results = [await connection.run(READ_BACKEND)].flat() as QueryResult<{ pid: unknown }>[];
  return Number(results.flatMap(({ rows }) => rows)[0]?.pid);
}
