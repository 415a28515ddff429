// `moldau topics delete`.

import type { Command } from 'commander';
import { clientCommand, destructive, runs } from '../command/client-command.ts';
import { succeeded } from '../command/outcomes.ts';
import { namesText } from '../output/names-text.ts';
import { chosenTopics, existingTopics } from './chosen-topics.ts';

export function addTopicsDelete(parent: Command): void {
  destructive(clientCommand(parent, 'delete <topics...>'))
    .description('Delete topics and all their records, by name or pattern (test-*).')
    .action(
      runs(async (context, _options, given: string[]) => {
        const admin = await context.admin();
        const names = await chosenTopics(admin, given, context.call);
        await context.confirm(async () => {
          const existing = await existingTopics(admin, names, context.call);
          return `${namesText('topic', existing)} will be deleted with all records.`;
        });
        const results = await admin.topics.delete(names, context.call);
        const { done, exitCode } = succeeded(context, results, (name) => `topic ${name}`);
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
