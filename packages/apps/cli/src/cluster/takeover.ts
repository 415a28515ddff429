// `moldau takeover`: shows which acknowledged offsets a restored or stale database lacks, and makes
// that database the owner of the bucket. Brokers can use a bucket only with the database that owns it.
import type { TakeoverReport } from '@moldau/storage-tools/recovery';
import type { CommandContext } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatCount } from '../output/format.ts';
import type { View } from '../output/output.ts';
import { withClusterAndBucket, type BucketOptions } from './connection.ts';
import { describeMissingSecrets, readIdentity, withNotice } from './identity.ts';

export interface DatabaseTakeoverOptions extends BucketOptions {
  readonly dryRun?: boolean;
  readonly acceptDataLoss?: boolean;
}

/** Resolves to false, without a change, if the cluster is a standby. */
export async function takeOverDatabase(
  { output }: CommandContext,
  options: DatabaseTakeoverOptions,
): Promise<boolean> {
  const { takeOver } = await import('@moldau/storage-tools/recovery');
  const acceptDataLoss = options.acceptDataLoss === true;
  const [report, notice] = await withClusterAndBucket(
    options,
    async (context) =>
      [
        await takeOver(context, acceptDataLoss, options.dryRun),
        await describeMissingSecrets(await readIdentity(context.database)),
      ] as const,
  );
  if (report.outcome === 'standby') return false;
  await output.show(withNotice(toView(report), notice));
  if (report.outcome === 'in-use')
    throw new CommandFailure(
      EXIT.failed,
      `Brokers are running on this database, on ${report.runningHosts.join(', ')}. Nothing was changed.`,
      'Stop them, then run the command again.',
    );
  if (report.outcome === 'needs-acceptance')
    throw usageFailure(
      'Acknowledged records are or may be lost. Nothing was changed.',
      'Use the up-to-date database if it still exists. Otherwise add --accept-data-loss.',
    );
  return true;
}

function toView(report: TakeoverReport): View {
  if (report.outcome === 'already-owner')
    return { data: report, tables: ['This database already owns the bucket.'] };
  const right = { align: 'right' } as const;
  const lost = {
    title: 'Acknowledged offsets that this database lacks',
    empty: 'None are known.',
    columns: [
      'topic',
      ...['partition', 'first', 'last', 'count'].map((head) => ({ head, ...right })),
      'note',
    ],
    rows: report.lost.map(({ topic, topicId, partition, fromOffset, toOffset }) => [
      topic ?? topicId,
      partition,
      fromOffset ?? 0,
      toOffset - 1,
      toOffset - (fromOffset ?? 0),
      fromOffset === undefined ? 'not in this database' : '',
    ]),
  };
  const generations = {
    fields: [
      ['generation of the database', formatCount(report.databaseGeneration)],
      ['generation of the bucket', formatCount(report.bucketGeneration)],
    ] as const,
  };
  const lossSummary = report.lossless
    ? 'The old cluster was shut down, and this database has everything that it acknowledged.'
    : 'The list may be incomplete: it can lack the offsets that the old cluster acknowledged in its ' +
      'last seconds. Changes to topics, configs, users and ACLs made after this database was copied ' +
      'are lost too.';
  const doneMessage =
    'This database now owns the bucket, and leader epochs were raised. Start the brokers. The ' +
    `objects that only the old cluster referenced (${formatCount(report.orphanedObjects)}) will be ` +
    'deleted after the grace period.';
  return {
    data: report,
    tables: [
      generations,
      ...(report.lossless ? [] : [lost]),
      lossSummary,
      ...(report.outcome === 'done' ? [doneMessage] : []),
    ],
  };
}
