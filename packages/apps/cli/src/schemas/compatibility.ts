// `moldau schemas compatibility`: shows and changes the compatibility level and policy.

import type { CompatibilityLevel, RegistryClient } from '@moldau/schemas/client/registry-client';
import type { CompatibilityPolicy } from '@moldau/schemas/language';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { registryCommand } from './registry-command.ts';
import { unless } from './schema-arguments.ts';

const LEVELS: Readonly<Record<CompatibilityLevel, string>> = {
  BACKWARD: "a new version must read the latest version's records",
  BACKWARD_TRANSITIVE: 'a new version must read the records of all versions',
  FORWARD: "the latest version must read a new version's records",
  FORWARD_TRANSITIVE: "all versions must read a new version's records",
  FULL: "a new version and the latest version must read each other's records",
  FULL_TRANSITIVE: "a new version and all versions must read each other's records",
  NONE: 'every change is allowed',
};

interface CompatibilityOptions {
  readonly set?: CompatibilityLevel;
  readonly policy?: CompatibilityPolicy;
  readonly reset?: boolean;
}

export function addSchemasCompatibility(parent: Command): void {
  registryCommand(parent, 'compatibility [subject]')
    .description(
      "Show or change the compatibility level and policy of a subject, or the registry's defaults.",
    )
    .addOption(caseInsensitiveChoice('--set <level>', 'set the level', Object.keys(LEVELS)))
    .addOption(
      caseInsensitiveChoice(
        '--policy <policy>',
        'set the policy; lenient lets a JSON Schema add and remove optional properties, and lossless rejects changes that can alter values',
        ['LOSSLESS', 'STRICT', 'LENIENT'],
      ),
    )
    .addOption(
      new Option('--reset', 'remove the whole config, so that the defaults apply').conflicts([
        'set',
        'policy',
      ]),
    )
    .action(
      commandAction<CompatibilityOptions>(async (context, options, subject: string | undefined) => {
        if (
          /^(?:(?:BACKWARD|FORWARD|FULL)(?:_TRANSITIVE)?|NONE)$/.test(subject ?? '') &&
          options.set === undefined
        )
          throw usageFailure(`${subject} is a level, not a subject.`, `To set it, pass --set ${subject}.`);
        const registry = await context.registry();
        if (options.reset === true) await unless(registry.deleteConfig(subject), 'NOT_FOUND');
        if ((options.set ?? options.policy) !== undefined)
          await registry.setConfig(subject, {
            ...(options.set && { compatibilityLevel: options.set }),
            ...(options.policy && { compatibilityPolicy: options.policy }),
          });
        const { level, policy, inherited } = await readConfig(registry, subject);
        if (options.policy !== undefined && policy !== options.policy)
          throw new CommandFailure(
            EXIT.failed,
            `The registry did not apply the policy ${options.policy}. It probably has no compatibility policies.`,
          );
        await context.output.show({
          data: { subject, level, policy: policy ?? 'STRICT', inherited },
          tables: [
            {
              fields: [
                [
                  'scope',
                  subject === undefined
                    ? 'all subjects (default)'
                    : `${subject}${inherited ? ' (inherited)' : ''}`,
                ],
                [
                  'level',
                  level !== undefined && Object.hasOwn(LEVELS, level) ? `${level}: ${LEVELS[level]}` : level,
                ],
                ['policy', policy ?? 'STRICT'],
              ],
            },
          ],
        });
      }),
    );
}

/** Returns the config that applies. `inherited` is true for a subject without a config of its own. */
async function readConfig(registry: RegistryClient, subject: string | undefined) {
  const own = await unless(registry.getConfig(subject), 'NOT_FOUND');
  const effective =
    (await unless(registry.getConfig(subject, { defaultToGlobal: true }), 'NOT_FOUND')) ??
    (await registry.getConfig());
  return {
    level: effective.compatibilityLevel,
    policy: effective.compatibilityPolicy,
    inherited: own === undefined,
  };
}

/** The help lists `full-transitive`. The option also accepts `FULL_TRANSITIVE`, and has that as its value. */
function caseInsensitiveChoice(flags: string, description: string, choices: readonly string[]): Option {
  const names = choices.map((choice) => choice.toLowerCase().replaceAll('_', '-'));
  return new Option(flags, description).choices(names).argParser((text) => {
    const choice = text.toUpperCase().replaceAll('-', '_');
    if (choices.includes(choice)) return choice;
    throw new InvalidArgumentError(`Allowed choices are ${names.join(', ')}.`);
  });
}
