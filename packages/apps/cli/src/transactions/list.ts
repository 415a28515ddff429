// `moldau transactions list`: lists transactions, or finds hanging ones with --hanging.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { collectList, parseDuration } from '../command/option-values.ts';
import { formatDuration, formatTimestamp } from '../output/format.ts';

export function addTransactionsList(parent: Command): void {
  clientCommand(parent, 'list')
    .option(
      '-s, --state <state>',
      'only transactions in this state (Ongoing, …); may be repeated',
      collectList,
    )
    .option('--hanging', 'find transactions that are open in a partition but unknown to their coordinator')
    .option('--older-than <duration>', 'with --hanging: only those open for longer than this', parseDuration)
    .action(
      commandAction<{ state?: readonly string[]; hanging?: boolean; olderThan?: number }>(
        async (context, options) => {
          const admin = await context.admin();
          if (options.hanging === true) {
            const olderThan = options.olderThan === undefined ? {} : { olderThan: options.olderThan };
            const hanging = await admin.transactions.findHanging({ ...context.call, ...olderThan });
            await context.output.show({
              data: hanging,
              tables: [
                {
                  columns: [
                    { head: 'topic', shrinkTo: 20 },
                    'partition',
                    'producer',
                    'start',
                    'last record',
                    { head: 'age', align: 'right' },
                  ],
                  rows: hanging.map(({ topic, partition, producerId, startOffset, lastTimestamp }) => [
                    topic,
                    partition,
                    producerId,
                    startOffset,
                    formatTimestamp(lastTimestamp),
                    formatDuration(Date.now() - lastTimestamp),
                  ]),
                  empty: 'There are no hanging transactions.',
                },
                ...(hanging.length > 0
                  ? ['Abort one with "moldau transactions abort TOPIC PARTITION --start OFFSET".']
                  : []),
              ],
            });
            return;
          }
          const states = options.state === undefined ? {} : { states: options.state };
          const all = await admin.transactions.list({ ...context.call, ...states });
          await context.output.show({
            data: all,
            tables: [
              {
                columns: [{ head: 'transactional id', shrinkTo: 20 }, 'state', 'producer', 'coordinator'],
                rows: all.map(({ transactionalId, state, producerId, coordinator }) => [
                  transactionalId,
                  state,
                  producerId,
                  coordinator,
                ]),
                empty: 'There are no transactional ids.',
              },
            ],
          });
        },
      ),
    );
}
