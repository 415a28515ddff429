// `moldau acls list`.

import type { Command } from 'commander';
import { clientCommand, runs } from '../command/client-command.ts';
import { addRuleOptions, filterOf, rulesTable, type RuleOptions } from './rule-options.ts';

export function addRulesList(parent: Command): void {
  addRuleOptions(clientCommand(parent, 'list')).action(
    runs<RuleOptions>(async (context, options) => {
      const admin = await context.admin();
      const acls = await admin.acls.list(filterOf(options), context.call);
      await context.output.show({ data: acls, tables: [rulesTable(acls, 'No ACLs match.')] });
    }),
  );
}
