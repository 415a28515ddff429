// A real PgBouncer in front of one database, and an application that shares its sessions. PgBouncer is
// installed from Debian if it is missing.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually, freePort } from '@moldau/runtime/test-support';
import pg from 'pg';
import { debianCommand } from './missing-tool.ts';
import { stimulusDelay } from './stimulus-delay.ts';

const PROGRAM = '/usr/sbin/pgbouncer';
/** PgBouncer lends its most recent session first, so these include every session that a command has used. */
const WATCHED_SESSIONS = 5;
const READ_SESSION_STATE = `
  select name || ' = ' || setting as state from pg_settings
  union all select 'prepared ' || name from pg_prepared_statements
  union all select 'cursor ' || name from pg_cursors where name <> ''
  union all select 'listens to ' || pg_listening_channels()
  union all select 'advisory lock ' || objid from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()
  union all select 'temporary ' || relname from pg_class where relnamespace = pg_my_temp_schema()`;

export interface PgBouncer extends Disposable {
  /** Returns the URL of the database through the named pool. */
  poolUrl(pool: string): string;
}

interface PgBouncerOptions {
  /** The direct URL of the database. */
  readonly url: string;
  readonly directory: string;
  /** PgBouncer's parameters for each pool, such as `pool_mode=session`. */
  readonly pools: Readonly<Record<string, string>>;
  /** Further lines of the section `[pgbouncer]`. */
  readonly config?: readonly string[];
}

export async function startPgBouncer({
  url,
  directory,
  pools,
  config = [],
}: PgBouncerOptions): Promise<PgBouncer> {
  await debianCommand(PROGRAM);
  const port = await freePort();
  const server = new URL(url);
  const target = `host=127.0.0.1 port=${server.port} user=postgres dbname=${server.pathname.slice(1)}`;
  const file = join(directory, `pgbouncer-${port}.ini`);
  const lines = [
    '[databases]',
    ...Object.entries(pools).map(([name, parameters]) => `${name} = ${target} ${parameters}`),
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
    ...config,
  ];
  await writeFile(file, `${lines.join('\n')}\n`);
  // PgBouncer does not run as root.
  const user = process.getuid?.() === 0 ? ['-u', 'nobody'] : [];
  const child = spawn(PROGRAM, [...user, file], { stdio: 'ignore' });
  const stop = (): void => void child.kill('SIGKILL');
  process.once('exit', stop);
  const poolUrl = (pool: string): string => `postgres://postgres@127.0.0.1:${port}/${pool}`;
  await eventually(
    async () => {
      if (child.exitCode === null) await (await connect(poolUrl(Object.keys(pools)[0]!))).end();
    },
    { awaitsReadiness: true },
  );
  assert.equal(child.exitCode, null, 'PgBouncer has exited');
  return { poolUrl, [Symbol.dispose]: stop };
}

/**
 * Runs `work`, and checks that the sessions of a pool in transaction mode have the same settings, prepared
 * statements, cursors, channels, advisory locks and temporary tables before, during and after it.
 */
export async function withUnchangedSessions<T>(poolUrl: string, work: () => Promise<T>): Promise<T> {
  await using cleanup = new AsyncDisposableStack();
  const clients = await Promise.all(Array.from({ length: WATCHED_SESSIONS }, () => connect(poolUrl)));
  for (const client of clients) cleanup.defer(() => client.end());
  const readState = async (): Promise<Set<string>> => {
    // Open transactions have different sessions.
    await Promise.all(clients.map((client) => client.query('begin')));
    const results = await Promise.all(
      clients.map((client) => client.query<{ state: string }>(READ_SESSION_STATE)),
    );
    await Promise.all(clients.map((client) => client.query('commit')));
    return new Set(results.flatMap(({ rows }) => rows.map(({ state }) => state)));
  };
  const before = await readState();
  const result = work();
  const ended = result.then(
    () => true,
    () => true,
  );
  for (let hasEnded = false; !hasEnded;) {
    hasEnded = await Promise.race([ended, stimulusDelay(200).then(() => false)]);
    assert.deepEqual(
      [...(await readState()).symmetricDifference(before)],
      [],
      "the application's sessions differ",
    );
  }
  return await result;
}

async function connect(url: string): Promise<pg.Client> {
  const client = new pg.Client(url).on('error', () => {});
  await client.connect();
  return client;
}
