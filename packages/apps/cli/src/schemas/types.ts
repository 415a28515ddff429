// `moldau schemas types`: prints the TypeScript types of a schema's values.

import { generateTypes } from '@moldau/schemas/typescript/generate-types';
import { type Command, Option } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { registryCommand } from './registry-command.ts';
import {
  addFileOptions,
  type FileOptions,
  loadSchema,
  parseSchemaArgument,
  readText,
  resolveSchema,
  withSchema,
} from './schema-arguments.ts';
import { visibleText } from './schema-text.ts';

interface TypesOptions extends FileOptions {
  readonly longs: 'bigint' | 'number';
  readonly name?: string;
}

export function addSchemasTypes(parent: Command): void {
  addFileOptions(registryCommand(parent, 'types <schema>'))
    .description(
      'Print TypeScript types for the serdes of @moldau/registry. The schema is SUBJECT, SUBJECT@VERSION, id:ID ' +
        'or a file. A file needs no registry, and its references can be files too.',
    )
    .option('--name <name>', "the name of the main type (default: the schema's name or title)")
    .addOption(
      new Option('--longs <type>', 'the type of 64-bit integers; pass the same option to the serde')
        .choices(['bigint', 'number'])
        .default('bigint'),
    )
    .action(
      commandAction<TypesOptions>(async (context, options, argument: string) => {
        const references = Object.entries(options.reference ?? {});
        const files = references.filter(([, text]) => 'file' in parseSchemaArgument(text));
        const reference = Object.fromEntries(references.filter((entry) => !files.includes(entry)));
        const schema = await loadSchema(context, parseSchemaArgument(argument), { ...options, reference });
        const resolved = await resolveSchema(context, schema);
        const local = await Promise.all(
          files.map(async ([name, file]) => ({ name, text: await readText(file) })),
        );
        const source = { ...resolved, references: [...resolved.references, ...local] };
        const types = withSchema(schema, () =>
          generateTypes(source, { origin: schema.label, name: options.name, longs: options.longs }),
        );
        await context.output.show({
          data: { schema: schema.label, types },
          tables: [visibleText(types.trimEnd(), context.terminal)],
        });
      }),
    );
}
