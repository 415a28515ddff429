// `moldau dev reset`: drops the replication slots that `moldau dev` has created, and deletes its data.
//
// Invariant: the data stays while a slot remains, unless the user keeps the slots. A forgotten slot fills the
// disk of its database.

import { existsSync, rmSync } from 'node:fs';
import { hasPlaceholder } from '@moldau/primitives/config';
import type { Command } from 'commander';
import { addYesOption, commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { type CreatedSlot, CreatedSlots } from './created-slots.ts';
import { DEV_PATHS, lockDevDirectory } from './dev-directory.ts';

interface ResetOptions {
  readonly keepSlots?: boolean;
}

export function addDevReset(dev: Command): void {
  addYesOption(dev.command('reset'))
    .description('Delete the local data, and drop the replication slots that its connectors have created.')
    .option('--keep-slots', 'do not drop the slots, for example because their database is gone')
    .addHelpText('after', '\nExamples:\n  moldau dev reset --yes')
    .action(commandAction<ResetOptions>(runReset));
}

async function runReset(context: CommandContext, { keepSlots = false }: ResetOptions): Promise<void> {
  if (!existsSync(DEV_PATHS.root)) return context.note(`There is no ${DEV_PATHS.root} in ${process.cwd()}.`);
  await using stack = new AsyncDisposableStack();
  stack.use(await lockDevDirectory());
  const slots = new CreatedSlots(DEV_PATHS.slots);
  const dropped = keepSlots ? [] : slots.all;
  const drops = dropped.map((slot) => ` It drops ${describe(slot)}.`).join('');
  await context.confirm(`This deletes all records, connectors and files in ${DEV_PATHS.root}.${drops}`);
  for (const slot of dropped) {
    try {
      if (slot.config === undefined) throw new Error('moldau.yaml did not have this connector.');
      // The built-in worker rejects placeholders, so such an entry comes from a cloned repository.
      if (Object.values(slot.config).map(String).some(hasPlaceholder))
        throw new Error(`Its config in ${DEV_PATHS.slots} has a placeholder.`);
      await (await import('@moldau/cdc/verify')).dropCreatedSlot(slot.config, slot);
      slots.remove(slot);
      context.note(`Dropped ${describe(slot)}.`);
    } catch (error) {
      context.reportError(new CommandFailure(EXIT.failed, (error as Error).message), slot.connector);
    }
  }
  for (const slot of slots.all)
    context.note(`To drop ${describe(slot)}, run: SELECT pg_drop_replication_slot('${slot.slot}');`);
  if (slots.all.length > 0 && !keepSlots)
    throw new CommandFailure(
      EXIT.failed,
      'A replication slot was not dropped, so the local data was kept.',
      'Retry, or drop the slot yourself and pass --keep-slots.',
    );
  rmSync(DEV_PATHS.root, { recursive: true });
  context.note(`Deleted ${DEV_PATHS.root}.`);
}

const describe = ({ slot, database }: CreatedSlot): string =>
  `the replication slot ${slot} of the database ${database}`;
