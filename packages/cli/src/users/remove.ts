// `moldau users remove`.

import type { Command } from 'commander';
import { notFound } from '../command/command-failure.ts';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatNames } from '../output/format.ts';

export function addUsersRemove(parent: Command): void {
  addYesOption(clientCommand(parent, 'remove <users...>'))
    .description('Delete all SCRAM credentials of users.')
    .action(
      commandAction(async (context, _options, names: string[]) => {
        const admin = await context.admin();
        const known = await admin.users.list(context.call);
        const unknown = names.filter((name) => !known.some(({ user }) => user === name));
        if (unknown.length > 0)
          throw notFound(
            `There is no user ${unknown.join(', ')}.`,
            '"moldau users list" lists the users. A PLAIN user of the broker\'s config must be removed there.',
          );
        await context.confirm(`${formatNames('user', names)} will no longer be able to authenticate.`);
        const users = Array.from(new Set(names), (user) => ({ user }));
        const { done, exitCode } = collectResults(
          context,
          await admin.users.delete(users, context.call),
          (user) => `user ${user}`,
        );
        const removed = done.map(({ item }) => item);
        if (removed.length > 0)
          await context.output.show({
            data: { removed },
            tables: [removed.map((name) => `${name} removed`).join('\n')],
          });
        for (const { item, value } of done) if (value) context.note(`user ${item}: ${value.warning}`);
        return done.some(({ value }) => value !== undefined) ? EXIT.partial : exitCode;
      }),
    );
}
