// `moldau topics delete`.

import type { Command } from 'commander';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatNames } from '../output/format.ts';
import { resolveTopics, filterExistingTopics } from './topic-arguments.ts';

export function addTopicsDelete(parent: Command): void {
  addYesOption(clientCommand(parent, 'delete <topics...>'))
    .description('Delete topics and all their records, by name or pattern (test-*).')
    .action(
      commandAction(async (context, _options, topicArgs: string[]) => {
        const admin = await context.admin();
        const names = await resolveTopics(admin, topicArgs, context.call);
        await context.confirm(async () => {
          const existing = await filterExistingTopics(admin, names, context.call);
          return `${formatNames('topic', existing)} will be deleted with all records.`;
        });
        const results = await admin.topics.delete(names, context.call);
        const { done, exitCode } = collectResults(context, results, (name) => `topic ${name}`);
        const deleted = done.map(({ item }) => item);
        if (deleted.length > 0) {
          await context.output.show({
            data: { deleted },
            tables: [deleted.map((name) => `${name} deleted`).join('\n')],
          });
        }
        return exitCode;
      }),
    );
}
