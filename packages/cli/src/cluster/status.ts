// `moldau cluster status`: who takes part in a cluster, who leads, and what its records take and cost. It asks PostgreSQL, not the brokers.

import { Option, type Command } from 'commander';
import type { ClusterStatus, ProcessStatus } from '@moldau/broker/status/cluster-status.ts';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeRandom } from '@moldau/runtime/node/node-random.ts';
import { localCommand, runs } from '../command/client-command.ts';
import { notFound, usageFailure } from '../command/command-failure.ts';
import type { View } from '../output/output.ts';
import { bytesText, countText, durationText, timeText } from '../output/number-text.ts';

/** Amazon's list prices for S3 Standard in us-east-1, in dollars. */
const PRICE = { putsBy1000: 0.005, gigabyteMonth: 0.023 };

interface StatusOptions {
  readonly cluster?: string;
}

export function addClusterStatus(parent: Command): void {
  localCommand(parent, 'status')
    .description(
      'Show the processes of a cluster with their leases, the brokers with what they lead, and what the records take in PostgreSQL and in the object store.',
    )
    .addOption(
      new Option('--cluster <url>', 'the PostgreSQL of the cluster, postgres://user@host/database').env(
        'MOLDAU_CLUSTER',
      ),
    )
    .action(
      runs<StatusOptions>(async ({ output }, { cluster }) => {
        if (cluster === undefined)
          throw usageFailure('Which cluster?', 'Name its PostgreSQL with --cluster or MOLDAU_CLUSTER.');
        await output.show(shown(await read(cluster)));
      }),
    );
}

async function read(url: string): Promise<ClusterStatus> {
  const { openPostgres } = await import('@moldau/broker/database/postgres-database.ts');
  const { clusterStatus } = await import('@moldau/broker/status/cluster-status.ts');
  const clock = new NodeClock({ holdsProcess: true });
  const database = await openPostgres({ url, clock });
  try {
    const status = await clusterStatus(database, { clock, random: new NodeRandom() });
    if (status === undefined)
      throw notFound(
        `There is no cluster in PostgreSQL ${database.name}.`,
        'The first "moldau serve --cluster" makes one.',
      );
    return status;
  } finally {
    await database.close();
  }
}

function unopenedText({
  unopened,
  unopenedNames,
}: Pick<ProcessStatus, 'unopened' | 'unopenedNames'>): string {
  if (unopened === null) return 'not told';
  if (unopened === 0) return 'none';
  return `${countText(unopened)}: ${unopenedNames.join(', ')}${unopened > unopenedNames.length ? ', ...' : ''}`;
}

function shown(status: ClusterStatus): View {
  const { storage, processes } = status;
  const putsUsd = (storage.objectsWritten / 1000) * PRICE.putsBy1000;
  const monthUsd = ((storage.bytes - storage.inlineBytes) / 1e9) * PRICE.gigabyteMonth;
  const since = storage.countedSinceMs === null ? '' : ` since ${timeText(storage.countedSinceMs)}`;
  const right = { align: 'right' } as const;
  return {
    data: { ...status, cost: { writtenObjectsUsd: putsUsd, storageUsdAMonth: monthUsd } },
    tables: [
      {
        columns: [
          { head: 'process', shrinkTo: 15 },
          'brokers',
          { head: 'program', shrinkTo: 10 },
          { head: 'lease', ...right },
          { head: 'changes behind', ...right },
          { head: 'leads, but has not open', shrinkTo: 23 },
        ],
        rows: processes.map(({ host, brokerIds, program, leaseMs, behind, ...process }) => [
          host,
          brokerIds.join(', '),
          program,
          leaseMs < 0 ? `over for ${durationText(-leaseMs)}` : durationText(leaseMs),
          behind,
          unopenedText(process),
        ]),
      },
      {
        columns: ['broker', { head: 'address', shrinkTo: 20 }, 'rack', { head: 'leads', ...right }],
        rows: status.brokers.map(({ id, address, rack, leads }) => [id, address, rack, leads]),
      },
      {
        fields: [
          ['cluster', status.clusterId],
          ['topics', countText(status.topics)],
          ['partitions', `${countText(status.partitions)}, ${countText(status.leaderless)} without a leader`],
          ['records', `${bytesText(storage.bytes)}, of them ${bytesText(storage.inlineBytes)} in PostgreSQL`],
          ['rows', countText(storage.rows)],
          [
            'objects',
            `${countText(storage.objects)}, and ${countText(storage.endedObjects)} about to be removed`,
          ],
          ['database', bytesText(storage.databaseBytes)],
          ['written', `${countText(storage.objectsWritten)} objects${since}: $${putsUsd.toFixed(2)}`],
          ['storage', `$${monthUsd.toFixed(2)} a month, at Amazon's list price`],
        ],
      },
    ],
  };
}
