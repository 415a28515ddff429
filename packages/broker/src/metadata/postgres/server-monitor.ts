// Polls PostgreSQL for as long as the process runs: rechecks the durability configs, which a reload can
// change at any time, and keeps the cluster clock synchronized.
//
// Invariants: the clock is synchronized once before the monitor is returned, so the broker never runs on an
// unchecked local clock. An unsafe config stops the process. An outage does not.
import type { Clock, Timer } from '@moldau/runtime';
import type { Logger } from '../../observability/logger.ts';
import { type ConnectionLimit, CONNECTIONS_PER_PROCESS } from '../../storage/postgres/connection-check.ts';
import { type Database, DatabaseError, type Statement } from '../../storage/postgres/database.ts';
import { ClusterClock } from '../../storage/time/cluster-clock.ts';
import { JumpGuard, type JumpLimits } from '../../storage/time/jump-guard.ts';
import { ClusterError } from './cluster.ts';

// Checks the PostgreSQL configs that durability depends on and that a session cannot override.
//
// `synchronous_commit` is not checked here: every session pins it (postgres/postgres-connection.ts).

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

const POLL_MS = 1000;

export interface ServerMonitorOptions {
  readonly database: Database;
  /** This machine's clock. */
  readonly clock: Clock;
  readonly limits: JumpLimits;
  readonly logger: Logger;
  readonly onFatal: (reason: Error) => void;
}

export interface ServerMonitor {
  /** PostgreSQL's clock, guarded against jumps of that clock. */
  readonly clock: Clock;
  close(): void;
}

/** @throws ClusterError `UNSAFE`, DatabaseError (rejects) */
export async function startServerMonitor(options: ServerMonitorOptions): Promise<ServerMonitor> {
  const { database, clock: local, limits, logger, onFatal } = options;
  const clusterClock = new ClusterClock(local, logger);
  let fullPageWrites = 'on';
  const poll = async (): Promise<void> => {
    const sentAtMs = local.monotonic();
    const state = await checkServer(database);
    clusterClock.synchronize(state.nowMs, sentAtMs);
    // Only a warning: copy-on-write file systems and some managed services are safe without it.
    if (state.fullPageWrites !== 'on' && fullPageWrites === 'on') {
      logger.warn(
        { event: 'postgres.full_page_writes_off', database: database.name },
        'PostgreSQL runs with full_page_writes off, a power failure can corrupt it unless page writes are atomic',
      );
    }
    fullPageWrites = state.fullPageWrites;
  };
  await poll();
  const guard = new JumpGuard(clusterClock, limits, logger);
  // A new process has no history, so its own clock is the only second opinion.
  const wallMs = Math.min(local.now(), clusterClock.now());
  guard.resumeFrom({ wallMs, holds: [] }, "PostgreSQL's clock is far ahead of this machine's");
  let timer: Timer | undefined;
  let closed = false;
  const pollAgain = async (): Promise<void> => {
    try {
      await poll();
      // Logs a jump when it happens instead of at the next deletion.
      guard.expiryLagMs();
    } catch (error) {
      if (error instanceof ClusterError) return closed ? undefined : onFatal(error);
      // Lease renewal reports outages.
      if (!(error instanceof DatabaseError)) throw error;
    }
    schedule();
  };
  const schedule = (): void => {
    if (!closed) timer = local.setTimer(POLL_MS, () => void pollAgain());
  };
  schedule();
  return {
    clock: guard,
    close: () => {
      closed = true;
      timer?.cancel();
    },
  };
}

/**
 * Warns if the limit suffices now but not when all processes are busy. Call it once this process has a
 * session.
 *
 * @throws DatabaseError (rejects)
 */
export async function warnOfConnectionLimit(
  database: Database,
  limit: ConnectionLimit,
  logger: Logger,
): Promise<void> {
  const [live] = await database.query<{ processes: number }>({
    name: '',
    text: 'select count(*) as processes from sessions where lease_end > clock_timestamp()',
  });
  const needed = live!.processes * CONNECTIONS_PER_PROCESS;
  if (needed <= limit.value) return;
  logger.warn(
    { event: 'postgres.connection_limit_low', limit: limit.name, allowed: limit.value, needed },
    'PostgreSQL connection limit is too low for all processes of the cluster under load',
  );
}
