// `moldau cluster status`: shows a cluster's processes, leaders, storage usage and cost. It queries
// PostgreSQL, not the brokers.

import type { Command } from 'commander';
import type { ClusterStatus, ProcessStatus } from '@moldau/storage-tools/status';
import { localCommand, commandAction } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import type { View } from '../output/output.ts';
import { formatByteSize, formatCount, formatDuration, formatTimestamp } from '../output/format.ts';
import { clusterOption, withClusterDatabase } from './connection.ts';

/** List prices of S3 Standard in us-east-1, in US dollars. */
const PRICE = { per1000Puts: 0.005, gigabyteMonth: 0.023 };

const NO_STANDBY =
  'Warning: PostgreSQL has no synchronous standby. A failover can lose acknowledged records. ' +
  'synchronous_standby_names must name a physical standby that every commit waits for, and must match no ' +
  'logical reader. If your provider replicates the storage, set moldau.cluster.replicated.storage=true.';

interface StatusOptions {
  readonly cluster?: string;
  readonly probe: boolean;
}

export function addClusterStatus(parent: Command): void {
  localCommand(parent, 'status')
    .description(
      "Show the cluster's processes and leases, the number of partitions that each broker leads, and " +
        'the storage used in PostgreSQL and object storage. Each broker tests its write and read ' +
        'paths. Exits with 1 if there is a problem.',
    )
    .addOption(clusterOption())
    .option('--no-probe', 'only read PostgreSQL: do not have the brokers test their write and read paths')
    .action(
      commandAction<StatusOptions>(async ({ output }, { cluster, probe }) => {
        const { clusterStatus, probeProblems, statusProblems } = await import('@moldau/storage-tools/status');
        return withClusterDatabase(cluster, async ({ database, clock, random }) => {
          const problemsFromProbe = probe ? await probeProblems(database, clock) : [];
          const status = (await clusterStatus(database, { clock, random }))!;
          const problems = [...statusProblems(status), ...problemsFromProbe];
          await output.show(toView(status, problems));
          return problems.length > 0 ? EXIT.failed : EXIT.ok;
        });
      }),
    );
}

function formatUnopened({
  unopened,
  unopenedNames,
}: Pick<ProcessStatus, 'unopened' | 'unopenedNames'>): string {
  if (unopened === null) return 'unknown';
  if (unopened === 0) return 'none';
  return `${formatCount(unopened)}: ${unopenedNames.join(', ')}${unopened > unopenedNames.length ? ', ...' : ''}`;
}

function toView(status: ClusterStatus, problems: readonly string[]): View {
  const { storage, processes } = status;
  const putsUsd = (storage.objectsWritten / 1000) * PRICE.per1000Puts;
  const monthUsd = ((storage.bytes - storage.inlineBytes) / 1e9) * PRICE.gigabyteMonth;
  const since = storage.countedSinceMs === null ? '' : ` since ${formatTimestamp(storage.countedSinceMs)}`;
  const inline = storage.hasBucket ? `including ${formatByteSize(storage.inlineBytes)}` : 'all';
  const bucketFields = [
    [
      'objects',
      `${formatCount(storage.objects)}, and ${formatCount(storage.endedObjects)} awaiting deletion`,
    ],
    ['written', `${formatCount(storage.objectsWritten)} objects${since}: $${putsUsd.toFixed(2)}`],
    ['storage', `$${monthUsd.toFixed(2)} per month at S3 list prices`],
  ] as const;
  const cost = storage.hasBucket ? { writtenObjectsUsd: putsUsd, storageUsdAMonth: monthUsd } : null;
  const right = { align: 'right' } as const;
  return {
    data: { ...status, problems, cost },
    tables: [
      {
        columns: [
          { head: 'process', shrinkTo: 15 },
          'brokers',
          { head: 'program', shrinkTo: 10 },
          'commit',
          { head: 'lease', ...right },
          { head: 'metadata lag', ...right },
          { head: 'unopened partitions', shrinkTo: 23 },
        ],
        rows: processes.map(({ host, brokerIds, program, commit, leaseMs, behind, ...process }) => [
          host,
          brokerIds.join(', '),
          program,
          commit ?? 'unknown',
          leaseMs < 0 ? `expired ${formatDuration(-leaseMs)} ago` : formatDuration(leaseMs),
          behind,
          formatUnopened(process),
        ]),
      },
      {
        columns: ['broker', { head: 'address', shrinkTo: 20 }, 'rack', { head: 'leads', ...right }],
        rows: status.brokers.map(({ id, address, rack, leads }) => [id, address, rack, leads]),
      },
      {
        fields: [
          ['cluster', status.clusterId],
          ['topics', formatCount(status.topics)],
          [
            'partitions',
            `${formatCount(status.partitions)}, ${formatCount(status.leaderless)} without a leader`,
          ],
          ['records', `${formatByteSize(storage.bytes)}, ${inline} in PostgreSQL`],
          ['rows', formatCount(storage.rows)],
          ['database', formatByteSize(storage.databaseBytes)],
          ...(storage.hasBucket ? bucketFields : []),
        ],
      },
      ...(status.synchronousStandby ? [] : [NO_STANDBY]),
      ...(problems.length > 0 ? [problems.map((problem) => `✗ ${problem}`).join('\n')] : []),
    ],
  };
}
