// `moldau topics reassign`: starts, lists or cancels partition reassignments.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import {
  clientCommand,
  addYesOption,
  commandAction,
  type CommandContext,
} from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import type { ExitCode } from '../command/exit-code.ts';
import { parseNumberList } from '../command/option-values.ts';
import { resolvePartitions } from './topic-arguments.ts';

interface ReassignOptions {
  readonly to?: readonly number[];
  readonly cancel?: boolean;
}

export function addTopicsReassign(parent: Command): void {
  addYesOption(clientCommand(parent, 'reassign [partitions...]'))
    .description(
      'Reassign the replicas of topics or single partitions (orders:3). Without --to or --cancel, ' +
        'list the reassignments in progress.',
    )
    .option('--to <ids>', 'the target brokers, preferred leader first, such as 1,2,3', parseNumberList)
    .option('--cancel', 'cancel the reassignments and restore the previous replicas')
    .action(
      commandAction<ReassignOptions>(async (context, options, partitionArgs: string[]) => {
        const { to, cancel } = options;
        if (to !== undefined && cancel === true)
          throw usageFailure('--to and --cancel cannot be used together.');
        if (to === undefined && cancel !== true) return showReassignments(context, partitionArgs);
        if (partitionArgs.length === 0)
          throw usageFailure('No partitions were specified. Pass topics, or partitions such as orders:3.');
        const admin = await context.admin();
        const partitions = await resolvePartitions(admin, partitionArgs, context.call);
        const subject = `${partitions.length} partition${partitions.length === 1 ? '' : 's'}`;
        await context.confirm(
          to === undefined
            ? `The reassignment of ${subject} will be cancelled.`
            : `${subject} will be copied to broker${to.length === 1 ? '' : 's'} ${to.join(', ')} and removed ` +
                'from other brokers.',
        );
        const replicas = to ?? null;
        const results = await admin.reassignments.alter(
          partitions.map((each) => ({ ...each, replicas })),
          context.call,
        );
        const { done, exitCode } = collectResults(
          context,
          results,
          ({ topic, partition }) => `${topic}-${partition}`,
        );
        if (done.length > 0) {
          const verb =
            to === undefined ? 'cancelled' : 'started; "moldau topics reassign" shows the progress';
          await context.output.show({
            data: done.map(({ item: { topic, partition } }) => ({ topic, partition, replicas })),
            tables: [`${done.length} reassignment${done.length === 1 ? '' : 's'} ${verb}`],
          });
        }
        return exitCode;
      }),
    );
}

async function showReassignments(
  context: CommandContext,
  partitionArgs: readonly string[],
): Promise<ExitCode | void> {
  const admin = await context.admin();
  const filter =
    partitionArgs.length === 0
      ? {}
      : { partitions: [...(await resolvePartitions(admin, partitionArgs, context.call))] };
  const reassignments = await admin.reassignments.list({ ...context.call, ...filter });
  await context.output.show({
    data: reassignments,
    tables: [
      {
        columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'replicas', 'adding', 'removing'],
        rows: reassignments.map(({ topic, partition, replicas, adding, removing }) => [
          topic,
          partition,
          replicas.join(','),
          adding.join(','),
          removing.join(','),
        ]),
        empty: 'No reassignments are in progress.',
      },
    ],
  });
}
