// `moldau topics delete-records`: deletes the oldest records of one partition (KIP-107).

import type { Command } from 'commander';
import { addYesOption, clientCommand, commandAction } from '../command/client-command.ts';
import { integerInRange } from '../command/option-values.ts';

export function addTopicsDeleteRecords(parent: Command): void {
  addYesOption(clientCommand(parent, 'delete-records <topic>'))
    .requiredOption('-p, --partition <n>', 'the partition', integerInRange(0))
    .requiredOption('--before <offset>', 'the offset of the first record to keep', integerInRange(0))
    .action(
      commandAction<{ partition: number; before: number }>(
        async (context, { partition, before }, topic: string) => {
          const admin = await context.admin();
          await context.confirm(
            `The records of ${topic}-${partition} before offset ${before} will be deleted.`,
          );
          const { startOffset } = await admin.topics.deleteRecords(
            { topic, partition, before },
            context.call,
          );
          await context.output.show({
            data: { topic, partition, startOffset },
            tables: [`${topic}-${partition} now starts at offset ${startOffset}`],
          });
        },
      ),
    );
}
