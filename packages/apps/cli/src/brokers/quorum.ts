// `moldau brokers quorum`: shows the members of the metadata quorum and their lag.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { formatDuration } from '../output/format.ts';

export function addBrokersQuorum(parent: Command): void {
  clientCommand(parent, 'quorum').action(
    commandAction(async (context) => {
      const admin = await context.admin();
      const quorum = await admin.quorum.describe(context.call);
      const { leader, leaderEpoch, highWatermark, voters, observers } = quorum;
      const now = Date.now();
      const row = (role: string) => (each: (typeof voters)[number]) => [
        each.id,
        each.id === leader ? 'leader' : role,
        each.logEndOffset,
        Math.max(0, highWatermark - each.logEndOffset),
        // The leader does not fetch from other members, so `lastCaughtUp` does not apply to it.
        each.id === leader || each.lastCaughtUp === undefined
          ? undefined
          : `${formatDuration(Math.max(0, now - each.lastCaughtUp))} ago`,
      ];
      await context.output.show({
        data: quorum,
        tables: [
          {
            fields: [
              ['leader', leader],
              ['epoch', leaderEpoch],
              ['committed', highWatermark],
            ],
          },
          {
            columns: ['id', 'role', 'end', 'lag', 'caught up'],
            rows: [...voters.map(row('voter')), ...observers.map(row('observer'))],
          },
        ],
      });
    }),
  );
}
