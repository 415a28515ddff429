// `moldau topics reassign`: starts, lists or cancels partition reassignments.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, destructive, runs, type CommandContext } from '../command/client-command.ts';
import { succeeded } from '../command/outcomes.ts';
import type { ExitCode } from '../command/exit-code.ts';
import { parseNumbers } from '../values/count.ts';
import { partitionsOf } from './partition-argument.ts';

interface ReassignOptions {
  readonly to?: readonly number[];
  readonly cancel?: boolean;
}

export function addTopicsReassign(parent: Command): void {
  destructive(clientCommand(parent, 'reassign [partitions...]'))
    .description(
      'Move replicas to other brokers: of topics, or of single partitions (orders:3). Without --to and --cancel: show the moves under way.',
    )
    .option('--to <ids>', 'the brokers that are to have them, the leader first, such as 1,2,3', parseNumbers)
    .option('--cancel', 'end the moves, and go back to where the replicas were')
    .action(
      runs<ReassignOptions>(async (context, options, given: string[]) => {
        const { to, cancel } = options;
        if (to !== undefined && cancel === true) throw usageFailure('--to and --cancel exclude each other.');
        if (to === undefined && cancel !== true) return showMoves(context, given);
        if (given.length === 0)
          throw usageFailure('Which partitions? Name topics, or partitions such as orders:3.');
        const admin = await context.admin();
        const partitions = await partitionsOf(admin, given, context.call);
        const what = `${partitions.length} partition${partitions.length === 1 ? '' : 's'}`;
        await context.confirm(
          to === undefined
            ? `The moves of ${what} will be ended.`
            : `${what} will be copied to broker${to.length === 1 ? '' : 's'} ${to.join(', ')}, and removed elsewhere.`,
        );
        const replicas = to ?? null;
        const results = await admin.reassignments.alter(
          partitions.map((each) => ({ ...each, replicas })),
          context.call,
        );
        const { done, exitCode } = succeeded(
          context,
          results,
          ({ topic, partition }) => `${topic}-${partition}`,
        );
        if (done.length > 0) {
          const verb = to === undefined ? 'ended' : 'begun; "moldau topics reassign" shows how far they are';
          await context.output.show({
            data: done.map(({ item: { topic, partition } }) => ({ topic, partition, replicas })),
            tables: [`${done.length} move${done.length === 1 ? '' : 's'} ${verb}`],
          });
        }
        return exitCode;
      }),
    );
}

async function showMoves(context: CommandContext, given: readonly string[]): Promise<ExitCode | void> {
  const admin = await context.admin();
  const some =
    given.length === 0 ? {} : { partitions: [...(await partitionsOf(admin, given, context.call))] };
  const moves = await admin.reassignments.list({ ...context.call, ...some });
  await context.output.show({
    data: moves,
    tables: [
      {
        columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'replicas', 'adding', 'removing'],
        rows: moves.map(({ topic, partition, replicas, adding, removing }) => [
          topic,
          partition,
          replicas.join(','),
          adding.join(','),
          removing.join(','),
        ]),
        empty: 'Nothing is being moved.',
      },
    ],
  });
}
