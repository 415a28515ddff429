// `moldau groups export`: prints committed offsets as CSV (topic,partition,offset) for `groups seek --to
// file:…`.

import type { Command } from 'commander';
import { notFound } from '../command/command-failure.ts';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { formatOffsets } from './offsets-file.ts';

export function addGroupsExport(parent: Command): void {
  clientCommand(parent, 'export <group>')
    .description(
      "Print a group's committed offsets as topic,partition,offset lines. Restore them with: moldau " +
        'groups seek GROUP --to file:FILE',
    )
    .action(
      commandAction(async (context, _options, group: string) => {
        const { output, call } = context;
        const { offsets } = await (await context.admin()).groups.export(group, call);
        if (offsets.length === 0)
          throw notFound(
            `Group ${group} has no committed offsets.`,
            '"moldau groups list" lists the groups.',
          );
        const sorted = offsets.toSorted((a, b) =>
          a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
        );
        if (output.format === 'table') void output.write(formatOffsets(sorted));
        else await output.show({ data: { group, offsets: sorted }, tables: [] });
      }),
    );
}
