// `moldau takeover`: says that a node, or a cluster's database, is now the real one.
import type { TakeoverResponse } from '@moldau/protocol/messages/takeover';
import type { Command } from 'commander';
import { addBucketOptions } from './cluster/connection.ts';
import { type DatabaseTakeoverOptions, takeOverDatabase } from './cluster/takeover.ts';
import { addYesOption, clientCommand, commandAction, type CommandContext } from './command/client-command.ts';
import { CommandFailure, usageFailure } from './command/command-failure.ts';
import { EXIT } from './command/exit-code.ts';
import { describeLoss } from './takeover-loss.ts';

export function addTakeover(parent: Command): void {
  const command = addYesOption(clientCommand(parent, 'takeover'))
    .description(
      'Make a running node the owner of its data: a restored one, or a copy. It then runs the ' +
        'connectors and continues the backup, and the former owner becomes a drill. With --cluster, continue ' +
        'a cluster on a restored or copied database, or bring back the partitions that a failover of PostgreSQL ' +
        'has taken offline.',
    )
    .option('--dry-run', 'show what would happen, and change nothing');
  addBucketOptions(command)
    .option('--accept-data-loss', 'with --cluster: continue although acknowledged records are or may be lost')
    .action(
      commandAction<DatabaseTakeoverOptions>(async (context, options) => {
        if (options.cluster !== undefined) return await takeOverDatabase(context, options);
        if ((options.bucket ?? options.s3Endpoint ?? options.acceptDataLoss) !== undefined)
          throw usageFailure('--bucket, --s3-endpoint and --accept-data-loss require --cluster.');
        const { brokers } = context.connection;
        // A profile can list the former owner too, and the request would go to either.
        if (brokers.length > 1)
          throw usageFailure(
            `A takeover needs one address, but got ${brokers.join(', ')}.`,
            'Pass that of the new owner with -b, or use its own profile.',
          );
        await takeOverNode(context, options.dryRun === true);
      }),
    );
}

async function takeOverNode(context: CommandContext, dryRun: boolean): Promise<void> {
  const { ErrorCode } = await import('@moldau/protocol');
  const { takeoverRequest, takeoverResponse } = await import('@moldau/protocol/messages/takeover');
  const api = { request: takeoverRequest, response: takeoverResponse };
  const cluster = await context.cluster();
  const { brokers } = context.connection;
  if ((await cluster.version('any', api, context.call)) === undefined)
    throw new CommandFailure(EXIT.failed, `${brokers[0]} is not a Moldau broker, so it has no owner.`);
  const request = async (isDryRun: boolean): Promise<TakeoverResponse> => {
    const { message } = await cluster.request('any', api, { dryRun: isDryRun }, context.call);
    if (message.errorCode === ErrorCode.NONE) return message;
    throw new CommandFailure(
      EXIT.failed,
      message.errorMessage ?? 'A takeover requires ALTER on the cluster.',
    );
  };
  // A practice restore looks like the real one, and a takeover on it would stop production.
  if (!dryRun)
    await context.confirm(async () => {
      const preview = await request(true);
      const { drillReason, formerOwner } = preview;
      const effect =
        formerOwner === null
          ? 'It will run the connectors, which make their destinations match its records.'
          : `It will replace the owner at ${formerOwner}.`;
      const backup = preview.hasBackup ? '' : ' It has no --backup, and will go on without a backup.';
      const summary = `${drillReason ?? 'The broker is not a drill.'} ${effect}${backup}`;
      return [summary, ...describeLoss(preview)].join('\n');
    });
  const message = await request(dryRun);
  const { ownerEpoch, drillReason, formerOwner, backupError, pointTimeMs, discarded } = message;
  const outcome = dryRun
    ? `${drillReason ?? 'The broker is not a drill.'} Nothing was changed.`
    : `${brokers[0]} is now the owner, and runs the connectors.`;
  await context.output.show({
    data: { dryRun, ownerEpoch, drillReason, formerOwner, backupError, pointTimeMs, discarded },
    tables: [outcome, describeBackup(message, dryRun), describeLoss(message).join('\n')].filter(
      (text) => text !== '',
    ),
  });
}

function describeBackup({ hasBackup, formerOwner, backupError }: TakeoverResponse, dryRun: boolean): string {
  const advice = 'Make sure that the former owner is stopped, because it would still accept records.';
  if (!hasBackup) return `The broker has no --backup through which to tell other copies. ${advice}`;
  if (backupError !== null) return `The broker cannot claim the backup yet (${backupError}). ${advice}`;
  if (formerOwner === null) return 'The backup has no other owner.';
  return dryRun
    ? `The backup belongs to the broker at ${formerOwner}, which a takeover would make a drill.`
    : `It continues the backup. If the former owner at ${formerOwner} runs, it becomes a drill within 35 seconds.`;
}
