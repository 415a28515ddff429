// `moldau topics empty`: deletes all current records of topics. The topics remain, and offsets are not reset.

import type { Command } from 'commander';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { batchExitCode } from '../command/batch-results.ts';
import { formatNames } from '../output/format.ts';
import { resolveTopics, filterExistingTopics } from './topic-arguments.ts';

export function addTopicsEmpty(parent: Command): void {
  addYesOption(clientCommand(parent, 'empty <topics...>'))
    .description('Delete all current records of topics. The topics remain, and offsets are not reset.')
    .action(
      commandAction(async (context, _options, topicArgs: string[]) => {
        const admin = await context.admin();
        const names = await resolveTopics(admin, topicArgs, context.call);
        await context.confirm(async () => {
          const existing = await filterExistingTopics(admin, names, context.call);
          return `All records of ${formatNames('topic', existing).replace(/^Topic/, 'topic')} will be deleted.`;
        });
        const emptied: { topic: string; partition: number; startOffset: number }[] = [];
        const errors: unknown[] = [];
        for (const name of names) {
          try {
            for (const { item, value, error } of await admin.topics.empty(name, context.call)) {
              if (error === undefined) emptied.push({ ...item, startOffset: value.startOffset });
              else {
                errors.push(error);
                context.reportError(error, `${item.topic}-${item.partition}`);
              }
            }
          } catch (error) {
            errors.push(error);
            context.reportError(error, `topic ${name}`);
          }
        }
        if (emptied.length > 0) {
          await context.output.show({
            data: emptied,
            tables: [
              {
                columns: [{ head: 'topic', shrinkTo: 20 }, 'partition', 'start offset'],
                rows: emptied.map(({ topic, partition, startOffset }) => [topic, partition, startOffset]),
              },
            ],
          });
        }
        return batchExitCode(emptied.length, errors);
      }),
    );
}
