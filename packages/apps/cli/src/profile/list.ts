// `moldau profile list`.

import type { Command } from 'commander';
import { commandAction, localCommand } from '../command/client-command.ts';
import { readProfiles, withoutSecrets } from './profile-store.ts';

export function addProfileList(parent: Command): void {
  localCommand(parent, 'list').action(
    commandAction(async ({ output }) => {
      const { use, profiles } = readProfiles();
      const all = Object.entries(profiles).sort(([a], [b]) => (a < b ? -1 : 1));
      await output.show({
        data: all.map(([name, profile]) => ({ name, inUse: name === use, ...withoutSecrets(profile) })),
        tables: [
          {
            columns: ['', 'name', { head: 'brokers', shrinkTo: 20 }, 'tls', 'sasl', 'user'],
            rows: all.map(([name, { brokers, tls, sasl }]) => [
              name === use ? '*' : ' ',
              name,
              brokers.join(','),
              tls !== undefined,
              sasl?.mechanism,
              sasl?.user,
            ]),
            empty: 'There are no profiles; "moldau profile add" adds one.',
          },
        ],
      });
    }),
  );
}
