// `moldau acls list`.

import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { addAclOptions, toAclFilter, createAclTable, type AclOptions } from './acl-options.ts';

export function addAclsList(parent: Command): void {
  addAclOptions(clientCommand(parent, 'list')).action(
    commandAction<AclOptions>(async (context, options) => {
      const admin = await context.admin();
      const acls = await admin.acls.list(toAclFilter(options), context.call);
      await context.output.show({ data: acls, tables: [createAclTable(acls, 'No ACLs match.')] });
    }),
  );
}
