// `moldau connect accept-gaps` and `release`. They use the cluster and no worker, so they also apply to the
// sinks of startConnectors().

import type { Command } from 'commander';
import {
  addYesOption,
  clientCommand,
  commandAction,
  type CommandContext,
} from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

export function addConnectAcceptGaps(parent: Command): void {
  clientCommand(parent, 'accept-gaps <connector>')
    .description(
      'Accept that a destination lacks the records that were deleted before their delivery, and the current ' +
        'dead letters, which then expire. The health report no longer lists them.',
    )
    .action(
      commandAction(async (context, _options, connector: string) => {
        const gaps = await (await openSinkList(context)).acceptGaps(connector);
        if (gaps === undefined) throw unknownSink(connector);
        const accepted = gaps.map(({ topic, partition, start, end }) => ({ topic, partition, start, end }));
        const lines = accepted.map(
          ({ topic, partition, start, end }) =>
            `accepted offsets ${start} to ${end - 1} of ${topic}-${partition}`,
        );
        await context.output.show({
          data: { accepted },
          tables: [lines.join('\n') || `${connector} has no gap`],
        });
      }),
    );
}

export function addConnectRelease(parent: Command): void {
  addYesOption(clientCommand(parent, 'release <connector>'))
    .description(
      'Stop retention from waiting for a sink that no process runs any more, and forget its gaps. Deleting a ' +
        "worker's connector does that by itself. A sink that still runs is listed again within a minute.",
    )
    .action(
      commandAction(async (context, _options, connector: string) => {
        await context.confirm(`The records that ${connector} has not delivered will expire.`);
        if (!(await (await openSinkList(context)).release(connector))) throw unknownSink(connector);
        await context.output.show({ data: { released: connector }, tables: [`${connector} released`] });
      }),
    );
}

async function openSinkList(context: CommandContext) {
  const { SinkListTopic } = await import('@moldau/connect/inspect');
  return new SinkListTopic(await context.kafka(), context.signal);
}

function unknownSink(connector: string): CommandFailure {
  return new CommandFailure(EXIT.notFound, `The cluster has no record of a sink ${connector}.`);
}
