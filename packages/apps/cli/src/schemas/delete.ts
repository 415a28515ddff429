// `moldau schemas delete`.
//
// Invariant: `@latest` is resolved before the confirmation, so the command deletes the version that it named.

import type { RegistryClient } from '@moldau/schemas/client/registry-client';
import type { Command } from 'commander';
import { batchExitCode } from '../command/batch-results.ts';
import { addYesOption, commandAction } from '../command/client-command.ts';
import { CommandFailure, explainError } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { registryCommand } from './registry-command.ts';
import { parseSubject, unless } from './schema-arguments.ts';

interface Target {
  readonly subject: string;
  /** Undefined for the whole subject. */
  readonly version: number | undefined;
}

export function addSchemasDelete(parent: Command): void {
  addYesOption(registryCommand(parent, 'delete <subjects...>'))
    .description(
      'Delete subjects with all their versions, or single versions (SUBJECT@VERSION). After the default soft ' +
        'delete, consumers can still read existing records.',
    )
    .option('--permanent', 'also remove the schemas, so that their records can no longer be decoded')
    .action(
      commandAction<{ permanent?: boolean }>(async (context, { permanent = false }, args: string[]) => {
        const registry = await context.registry();
        const targets: Target[] = [];
        for (const { subject, version } of [...new Set(args)].map(parseSubject))
          targets.push({
            subject,
            version: version === 'latest' ? (await registry.getVersion(subject)).version : version,
          });
        await context.confirm(async () => {
          const names = await Promise.all(targets.map((target) => describe(registry, target, permanent)));
          return permanent
            ? `${names.join(', ')} will be deleted permanently. Records that use these schemas may become unreadable.`
            : `${names.join(', ')} will be soft-deleted.`;
        });
        const deleted: { subject: string; versions: number[] }[] = [];
        const lines: string[] = [];
        const errors: unknown[] = [];
        for (const target of targets)
          try {
            deleted.push({ subject: target.subject, versions: await remove(registry, target, permanent) });
            lines.push(`${label(target)} ${permanent ? 'deleted permanently' : 'soft-deleted'}`);
          } catch (error) {
            context.signal.throwIfAborted();
            errors.push(error);
            context.reportError(error, label(target));
          }
        if (deleted.length > 0)
          await context.output.show({ data: { deleted, permanent }, tables: [lines.join('\n')] });
        return batchExitCode(deleted.length, errors);
      }),
    );
}

function label({ subject, version }: Target): string {
  return version === undefined ? subject : `${subject}@${version}`;
}

/** @throws RegistryError if the target does not exist */
async function describe(registry: RegistryClient, target: Target, deleted: boolean): Promise<string> {
  if (target.version !== undefined) {
    await registry.getVersion(target.subject, target.version, { deleted });
    return label(target);
  }
  const { length } = await registry.listVersions(target.subject, { deleted });
  return `${target.subject} (${length} version${length === 1 ? '' : 's'})`;
}

/** Returns the deleted versions. */
async function remove(
  registry: RegistryClient,
  { subject, version }: Target,
  permanent: boolean,
): Promise<number[]> {
  const send = async (options: { readonly permanent: boolean }): Promise<number[]> =>
    version === undefined
      ? registry.deleteSubject(subject, options)
      : [await registry.deleteVersion(subject, version, options)];
  if (!permanent) return send({ permanent });
  // A registry requires a soft delete first. It responds with 404 if that has already happened.
  const softDeleted = await unless(send({ permanent: false }), 'NOT_FOUND');
  try {
    return await send({ permanent });
  } catch (error) {
    if (softDeleted === undefined) throw error;
    throw new CommandFailure(EXIT.failed, `Only the soft delete succeeded. ${explainError(error).message}`);
  }
}
