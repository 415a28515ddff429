// `moldau profile show`.

import type { Command } from 'commander';
import { commandAction, localCommand } from '../command/client-command.ts';
import { notFound, usageFailure } from '../command/command-failure.ts';
import { type ProfileTls, readProfiles, withoutSecrets } from './profile-store.ts';

export function addProfileShow(parent: Command): void {
  localCommand(parent, 'show [name]')
    .description('Show the named profile, or the default profile, without its password.')
    .action(
      commandAction(async ({ output }, _options, named: string | undefined) => {
        const { use, profiles } = readProfiles();
        const name = named ?? use;
        if (name === undefined) throw usageFailure('There is no default profile. Specify a name.');
        const profile = profiles[name];
        if (profile === undefined)
          throw notFound(`There is no profile ${name}.`, '"moldau profile list" lists the profiles.');
        const { brokers, clientId, timeout, tls, sasl, registry } = withoutSecrets(profile);
        await output.show({
          data: { name, inUse: name === use, ...withoutSecrets(profile) },
          tables: [
            {
              fields: [
                ['name', name],
                ['default', name === use],
                ['brokers', brokers.join(', ')],
                ['client id', clientId],
                ['timeout', timeout === undefined ? undefined : `${timeout} ms`],
                ['tls', describeTls(tls)],
                ['sasl', sasl?.mechanism],
                ['user', sasl?.user],
                ['password from', describePasswordSource(sasl)],
                ['registry', registry && describeFields(registry)],
              ],
            },
          ],
        });
      }),
    );
}

function describeTls(tls: ProfileTls | undefined): string {
  if (tls === undefined) return 'no';
  return describeFields(tls) || 'yes';
}

function describeFields(fields: object): string {
  return Object.entries(fields)
    .map(([key, value]) => `${key} ${String(value)}`)
    .join(', ');
}

function describePasswordSource(sasl: ReturnType<typeof withoutSecrets>['sasl']): string | undefined {
  if (sasl === undefined) return undefined;
  if (sasl.password !== undefined) return 'this profile';
  if (sasl.passwordFile !== undefined) return `file ${sasl.passwordFile}`;
  return `environment variable ${sasl.passwordEnv ?? 'MOLDAU_SASL_PASSWORD'}`;
}
