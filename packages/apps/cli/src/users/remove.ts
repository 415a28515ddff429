// `moldau users remove`.

import type { Command } from 'commander';
import { notFound } from '../command/command-failure.ts';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { collectResults } from '../command/batch-results.ts';
import { formatNames } from '../output/format.ts';
import { staticPasswordWarning } from './static-password.ts';

interface RemoveOptions {
  readonly keepStaticPassword?: boolean;
}

export function addUsersRemove(parent: Command): void {
  addYesOption(clientCommand(parent, 'remove <users...>'))
    .description('Delete users. Their passwords in sasl.jaas.config stop working too.')
    .option('--keep-static-password', "leave the users' PLAIN passwords in sasl.jaas.config valid")
    .action(
      commandAction<RemoveOptions>(async (context, { keepStaticPassword = false }, names: string[]) => {
        const admin = await context.admin();
        const scope = keepStaticPassword ? ' with SCRAM' : '';
        await context.confirm(
          `${formatNames('user', names)} will no longer be able to authenticate${scope}.`,
        );
        const users = Array.from(new Set(names), (user) => ({ user, keepStaticPassword }));
        // A user of sasl.jaas.config is not listed, so only the deletion shows whether a user exists.
        const results = await admin.users.delete(users, context.call);
        if ([...results].every(({ error }) => error?.code === 'RESOURCE_NOT_FOUND'))
          throw notFound(
            `There is no user ${names.join(', ')}.`,
            '"moldau users list" lists the SCRAM users.',
          );
        const { done, exitCode } = collectResults(context, results, (user) => `user ${user}`);
        for (const { item, value } of done)
          if (!keepStaticPassword && !value.overridesStaticPassword)
            context.note(staticPasswordWarning(item));
        const removed = done.map(({ item }) => item);
        if (removed.length > 0)
          await context.output.show({
            data: { removed },
            tables: [removed.map((name) => `${name} removed`).join('\n')],
          });
        return exitCode;
      }),
    );
}
