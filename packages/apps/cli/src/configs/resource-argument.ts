// Parses the config resource of a command line: `topic orders`, `broker 1`, `brokers` (the cluster-wide
// default), `group billing`, `client-metrics slow-clients` or `broker-logger 1`.

import { Argument, type Command } from 'commander';
import { RESOURCE_TYPES, type ConfigResource } from '@moldau/client/admin';
import { expectBrokers } from '../brokers/expect-brokers.ts';
import type { CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';

export function addResourceArguments(command: Command): Command {
  return command
    .addArgument(new Argument('<type>', 'the resource type').choices([...RESOURCE_TYPES, 'brokers']))
    .addArgument(new Argument('[name]', 'the resource name or broker id; omit it for "brokers"'));
}

/**
 * Converts the `type` and `name` arguments to a config resource.
 * @throws CommandFailure if the name is missing or invalid, or if the broker does not exist
 */
export async function parseResource(
  context: CommandContext,
  type: string,
  name: string | undefined,
): Promise<ConfigResource> {
  if (type === 'brokers') {
    if (name !== undefined)
      throw usageFailure(
        '"brokers" is the cluster-wide default and takes no name. For one broker, use "broker 1".',
      );
    return { type: 'broker', name: '' };
  }
  if (name === undefined) throw usageFailure(`The ${type} name is missing. Specify it after "${type}".`);
  if (type.startsWith('broker')) {
    if (!/^\d+$/.test(name))
      throw usageFailure(`Expected a broker id, but got "${name}".`, '"moldau brokers list" shows the ids.');
    await expectBrokers(context, [Number(name)]);
  }
  return { type: type as ConfigResource['type'], name };
}

export function formatResource({ type, name }: ConfigResource): string {
  return name === '' ? 'all brokers' : `${type} ${name}`;
}
