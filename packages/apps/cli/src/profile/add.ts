// `moldau profile add`: saves the connection options of this command line under a name.

import { resolve } from 'node:path';
import type { Command } from 'commander';
import { commandAction, localCommand } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import { addConnectionOptions } from '../command/connection-options.ts';
import {
  addRegistryOptions,
  checkRegistryUrl,
  type RegistryOptions,
  toProfileRegistry,
} from '../command/registry-options.ts';
import {
  type Profile,
  type ProfileRegistry,
  type ProfileSasl,
  profilesPath,
  type ProfileTls,
  readProfiles,
  writeProfiles,
} from './profile-store.ts';

export function addProfileAdd(parent: Command): void {
  addRegistryOptions(addConnectionOptions(localCommand(parent, 'add <name>')))
    .description(
      'Add or replace a profile. The first profile becomes the default.\n' +
        'To keep the password out of the profile, use --sasl-password-env or --sasl-password-file.',
    )
    .option('--use', 'make this the default profile')
    .addHelpText(
      'after',
      '\nExample:\n  moldau profile add prod --brokers a:9093,b:9093 --tls --sasl scram-sha-512 --sasl-user me --sasl-password-env PROD_PASSWORD',
    )
    .action(
      commandAction<RegistryOptions & { use?: boolean }>(async (context, options, name: string) => {
        if (!/^[\w.-]{1,100}$/.test(name))
          throw usageFailure('A profile name must consist of 1 to 100 letters, digits, ".", "_" and "-".');
        const file = readProfiles();
        const defaultName = options.use === true || file.use === undefined ? name : file.use;
        writeProfiles({ use: defaultName, profiles: { ...file.profiles, [name]: toProfile(options) } });
        if (options.saslPassword !== undefined) {
          context.note(
            `The password is stored in plain text in ${profilesPath()}. Use --sasl-password-env or ` +
              '--sasl-password-file to avoid this.',
          );
        }
        const defaultSuffix = defaultName === name ? ' and is the default' : '';
        await context.output.show({
          data: { profile: name, use: defaultName, file: profilesPath() },
          tables: [`Profile ${name} is saved in ${profilesPath()}${defaultSuffix}.`],
        });
      }),
    );
}

/**
 * Builds a profile from the connection options.
 * @throws CommandFailure if --brokers is missing
 */
function toProfile(options: RegistryOptions): Profile {
  if (options.brokers === undefined)
    throw usageFailure('A profile needs --brokers.', 'For example --brokers localhost:9092.');
  const tls = withoutUndefined<ProfileTls>({
    ca: absolute(options.tlsCa),
    cert: absolute(options.tlsCert),
    key: absolute(options.tlsKey),
    serverName: options.tlsServerName,
    insecure: options.tlsInsecure,
  });
  const sasl =
    options.sasl === undefined
      ? undefined
      : withoutUndefined<ProfileSasl>({
          mechanism: options.sasl,
          user: options.saslUser,
          passwordEnv: options.saslPasswordEnv,
          passwordFile: absolute(options.saslPasswordFile),
          password: options.saslPassword,
        });
  const wantsTls = options.tls === true || Object.keys(tls).length > 0;
  return withoutUndefined<Profile>({
    brokers: options.brokers,
    clientId: options.clientId,
    timeout: options.timeout,
    tls: wantsTls ? tls : undefined,
    sasl,
    registry: toRegistry(options),
  });
}

function toRegistry(options: RegistryOptions): ProfileRegistry | undefined {
  const given = toProfileRegistry(options);
  if (Object.keys(given).length === 0) return undefined;
  if (given.url === undefined)
    throw usageFailure('The schema registry options of a profile need --registry.');
  if (/\/\/[^/]*@/.test(checkRegistryUrl(given.url)))
    throw usageFailure(
      'A profile does not store the credentials in a registry URL.',
      'Use --registry-user with --registry-password-env or --registry-password-file.',
    );
  return withoutUndefined<ProfileRegistry>({
    ...given,
    url: given.url,
    passwordFile: absolute(given.passwordFile),
    ca: absolute(given.ca),
    cert: absolute(given.cert),
    key: absolute(given.key),
  });
}

function absolute(file: string | undefined): string | undefined {
  return file === undefined ? undefined : resolve(file);
}

function withoutUndefined<T>(value: { [K in keyof T]: T[K] | undefined }): T {
  return Object.fromEntries(Object.entries(value).filter(([, each]) => each !== undefined)) as T;
}
