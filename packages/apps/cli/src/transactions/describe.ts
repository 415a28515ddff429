// `moldau transactions describe`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatDuration, formatTimestamp } from '../output/format.ts';

export function addTransactionsDescribe(parent: Command): void {
  clientCommand(parent, 'describe <transactional-ids...>').action(
    commandAction(async (context, _options, ids: string[]) => {
      const admin = await context.admin();
      const { done, exitCode } = collectResults(
        context,
        await admin.transactions.describe(ids, context.call),
        (id) => `transactional id ${id}`,
      );
      const found = done.map(({ value }) => value);
      if (found.length > 0) {
        await context.output.show({
          data: found,
          tables: found.map((each) => ({
            fields: [
              ['transactional id', each.transactionalId],
              ['state', each.state],
              ['producer', `${each.producerId}, epoch ${each.producerEpoch}`],
              ['timeout', formatDuration(each.timeout)],
              ['open since', each.startedAt === undefined ? null : formatTimestamp(each.startedAt)],
              [
                'partitions',
                each.partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(', '),
              ],
            ],
          })),
        });
      }
      return exitCode;
    }),
  );
}
