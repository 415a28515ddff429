// `moldau profile use`.

import type { Command } from 'commander';
import { notFound } from '../command/command-failure.ts';
import { localCommand, commandAction } from '../command/client-command.ts';
import { readProfiles, writeProfiles } from './profile-store.ts';

export function addProfileUse(parent: Command): void {
  localCommand(parent, 'use [name]')
    .description('Set the default profile. Without a name, clear the default.')
    .action(
      commandAction(async ({ output }, _options, name: string | undefined) => {
        const { profiles } = readProfiles();
        if (name !== undefined && profiles[name] === undefined) {
          throw notFound(`There is no profile ${name}.`, '"moldau profile list" lists the profiles.');
        }
        writeProfiles(name === undefined ? { profiles } : { use: name, profiles });
        await output.show({
          data: { use: name ?? null },
          tables: [
            name === undefined ? 'There is no default profile now.' : `Profile ${name} is now the default.`,
          ],
        });
      }),
    );
}
