// Options and connections (PostgreSQL and the bucket) shared by the `moldau cluster` commands.

import { Option } from 'commander';
import type { Database } from '@moldau/broker/database/database.ts';
import type { Clock, Random } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { notFound, usageFailure } from '../command/command-failure.ts';

export interface ClusterDatabase {
  readonly database: Database;
  readonly clock: Clock;
  readonly random: Random;
}

export function clusterOption(): Option {
  return new Option('--cluster <url>', 'the cluster\'s PostgreSQL URL, postgres://user@host/database').env(
    'MOLDAU_CLUSTER',
  );
}

/** Runs `work` and closes the connection. @throws CommandFailure if the database holds no cluster */
export async function withClusterDatabase<Result>(
  url: string | undefined,
  work: (deps: ClusterDatabase) => Promise<Result>,
): Promise<Result> {
  if (url === undefined)
    throw usageFailure('No cluster was specified.', 'Pass its PostgreSQL URL with --cluster or MOLDAU_CLUSTER.');
  const { openPostgres } = await import('@moldau/broker/database/postgres-database.ts');
  const { hasCluster } = await import('@moldau/broker/status/cluster-status.ts');
  const clock = new NodeClock({ keepAlive: true });
  const database = await openPostgres({ url, clock });
  try {
    if (!(await hasCluster(database))) {
      throw notFound(
        `There is no cluster in PostgreSQL ${database.name}.`,
        'The first "moldau serve --cluster" creates one.',
      );
    }
    return await work({ database, clock, random: new NodeRandom() });
  } finally {
    await database.close();
  }
}
