// Polls PostgreSQL for as long as the process runs. Each poll rechecks the PostgreSQL configs that durability
// depends on, because a reload can change them at any time. Each poll also synchronizes the cluster clock,
// which follows PostgreSQL's clock.
//
// Invariants:
// - The clock is synchronized before the monitor is returned, so the broker never runs on an unchecked local
//   clock.
// - An unsafe config stops the process. A PostgreSQL outage does not.
import type { Clock, Timer } from '@moldau/runtime';
import type { Logger } from '../../instrumentation/logger.ts';
import { type ConnectionLimit, CONNECTIONS_PER_PROCESS } from '../../storage/postgres/connection-check.ts';
import { type Database, DatabaseError, type Statement } from '../../storage/postgres/database.ts';
import { HAS_REPLICATED_STORAGE } from '../../storage/postgres/synchronous-standby.ts';
import { ClusterClock } from '../../storage/time/cluster-clock.ts';
import { JumpGuard, type JumpLimits } from '../../storage/time/jump-guard.ts';
import { ClusterError } from './cluster.ts';

const SERVER_STATE: Statement = {
  name: 'server_state',
  text: `select current_setting('fsync') as fsync, current_setting('full_page_writes') as "fullPageWrites",
    ${HAS_REPLICATED_STORAGE} as "isStorageReplicated",
    (extract(epoch from clock_timestamp()) * 1000)::float8 as "nowMs"`,
};

const POLL_MS = 1000;

export interface ServerMonitorOptions {
  readonly database: Database;
  /** This machine's clock. */
  readonly clock: Clock;
  readonly limits: JumpLimits;
  /** `moldau.cluster.replicated.storage`. Default: false. */
  readonly isStorageReplicated?: boolean;
  readonly logger: Logger;
  readonly onFatal: (reason: Error) => void;
}

export interface ServerMonitor {
  /** PostgreSQL's clock, wrapped so that a sudden jump does not make data expire early. */
  readonly clock: Clock;
  close(): void;
}

/**
 * Checks the server once, then keeps polling it.
 * @throws ClusterError `DURABILITY_DISABLED` or DatabaseError, if the first check fails
 */
export async function startServerMonitor(options: ServerMonitorOptions): Promise<ServerMonitor> {
  const { database, clock: local, limits, logger, onFatal } = options;
  const clusterClock = new ClusterClock(local, logger);
  let fullPageWrites = 'on';
  const poll = async (): Promise<void> => {
    const sentAtMs = local.monotonic();
    const state = await checkServer(database, options.isStorageReplicated);
    clusterClock.synchronize(state.nowMs, sentAtMs);
    // `full_page_writes=off` causes only a warning, because copy-on-write file systems and some managed
    // services are safe without full page writes.
    if (state.fullPageWrites !== 'on' && fullPageWrites === 'on' && !state.isStorageReplicated) {
      logger.warn(
        { event: 'postgres.full_page_writes_off', database: database.name },
        'PostgreSQL runs with full_page_writes off, a power failure can corrupt it unless page writes are atomic',
      );
    }
    fullPageWrites = state.fullPageWrites;
  };
  await poll();
  const guard = new JumpGuard(clusterClock, limits, logger);
  // A new process has no earlier reading of PostgreSQL's clock, so it can detect a jump only by comparing
  // that clock with this machine's.
  const wallMs = Math.min(local.now(), clusterClock.now());
  guard.resumeFrom({ wallMs, holds: [] }, "PostgreSQL's clock is far ahead of this machine's");
  let timer: Timer | undefined;
  let closed = false;
  const pollAgain = async (): Promise<void> => {
    try {
      await poll();
      // Call `expiryLagMs` only for its side effect: a clock jump is logged now instead of when data next
      // expires.
      guard.expiryLagMs();
    } catch (error) {
      if (error instanceof ClusterError) return closed ? undefined : onFatal(error);
      // Ignore database errors here. The lease renewal already logs outages.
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
 * Warns if PostgreSQL's connection limit is too low for all processes to open their maximum number of
 * connections. Call it after this process has registered in the `sessions` table.
 * @throws DatabaseError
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

export interface ServerState {
  readonly fsync: string;
  readonly fullPageWrites: string;
  /** True if other servers store the WAL, so that this one need not sync its own files. */
  readonly isStorageReplicated: boolean;
  /** The server's clock, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
}

/**
 * Checks that the server's configs are safe, and returns them together with the server's time.
 *
 * Only the configs that a session cannot override are checked. Every session pins `synchronous_commit`
 * (postgres/postgres-connection.ts).
 *
 * @throws ClusterError `DURABILITY_DISABLED` if the server can lose acknowledged commits
 * @throws DatabaseError if the query fails
 */
export async function checkServer(database: Database, isStorageReplicated = false): Promise<ServerState> {
  const state = (await database.query<ServerState>(SERVER_STATE))[0]!;
  if (isStorageReplicated || state.isStorageReplicated) return { ...state, isStorageReplicated: true };
  if (state.fsync === 'on') return state;
  throw new ClusterError(
    'DURABILITY_DISABLED',
    `PostgreSQL ${database.name} runs with fsync off, so a power failure can lose acknowledged records. Set fsync = on, reload PostgreSQL and start the broker again. If your provider stores the WAL on other servers, set moldau.cluster.replicated.storage=true instead.`,
  );
}
