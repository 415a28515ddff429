// `moldau schemas register` and `moldau schemas check`. The registry decides what is compatible.

import { escapeControlChars } from '@moldau/primitives';
import type { RegistryClient } from '@moldau/schemas/client/registry-client';
import type { Command } from 'commander';
import { commandAction, type CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { wrapText } from '../output/table.ts';
import { registryCommand } from './registry-command.ts';
import {
  addFileOptions,
  type FileOptions,
  parseSubject,
  readSchemaFile,
  toDefinition,
  unless,
} from './schema-arguments.ts';

interface RegisterOptions extends FileOptions {
  readonly normalize?: boolean;
}

export function addSchemasRegister(parent: Command): void {
  schemaFileCommand(parent, 'register')
    .description(
      'Register a schema file (or - for standard input) as the next version of a subject. If the subject ' +
        'already has the schema, nothing changes.',
    )
    .action(
      commandAction<RegisterOptions>(async (context, options, argument: string, file: string) => {
        const { subject, version: given } = parseSubject(argument);
        if (given !== undefined && given !== 'latest')
          throw usageFailure('The registry assigns the version.', `Pass only the subject: ${subject}`);
        const { normalize } = options;
        const schema = await readSchemaFile(context, file, options);
        const registry = await context.registry();
        // A user who may only write can still register.
        const lookUp = () =>
          unless(
            registry.lookup(subject, toDefinition(schema), { normalize }),
            'NOT_FOUND',
            'ACCESS_DENIED',
            'REJECTED',
          );
        const existing = await lookUp();
        let registered: Awaited<ReturnType<RegistryClient['register']>>;
        try {
          registered = await registry.register(subject, toDefinition(schema), { normalize });
        } catch (error) {
          if ((error as { code?: string }).code !== 'INCOMPATIBLE' || context.output.format !== 'table')
            throw error;
          // The error has all reasons in one sentence. A check lists them.
          const result = await unless(
            registry.checkCompatibility(subject, toDefinition(schema), { normalize }),
            'ACCESS_DENIED',
          );
          if (result === undefined || result.messages.length === 0) throw error;
          const level = await findLevel(registry, subject);
          context.reportError(
            `${schema.label} was not registered. It is not compatible with ${subject}${inParentheses(level)}:`,
          );
          context.note(formatReasons(context, result.messages));
          return EXIT.failed;
        }
        const { id, guid } = registered;
        const version = registered.version ?? (await lookUp())?.version;
        const created = existing?.id !== id;
        const target = version === undefined ? subject : `${subject}@${version}`;
        await context.output.show({
          data: { subject, version, id, guid, created },
          tables: [
            `${schema.label} ${created ? 'is now' : 'is already'} registered as ${target} (id ${id}).`,
          ],
        });
        return EXIT.ok;
      }),
    );
}

export function addSchemasCheck(parent: Command): void {
  schemaFileCommand(parent, 'check')
    .description(
      'Check that a schema file is compatible with a subject, without registering it. With SUBJECT@VERSION, ' +
        `compare it with that version only. Exits with ${EXIT.different} if it is not compatible.`,
    )
    .action(
      commandAction<RegisterOptions>(async (context, options, argument: string, file: string) => {
        const { subject, version } = parseSubject(argument);
        const schema = await readSchemaFile(context, file, options);
        const registry = await context.registry();
        const isNewSubject =
          typeof version !== 'number' &&
          (await unless(registry.listVersions(subject), 'NOT_FOUND')) === undefined;
        const request = registry.checkCompatibility(subject, toDefinition(schema), {
          version,
          normalize: options.normalize,
        });
        // For a new subject, some registries validate the schema, and others respond with 404.
        const result = isNewSubject ? await unless(request, 'NOT_FOUND') : await request;
        const { isCompatible, messages } = result ?? { isCompatible: true, messages: [] };
        const level = await findLevel(registry, subject);
        const { terminal } = context;
        const verdict = isCompatible
          ? terminal.style('green', 'compatible')
          : terminal.style('red', 'not compatible');
        const summary = `${schema.label} is ${verdict} with ${argument}${inParentheses(isNewSubject ? 'it has no versions yet' : level)}`;
        await context.output.show({
          data: {
            subject,
            version,
            compatible: isCompatible,
            level,
            newSubject: isNewSubject,
            reasons: messages,
          },
          tables: messages.length === 0 ? [`${summary}.`] : [`${summary}:`, formatReasons(context, messages)],
        });
        return isCompatible ? EXIT.ok : EXIT.different;
      }),
    );
}

/** Returns the compatibility level that applies to a subject, or undefined if the user cannot read it. */
async function findLevel(registry: RegistryClient, subject: string): Promise<string | undefined> {
  const request = registry.getConfig(subject, { defaultToGlobal: true });
  return (await unless(request, 'NOT_FOUND', 'ACCESS_DENIED'))?.compatibilityLevel;
}

function inParentheses(text: string | undefined): string {
  return text === undefined ? '' : ` (${escapeControlChars(text)})`;
}

/** Formats a list with one item per reason. In a pipe or file, each reason is one line. */
function formatReasons({ terminal }: CommandContext, reasons: readonly string[]): string {
  return reasons
    .map((reason) =>
      wrapText(escapeControlChars(reason), terminal.width ?? Infinity, '    ').replace(/^ {4}/, '  - '),
    )
    .join('\n');
}

function schemaFileCommand(parent: Command, name: string): Command {
  return addFileOptions(registryCommand(parent, `${name} <subject> <file>`)).option(
    '--normalize',
    'ignore differences in order that have no meaning',
  );
}
