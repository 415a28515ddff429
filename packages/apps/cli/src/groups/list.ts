// `moldau groups list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { collectList } from '../command/option-values.ts';
import { fetchGroupHealth, formatProgress } from './health.ts';

export function addGroupsList(parent: Command): void {
  clientCommand(parent, 'list')
    .option(
      '-s, --state <state>',
      'only groups in this state (Stable, Empty, …); may be repeated',
      collectList,
    )
    .option('-q, --quiet', 'print names only')
    .action(
      commandAction<{ state?: readonly string[]; quiet?: boolean }>(async (context, options) => {
        const admin = await context.admin();
        const states = options.state === undefined ? {} : { states: options.state };
        const groups = [...(await admin.groups.list({ ...context.call, ...states }))].sort((a, b) =>
          a.group < b.group ? -1 : 1,
        );
        if (options.quiet === true && context.output.format === 'table') {
          void context.output.write(groups.map(({ group }) => `${group}\n`).join(''));
          return;
        }
        const health = await fetchGroupHealth(context);
        await context.output.show({
          data: groups.map((group) => ({ ...group, health: health?.get(group.group) })),
          tables: [
            {
              columns: [
                { head: 'group', shrinkTo: 20 },
                'state',
                'type',
                'protocol',
                { head: 'coordinator', align: 'right' },
                ...(health === undefined ? [] : ['progress']),
              ],
              rows: groups.map(({ group, state, type, protocolType, coordinator }) => [
                group,
                state,
                type,
                protocolType,
                coordinator,
                ...(health === undefined ? [] : [formatProgress(health.get(group))]),
              ]),
              empty: 'There are no groups.',
            },
          ],
        });
      }),
    );
}
