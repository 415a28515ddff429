// `moldau schemas diff`: prints a unified diff of two schemas.
//
// Invariant: both sides are printed in the canonical form of their language first, so formatting and
// comments, which a registry does not store, are not reported as changes.

import type { SchemaLanguage, SchemaType } from '@moldau/schemas/language';
import type { Command } from 'commander';
import { structuredPatch } from 'diff';
import { commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure, notFound, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { integerInRange } from '../command/option-values.ts';
import type { Terminal, TextStyle } from '../output/terminal.ts';
import { registryCommand } from './registry-command.ts';
import {
  addFileOptions,
  type FileOptions,
  type LoadedSchema,
  loadSchema,
  parseSchemaArgument,
  resolveSchema,
  withSchema,
} from './schema-arguments.ts';
import { formatReference, indentSchema, visibleText } from './schema-text.ts';

/** The time of a diff grows with the square of the number of changed lines. */
const MAX_CHANGED_LINES = 20_000;

const LANGUAGES: Readonly<Record<SchemaType, () => Promise<Pick<SchemaLanguage, 'parse'>>>> = {
  AVRO: async () => (await import('@moldau/schemas/avro/avro-language')).avroLanguage,
  PROTOBUF: async () => (await import('@moldau/schemas/protobuf/protobuf-language')).protobufLanguage,
  JSON: async () => (await import('@moldau/schemas/json-schema/json-schema-language')).jsonSchemaLanguage,
};

const STYLES: Readonly<Record<string, TextStyle>> = { '+': 'green', '-': 'red', '@': 'cyan' };

interface DiffOptions extends FileOptions {
  readonly unified: number;
  readonly exitCode?: boolean;
}

export function addSchemasDiff(parent: Command): void {
  addFileOptions(registryCommand(parent, 'diff <schema> [other]'))
    .description(
      'Show the differences between two schemas, each given as SUBJECT, SUBJECT@VERSION, id:ID or a file. With ' +
        'one argument, show what that version changed. Formatting and comments are ignored.',
    )
    .option('-U, --unified <n>', 'lines of context', integerInRange(0), 3)
    .option('--exit-code', `exit with ${EXIT.different} if the schemas differ`)
    .action(
      commandAction<DiffOptions>(async (context, options, first: string, second: string | undefined) => {
        const [from, to] = await loadPair(context, options, first, second);
        const texts = [await comparableText(context, from), await comparableText(context, to)] as const;
        const patch = structuredPatch('', '', ...texts, undefined, undefined, {
          context: options.unified,
          maxEditLength: MAX_CHANGED_LINES,
        });
        if (patch === undefined)
          throw new CommandFailure(
            EXIT.failed,
            `${from.label} and ${to.label} differ in more than ${MAX_CHANGED_LINES} lines.`,
            '"moldau schemas get" prints a schema for another diff tool.',
          );
        const different = patch.hunks.length > 0;
        const lines = patch.hunks.flatMap((hunk) => [
          `@@ -${hunk.oldStart},${hunk.oldLines} +${hunk.newStart},${hunk.newLines} @@`,
          ...hunk.lines,
        ]);
        if (different) lines.unshift(`--- ${from.label}`, `+++ ${to.label}`);
        await context.output.show({
          data: { from: from.label, to: to.label, different, diff: lines.join('\n') },
          tables: [
            different ? colorize(lines, context.terminal) : `${from.label} and ${to.label} are the same.`,
          ],
        });
        return different && options.exitCode === true ? EXIT.different : EXIT.ok;
      }),
    );
}

async function loadPair(
  context: CommandContext,
  options: FileOptions,
  first: string,
  second: string | undefined,
): Promise<readonly [LoadedSchema, LoadedSchema]> {
  const argument = parseSchemaArgument(first);
  if (second !== undefined) {
    const other = parseSchemaArgument(second);
    const from = await loadSchema(context, argument, options);
    const to = await loadSchema(context, other, options);
    if (options.reference !== undefined) return [from, to];
    // A file usually has the references of the version that it is compared with.
    if ('file' in other) return [from, { ...from, ...to, references: from.references }];
    return ['file' in argument ? { ...to, ...from, references: to.references } : from, to];
  }
  if (!('subject' in argument))
    throw usageFailure(`There is nothing to compare ${first} with.`, 'Pass a second schema.');
  const to = await loadSchema(context, argument);
  const versions = await (await context.registry()).listVersions(argument.subject);
  const version = versions.findLast((each) => each < to.version!);
  if (version === undefined)
    throw notFound(`${to.label} has no previous version.`, '"moldau schemas get" prints the schema.');
  return [await loadSchema(context, { ...argument, version }), to];
}

async function comparableText(context: CommandContext, loaded: LoadedSchema): Promise<string> {
  const { schemaType, references } = loaded;
  const source = await resolveSchema(context, loaded);
  const language = await LANGUAGES[schemaType]();
  const schema = withSchema(loaded, () => language.parse(source, { isNew: false }).canonical());
  const lines = references.map((reference) => `// reference ${formatReference(reference)}\n`).sort();
  return `${lines.join('')}${indentSchema({ schema, schemaType })}\n`;
}

function colorize(lines: readonly string[], terminal: Terminal): string {
  return lines
    .map((line, index) => {
      const style = index < 2 ? 'bold' : STYLES[line.charAt(0)];
      const text = visibleText(line, terminal);
      return style === undefined ? text : terminal.style(style, text);
    })
    .join('\n');
}
