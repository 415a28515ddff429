// `moldau schemas get`.

import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { registryCommand } from './registry-command.ts';
import { loadSchema, parseRegistered } from './schema-arguments.ts';
import { formatReference, indentSchema, visibleText } from './schema-text.ts';

export function addSchemasGet(parent: Command): void {
  registryCommand(parent, 'get <schema>')
    .description(
      'Print a schema, given as SUBJECT, SUBJECT@VERSION or id:ID. A pipe or file gets only the text of the schema.',
    )
    .option('--deleted', 'also find a soft-deleted version')
    .action(
      commandAction<{ deleted?: boolean }>(async (context, options, argument: string) => {
        const { label: _label, ...schema } = await loadSchema(context, parseRegistered(argument), options);
        const fields = Object.entries({
          subject: schema.subject,
          version: schema.version,
          id: schema.id,
          guid: schema.guid,
          type: schema.schemaType,
          references: schema.references.map(formatReference).join(', ') || undefined,
        }).filter(([, value]) => value !== undefined);
        const text = visibleText(indentSchema(schema), context.terminal);
        await context.output.show({
          data: schema,
          tables: context.terminal.interactive ? [{ fields }, text] : [text],
        });
      }),
    );
}
