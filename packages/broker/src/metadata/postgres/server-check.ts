// Checks the PostgreSQL configs that durability depends on and that a session cannot override.
//
// `synchronous_commit` is not checked here: every session pins it (database/postgres-connection.ts).
import type { Database, Statement } from '../../database/database.ts';
import { ClusterError } from './cluster.ts';

export interface ServerState {
  readonly fsync: string;
  readonly fullPageWrites: string;
  /** The server's clock, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
}

const SERVER_STATE: Statement = {
  name: 'server_state',
  text: `select current_setting('fsync') as fsync, current_setting('full_page_writes') as "fullPageWrites",
    (extract(epoch from clock_timestamp()) * 1000)::float8 as "nowMs"`,
};

/** @throws ClusterError `UNSAFE` if the server can lose acknowledged commits, DatabaseError (rejects) */
export async function checkServer(database: Database): Promise<ServerState> {
  const [state] = await database.query<ServerState>(SERVER_STATE);
  if (state!.fsync === 'on') return state!;
  throw new ClusterError(
    'UNSAFE',
    `PostgreSQL ${database.name} runs with fsync off, so a power failure can lose acknowledged records. Set fsync = on, reload PostgreSQL and start the broker again.`,
  );
}
