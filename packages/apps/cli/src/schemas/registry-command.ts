// The options that all `moldau schemas` commands have.

import { type Command, Option } from 'commander';
import { localCommand } from '../command/client-command.ts';
import { parseDuration } from '../command/option-values.ts';
import { addRegistryOptions, REGISTRY_HELP_GROUP } from '../command/registry-options.ts';

/** Adds a subcommand that connects to a schema registry, but not to brokers. */
export function registryCommand(parent: Command, nameAndArguments: string): Command {
  const command = addRegistryOptions(localCommand(parent, nameAndArguments));
  for (const option of [
    new Option('--profile <name>', 'connect with this profile (env: MOLDAU_PROFILE)'),
    new Option('--timeout <duration>', 'request timeout, such as 10s').argParser(parseDuration),
  ])
    command.addOption(option.helpGroup(REGISTRY_HELP_GROUP));
  return command;
}
