// `moldau configs unset`: resets configs to their defaults.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, runs } from '../command/client-command.ts';
import { addResourceArguments, resourceOf, resourceText } from './resource-argument.ts';

export function addConfigsUnset(parent: Command): void {
  addResourceArguments(clientCommand(parent, 'unset'))
    .argument('[configs...]', 'config names')
    .option('--dry-run', 'validate without changing anything')
    .action(
      runs<{ dryRun?: boolean }>(
        async (context, options, type: string, given: string | undefined, rest: string[]) => {
          const named = type !== 'brokers';
          const remove = named || given === undefined ? rest : [given, ...rest];
          if (remove.length === 0) throw usageFailure('No config name was specified.');
          const resource = await resourceOf(context, type, named ? given : undefined);
          await (
            await context.admin()
          ).configs.alter(
            { ...resource, remove },
            { ...context.call, validateOnly: options.dryRun === true },
          );
          await context.output.show({
            data: { ...resource, remove },
            tables: [`${resourceText(resource)} ${options.dryRun === true ? 'could be changed' : 'changed'}`],
          });
        },
      ),
    );
}
