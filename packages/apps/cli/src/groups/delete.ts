// `moldau groups delete`.

import type { Command } from 'commander';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { noSuchGroup } from '../command/command-failure.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatNames } from '../output/format.ts';

export function addGroupsDelete(parent: Command): void {
  addYesOption(clientCommand(parent, 'delete <groups...>'))
    .description('Delete empty groups and their committed offsets.')
    .action(
      commandAction(async (context, _options, names: string[]) => {
        const admin = await context.admin();
        await context.confirm(async () => {
          const all = await admin.groups.list(context.call);
          const existing = names.filter((name) => all.some(({ group }) => group === name));
          if (existing.length === 0) throw noSuchGroup(...names);
          return `${formatNames('group', existing)} will be deleted, including committed offsets.`;
        });
        const results = await admin.groups.delete(names, context.call);
        const { done, exitCode } = collectResults(context, results, (name) => `group ${name}`);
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
