// `moldau topics undelete`.

import { escapeControlChars } from '@moldau/primitives';
import type { Command } from 'commander';
import { addYesOption, clientCommand, commandAction } from '../command/client-command.ts';
import { pluralize } from '../output/format.ts';

/** The time depends on the amount of data, so `--timeout` does not apply. */
const MAX_WAIT_MS = 86_400_000;

export function addTopicsUndelete(parent: Command): void {
  addYesOption(clientCommand(parent, 'undelete <topic>'))
    .description(
      'Bring back a deleted topic with its id, offsets, configs and groups. If the name is in use again, the ' +
        'newer records are appended. If the broker has purged the topic, it is read from the backup.',
    )
    .action(
      commandAction(async (context, _options, name: string) => {
        const { topics } = await context.admin();
        const deleted = (await topics.listDeleted(context.call)).filter((topic) => topic.name === name);
        if (deleted.at(-1)?.haveReadersChanged === true)
          await context.confirm(
            async () => `The ACLs of ${name} have changed. Its present readers will see the deleted records.`,
          );
        const topic = await topics.undelete(name, { ...context.call, timeout: MAX_WAIT_MS });
        const lines = [`${name} undeleted${topic.isFromBackup ? ' from the backup' : ''}`];
        const appended = topic.appended.reduce((sum, { start, end }) => sum + end - start, 0);
        if (appended > 0)
          lines.push(`The name was in use again. Appended: ${pluralize(appended, 'newer record')}.`);
        const groups = topic.repeatingGroups ?? ['(the lookup has failed)'];
        if (groups.length > 0)
          lines.push(
            'Groups that had not committed all older records, and receive the newer ones again: ' +
              escapeControlChars(groups.join(', ')),
          );
        if (deleted.length > 1)
          lines.push('An even earlier topic had this name. Run the command again to add its records.');
        await context.output.show({ data: topic, tables: [lines.join('\n')] });
      }),
    );
}
