// Polls PostgreSQL for as long as the process runs: rechecks the durability configs, which a reload can
// change at any time, and keeps the cluster clock synchronized.
//
// Invariants: the clock is synchronized once before the monitor is returned, so the broker never runs on an
// unchecked local clock. An unsafe config stops the process. An outage does not.
import type { Clock, Timer } from '@moldau/runtime';
import { CONNECTIONS_PER_PROCESS, type ConnectionLimit } from '../../database/connection-check.ts';
import { DatabaseError, type Database } from '../../database/database.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { ClusterClock } from '../../time/cluster-clock.ts';
import { JumpGuard, type JumpLimits } from '../../time/jump-guard.ts';
import { ClusterError } from './cluster.ts';
import { checkServer } from './server-check.ts';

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
 * Warns if the limit suffices now but not when all processes are busy. Call it once this process has a session.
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
