// `moldau mirror switch` and `moldau mirror failback`, which exchange the roles of a primary and its standby.
import { ErrorCode } from '@moldau/protocol';
import { MirrorError } from '@moldau/protocol/mirror';
import type { Command } from 'commander';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { toConnectOptions } from '../command/client-options.ts';
import { CommandFailure, notFound, usageFailure } from '../command/command-failure.ts';
import { createProcessSource } from '../command/connection-options.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { pluralize } from '../output/format.ts';
import { readProfiles } from '../profile/profile-store.ts';
import { DEFAULT_DEFINITION } from './define.ts';
import { type MirrorResponse, showOutcome } from './findings.ts';
import { addSourceOptions, resolveSource, type SourceOptions } from './source-options.ts';

interface SwitchOptions {
  readonly address?: string;
  readonly dryRun?: boolean;
}

type FailbackOptions = SourceOptions & { readonly save?: string; readonly dryRun?: boolean };

export function addMirrorSwitch(parent: Command): void {
  clientCommand(parent, 'switch <name>')
    .description(
      'Make this standby the primary without loss, while clients run. The former primary becomes the standby, ' +
        'and sends its clients here. The command connects to both nodes with the same credentials.',
    )
    .option('--address <host:port>', 'the advertised address at which the primary reaches this node')
    .option('--dry-run', 'check both nodes, without fencing the primary')
    .action(commandAction<SwitchOptions>(runSwitch));
}

export function addMirrorFailback(parent: Command): void {
  addSourceOptions(
    clientCommand(parent, 'failback <name>')
      .description(
        'Make this former primary the standby of the node that has failed over. The records that only this ' +
          'node has are saved to a file, and then removed.',
      )
      .option('--save <file>', 'a new file for those records, in the format of "moldau produce -F json"')
      .option('--dry-run', 'list what would be removed'),
  ).action(commandAction<FailbackOptions>(runFailback));
}

async function runSwitch(
  context: CommandContext,
  { address, dryRun }: SwitchOptions,
  name: string,
): Promise<ExitCode> {
  const { switchToStandby } = await import('@moldau/mirror/standby');
  const connection = toConnectOptions(context.connection);
  const response = await switchToStandby(connection, { name, address, dryRun }, context.call).catch(rethrow);
  if (response.isApplied) {
    await showOutcome(context, name, response, 'This node is the primary.');
    return isBlocked(response) ? EXIT.partial : EXIT.ok;
  }
  await showOutcome(
    context,
    name,
    response,
    isBlocked(response) ? 'Nothing was changed.' : 'Ready to switch.',
  );
  if (!isBlocked(response)) return EXIT.ok;
  throw new CommandFailure(
    EXIT.failed,
    `The mirror ${name} is not ready for a switch.`,
    'Resolve these findings, and run the command again.',
  );
}

async function runFailback(
  context: CommandContext,
  options: FailbackOptions,
  name: string,
): Promise<ExitCode> {
  const { save: path, dryRun = false } = options;
  const source = resolveSource(options, createProcessSource(readProfiles));
  if (source === null) throw usageFailure('A failback needs the new primary. Pass --from host:port.');
  if (path === undefined && !dryRun)
    throw usageFailure('A failback needs a file for the records that it removes. Pass --save FILE.');
  const { failBack } = await import('@moldau/mirror/standby');
  const { saveRecords } = await import('./save-records.ts');
  const response = await failBack(
    toConnectOptions(context.connection),
    {
      name,
      source,
      definition: { ...DEFAULT_DEFINITION, standby: true },
      dryRun,
      async save(records) {
        context.note(`Saved ${pluralize(await saveRecords(path!, records), 'record')} to ${path}.`);
      },
    },
    context.call,
  ).catch(rethrow);
  const outcome = isBlocked(response) ? 'This node keeps trying to follow.' : 'This node is the standby.';
  await showOutcome(context, name, response, response.isApplied ? outcome : 'Nothing was changed.');
  return isBlocked(response) ? EXIT.partial : EXIT.ok;
}

const isBlocked = ({ findings }: MirrorResponse): boolean => findings.some(({ isBlocking }) => isBlocking);

function rethrow(error: unknown): never {
  if (!(error instanceof MirrorError)) throw error;
  if (error.errorCode === ErrorCode.RESOURCE_NOT_FOUND) throw notFound(error.message);
  throw new CommandFailure(EXIT.failed, error.message);
}
