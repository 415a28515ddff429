// `moldau topics elect-leaders`: runs a preferred or unclean leader election.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, destructive, runs } from '../command/client-command.ts';
import { exitCodeFor } from '../command/outcomes.ts';
import { partitionsOf } from './partition-argument.ts';

/** Error codes which mean that the partition already has the right leader. */
const NOTHING_TO_DO = new Set(['ELECTION_NOT_NEEDED']);

export function addTopicsElectLeaders(parent: Command): void {
  destructive(clientCommand(parent, 'elect-leaders [partitions...]'))
    .description(
      'Make the preferred (first) replica the leader, for whole topics, single partitions (orders:3) or --all.',
    )
    .option('--all', 'all partitions of all topics')
    .option('--unclean', 'if no in-sync replica is available, elect an out-of-sync one; records that it lacks are lost')
    .action(
      runs<{ all?: boolean; unclean?: boolean }>(async (context, options, given: string[]) => {
        if ((options.all === true) === given.length > 0)
          throw usageFailure(
            'No partitions were specified. Pass topics, partitions such as orders:3, or --all.',
          );
        const admin = await context.admin();
        const partitions =
          options.all === true ? ('all' as const) : await partitionsOf(admin, given, context.call);
        if (options.unclean === true)
          await context.confirm('Records that the new leaders do not have will be lost.');
        const type = options.unclean === true ? 'unclean' : 'preferred';
        const results = await admin.reassignments.electLeaders(type, partitions, context.call);
        const outcomes = [...results].map(({ item, error }) => ({
          ...item,
          outcome: error === undefined ? 'elected' : NOTHING_TO_DO.has(error.code) ? 'not needed' : 'failed',
          error,
        }));
        const failed = outcomes.filter(({ outcome }) => outcome === 'failed');
        for (const { topic, partition, error } of failed) context.complain(error, `${topic}-${partition}`);
        const shown = outcomes.filter(({ outcome }) => outcome !== 'failed');
        if (shown.length > 0 || failed.length === 0) {
          await context.output.show({
            data: outcomes.map(({ topic, partition, outcome }) => ({ topic, partition, outcome })),
            tables: [
              {
                columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'leader'],
                rows: shown.map(({ topic, partition, outcome }) => [topic, partition, outcome]),
                empty: 'No partition needed a new leader.',
              },
            ],
          });
        }
        return exitCodeFor(
          shown.length,
          failed.map(({ error }) => error),
        );
      }),
    );
}
