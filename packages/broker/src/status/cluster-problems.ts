// Decides whether a cluster is healthy. `moldau cluster status` exits non-zero if there is any problem.
import type { Clock } from '@moldau/runtime';
import { DatabaseError, type Database } from '../database/database.ts';
import { requestHealth } from '../metadata/postgres/health-requests.ts';
import type { ClusterStatus } from './cluster-status.ts';

const UNDEFINED_COLUMN = '42703';

/** Problems that are visible in PostgreSQL's tables. */
export function statusProblems({
  processes,
  leaderless,
  blocked,
}: Pick<ClusterStatus, 'processes' | 'leaderless' | 'blocked'>): string[] {
  const problems: string[] = [];
  if (blocked !== null) problems.push(`This database does not own its bucket. ${blocked}`);
  if (processes.every(({ leaseMs }) => leaseMs < 0)) problems.push('No broker is running.');
  else if (leaderless > 0) problems.push(`Partitions without a leader: ${leaderless}.`);
  for (const process of processes) {
    if (process.leaseMs < 0) problems.push(`${label(process)}: the lease has expired.`);
    else if ((process.unopened ?? 0) > 0) {
      problems.push(
        `${label(process)}: leads partitions that it cannot serve yet (${process.unopenedNames.join(', ')}). If this lasts, see its log and "moldau cluster repair".`,
      );
    }
  }
  return problems;
}

/**
 * Asks every live process to check its write and read paths.
 *
 * @throws DatabaseError only for errors that are not a finding about the cluster
 */
export async function probeProblems(database: Database, clock: Clock): Promise<string[]> {
  try {
    return (await requestHealth(database, clock)).flatMap((result) =>
      (result.problems ?? ['did not respond to the storage check']).map(
        (text) => `${label(result)}: ${text}`,
      ),
    );
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    const cause =
      error.sqlState === UNDEFINED_COLUMN ? 'the brokers run an older version of Moldau' : error.message;
    return [`The storage check could not run (--no-probe skips it): ${cause}`];
  }
}

function label({
  host,
  brokerIds,
}: {
  readonly host: string;
  readonly brokerIds: readonly number[];
}): string {
  return `Broker ${brokerIds.join(', ')} on ${host}`;
}
