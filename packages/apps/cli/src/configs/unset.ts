// `moldau configs unset`: resets configs to their defaults.

import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { addResourceArguments, parseResource, formatResource } from './resource-argument.ts';

export function addConfigsUnset(parent: Command): void {
  addResourceArguments(clientCommand(parent, 'unset'))
    .argument('[configs...]', 'config names')
    .option('--dry-run', 'validate without changing anything')
    .action(
      commandAction<{ dryRun?: boolean }>(
        async (context, options, type: string, operand: string | undefined, rest: string[]) => {
          const takesName = type !== 'brokers';
          const remove = takesName || operand === undefined ? rest : [operand, ...rest];
          if (remove.length === 0) throw usageFailure('No config name was specified.');
          const resource = await parseResource(context, type, takesName ? operand : undefined);
          await (
            await context.admin()
          ).configs.alter(
            { ...resource, remove },
            { ...context.call, validateOnly: options.dryRun === true },
          );
          await context.output.show({
            data: { ...resource, remove },
            tables: [
              `${formatResource(resource)} ${options.dryRun === true ? 'would be changed (dry run)' : 'changed'}`,
            ],
          });
        },
      ),
    );
}
