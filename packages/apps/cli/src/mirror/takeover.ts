// `moldau takeover` on a standby: a switch if the primary responds, and otherwise a failover.
import { chooseTakeover, failOverToStandby, switchToStandby } from '@moldau/mirror/standby';
import { MirrorError } from '@moldau/protocol/mirror';
import type { CommandContext } from '../command/client-command.ts';
import { toConnectOptions } from '../command/client-options.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { formatFindings, showOutcome } from './findings.ts';

interface TakeoverOptions {
  readonly dryRun?: boolean;
  readonly keepNewer?: boolean;
}

/** Resolves to undefined if the node is not a standby. */
export async function takeOverStandby(
  context: CommandContext,
  { dryRun = false, keepNewer = false }: TakeoverOptions,
): Promise<ExitCode | undefined> {
  const connection = toConnectOptions(context.connection);
  const plan = await chooseTakeover(connection, context.call).catch(rethrow);
  if (plan === undefined && keepNewer) throw usageFailure('--keep-newer applies only to a standby.');
  if (plan === undefined) return undefined;
  const { name, method } = plan;
  if (method === 'switch') return await runSwitch(context, name, dryRun);
  if (!dryRun)
    await context.confirm(async () => {
      const preview = await failOverToStandby(connection, { name, keepNewer, dryRun: true }, context.call);
      context.note(formatFindings(preview.findings));
      return 'The primary does not respond. This node will replace it, without the records that it has not copied.';
    });
  const response = await failOverToStandby(connection, { name, keepNewer, dryRun }, context.call);
  const outcome = dryRun
    ? 'The primary does not respond. Ready to fail over.'
    : 'Failed over. This node is the primary.';
  await showOutcome(context, name, response, outcome);
  return EXIT.ok;
}

async function runSwitch(context: CommandContext, name: string, dryRun: boolean): Promise<ExitCode> {
  const connection = toConnectOptions(context.connection);
  const response = await switchToStandby(connection, { name, dryRun }, context.call).catch(rethrow);
  const isBlocked = response.findings.some(({ isBlocking }) => isBlocking);
  if (response.isApplied) {
    await showOutcome(context, name, response, 'Switched without loss. This node is the primary.');
    return isBlocked ? EXIT.partial : EXIT.ok;
  }
  await showOutcome(context, name, response, isBlocked ? 'Nothing was changed.' : 'Ready to switch.');
  if (!isBlocked) return EXIT.ok;
  throw new CommandFailure(
    EXIT.failed,
    'The standby is not ready for a switch.',
    'Resolve these findings, and run the command again. To fail over instead, stop the primary first.',
  );
}

function rethrow(error: unknown): never {
  throw error instanceof MirrorError ? new CommandFailure(EXIT.failed, error.message) : error;
}
