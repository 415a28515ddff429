// `moldau users list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';

export function addUsersList(parent: Command): void {
  clientCommand(parent, 'list').action(
    commandAction(async (context) => {
      const users = await (await context.admin()).users.list(context.call);
      await context.output.show({
        data: users,
        tables: [
          {
            columns: [{ head: 'user', shrinkTo: 20 }, 'mechanism', 'iterations'],
            rows: users.flatMap(({ user, credentials }) =>
              credentials.map(({ mechanism, iterations }) => [user, mechanism, iterations]),
            ),
            empty: 'There are no users with SCRAM passwords.',
          },
        ],
      });
    }),
  );
}
