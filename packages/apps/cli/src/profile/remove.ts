// `moldau profile remove`.

import type { Command } from 'commander';
import { notFound } from '../command/command-failure.ts';
import { localCommand, commandAction } from '../command/client-command.ts';
import { readProfiles, writeProfiles } from './profile-store.ts';

export function addProfileRemove(parent: Command): void {
  localCommand(parent, 'remove <name>').action(
    commandAction(async ({ output }, _options, name: string) => {
      const { use, profiles } = readProfiles();
      if (profiles[name] === undefined) {
        throw notFound(`There is no profile ${name}.`, '"moldau profile list" lists the profiles.');
      }
      const rest = Object.fromEntries(Object.entries(profiles).filter(([each]) => each !== name));
      writeProfiles(use === undefined || use === name ? { profiles: rest } : { use, profiles: rest });
      await output.show({ data: { removed: name }, tables: [`Profile ${name} was removed.`] });
    }),
  );
}
