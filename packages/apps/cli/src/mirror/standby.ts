// `moldau standby token`, `replay` and `remove`.
import { STANDBY_MIRROR } from '@moldau/protocol/mirror';
import type { Command } from 'commander';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatTimestamp } from '../output/format.ts';
import { sendOperation, showOutcome } from './findings.ts';

/** A replay reads all that the primary has received since the failover. */
const REPLAY_TIMEOUT_MS = 3_600_000;

export function addStandbyToken(parent: Command): void {
  clientCommand(parent, 'token')
    .description(
      'Print a token for "moldau serve --secure --standby-of HOST --join-token-file FILE". It admits one ' +
        'standby within an hour, and gives it the CA key and the admin password.',
    )
    .action(
      commandAction(async (context) => {
        const { createJoinToken } = await import('@moldau/mirror/join');
        const data = await createJoinToken(await context.cluster(), context.call);
        await context.output.show({ data, tables: [data.token] });
        context.note(
          `Keep this token as secret as the CA key. It expires at ${formatTimestamp(data.expiresAt)}, and ` +
            '"moldau standby remove" revokes it.',
        );
      }),
    );
}

export function addStandbyReplay(parent: Command): void {
  clientCommand(parent, 'replay')
    .description(
      'On a former primary: write the records that a failover has lost to the primary. It omits those that ' +
        'the primary has, so you can repeat it.',
    )
    .option('--dry-run', 'count the records, without writing them')
    .action(
      commandAction<{ readonly dryRun?: boolean }>(async (context, { dryRun = false }) => {
        const { alterMirror, describeMirrors } = await import('@moldau/mirror/admin');
        const cluster = await context.cluster();
        const mirrors = await describeMirrors(cluster, context.call);
        const name =
          mirrors.find(({ definition, tookOverAtMs }) => definition.standby && tookOverAtMs < 0)?.name ??
          STANDBY_MIRROR;
        const call = { ...context.call, timeout: REPLAY_TIMEOUT_MS };
        const response = await alterMirror(cluster, { name, operation: 'replay', dryRun }, call);
        const kinds = new Set(response.findings.map(({ kind }) => kind));
        let outcome = 'This node has no records to replay. Only a former primary saves any.';
        if (kinds.has('replayed')) outcome = dryRun ? 'Nothing was changed.' : 'The replay is complete.';
        if (kinds.has('replay-failed')) outcome = 'Resolve these failures, and run the command again.';
        await showOutcome(context, name, response, outcome);
        return kinds.has('replay-failed') ? EXIT.partial : EXIT.ok;
      }),
    );
}

export function addStandbyRemove(parent: Command): void {
  clientCommand(parent, 'remove')
    .description(
      'On the primary: stop waiting for the standbys and the former primary that are not running. It deletes ' +
        'their users, and revokes all unused join tokens.',
    )
    .action(
      commandAction(async (context) => {
        const response = await sendOperation(context, { name: STANDBY_MIRROR, operation: 'retire' });
        await showOutcome(context, STANDBY_MIRROR, response, 'Unused join tokens are revoked.');
      }),
    );
}
