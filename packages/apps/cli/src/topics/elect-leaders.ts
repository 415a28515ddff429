// `moldau topics elect-leaders`: runs a preferred or unclean leader election.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { batchExitCode } from '../command/batch-results.ts';
import { resolvePartitions } from './topic-arguments.ts';

/** Error codes that mean that the partition does not need an election. */
const NOT_NEEDED_CODES = new Set(['ELECTION_NOT_NEEDED']);

export function addTopicsElectLeaders(parent: Command): void {
  addYesOption(clientCommand(parent, 'elect-leaders [partitions...]'))
    .description(
      'Make the preferred (first) replica the leader, for whole topics, single partitions (orders:3) or --all.',
    )
    .option('--all', 'all partitions of all topics')
    .option(
      '--unclean',
      'if no in-sync replica is available, elect an out-of-sync one; records that it lacks are lost',
    )
    .action(
      commandAction<{ all?: boolean; unclean?: boolean }>(
        async (context, options, partitionArgs: string[]) => {
          if ((options.all === true) === partitionArgs.length > 0)
            throw usageFailure(
              'Specify either --all or a list of topics and partitions (such as orders:3), but not both.',
            );
          const admin = await context.admin();
          const partitions =
            options.all === true
              ? ('all' as const)
              : await resolvePartitions(admin, partitionArgs, context.call);
          if (options.unclean === true)
            await context.confirm('Records that the new leaders do not have will be lost.');
          const type = options.unclean === true ? 'unclean' : 'preferred';
          const results = await admin.reassignments.electLeaders(type, partitions, context.call);
          const outcomes = [...results].map(({ item, error }) => ({
            ...item,
            outcome:
              error === undefined ? 'elected' : NOT_NEEDED_CODES.has(error.code) ? 'not needed' : 'failed',
            error,
          }));
          const failed = outcomes.filter(({ outcome }) => outcome === 'failed');
          for (const { topic, partition, error } of failed)
            context.reportError(error, `${topic}-${partition}`);
          const successful = outcomes.filter(({ outcome }) => outcome !== 'failed');
          if (successful.length > 0 || failed.length === 0) {
            await context.output.show({
              data: outcomes.map(({ topic, partition, outcome }) => ({ topic, partition, outcome })),
              tables: [
                {
                  columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'leader'],
                  rows: successful.map(({ topic, partition, outcome }) => [topic, partition, outcome]),
                  empty: 'No partition needed a new leader.',
                },
              ],
            });
          }
          return batchExitCode(
            successful.length,
            failed.map(({ error }) => error),
          );
        },
      ),
    );
}
