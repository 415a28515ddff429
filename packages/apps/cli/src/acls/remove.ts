// `moldau acls remove`: deletes the ACLs described by a sentence such as "alice may read topic orders", or
// all ACLs that match the options.

import type { Command } from 'commander';
import type { AclFilter } from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, addYesOption, commandAction } from '../command/client-command.ts';
import { parseAclSentence } from './sentence.ts';
import { addAclOptions, toAclFilter, createAclTable, type AclOptions } from './acl-options.ts';

export function addAclsRemove(parent: Command): void {
  addAclOptions(addYesOption(clientCommand(parent, 'remove [sentence...]')))
    .option('--all', 'remove all ACLs')
    .action(
      commandAction<AclOptions & { all?: boolean }>(async (context, options, words: string[]) => {
        const filters: readonly AclFilter[] =
          words.length > 0 ? parseAclSentence(words) : [toAclFilter(options)];
        if (filters.some((filter) => Object.keys(filter).length === 0) && options.all !== true)
          throw usageFailure(
            'No ACLs were specified. Pass a sentence, at least one filter option, or --all.',
          );
        const { acls } = await context.admin();
        const found = (await Promise.all(filters.map((filter) => acls.list(filter, context.call)))).flat();
        if (found.length > 0)
          await context.confirm(`${found.length} ACL${found.length === 1 ? '' : 's'} will be removed.`);
        const removed =
          found.length === 0
            ? []
            : (await Promise.all(filters.map((filter) => acls.delete(filter, context.call)))).flat();
        await context.output.show({
          data: removed,
          tables: [
            createAclTable(removed, 'No ACLs match.'),
            ...(removed.length > 0 ? [`${removed.length} removed.`] : []),
          ],
        });
      }),
    );
}
