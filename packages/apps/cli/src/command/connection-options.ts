// The connection options of all commands, and how they combine with the environment and the profiles. Brokers
// are chosen in this order:
//
//   --brokers > --profile > MOLDAU_BROKERS > MOLDAU_PROFILE > the default profile > localhost:9092
//
// Individual options (--tls-ca, --sasl-user, …) override the profile. For MOLDAU_BROKERS and localhost, the
// other variables of `connect()` take the place of a profile.
//
// Invariants:
// - A profile's credentials are sent only to that profile's brokers, unless both --brokers and --profile are
//   given.
// - Passwords are never printed.

import { readFileSync } from 'node:fs';
import {
  connectionVariables,
  inlinePem,
  SASL_MECHANISMS,
  type SaslMechanism,
} from '@moldau/runtime/node/connection-variables';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Profile, ProfileFile } from '../profile/profile-store.ts';
import { usageFailure } from './command-failure.ts';
import { hiddenAlias } from './option-alias.ts';
import { collectList, parseDuration, tryParseAddress } from './option-values.ts';

export const DEFAULT_TIMEOUT = 30_000;
const HELP_GROUP = 'Connection options:';

/** The connection options as commander parses them. */
export interface ConnectionOptions {
  readonly brokers?: readonly string[];
  readonly profile?: string;
  readonly clientId?: string;
  readonly timeout?: number;
  readonly tls?: boolean;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsServerName?: string;
  readonly tlsInsecure?: boolean;
  readonly tlsAnyHost?: boolean;
  readonly sasl?: SaslMechanism;
  readonly saslUser?: string;
  readonly saslPassword?: string;
  readonly saslPasswordEnv?: string;
  readonly saslPasswordFile?: string;
}

/** Creates the connection options. The first one is `--brokers`. */
export function connectionOptions(): Option[] {
  return [
    new Option(
      '-b, --brokers <host:port,…>',
      'bootstrap servers (env: MOLDAU_BROKERS; default: localhost:9092)',
    ).argParser(parseBrokers),
    ...['--bootstrap-server', '--bootstrap-servers', '--broker-list'].map((name) =>
      hiddenAlias(name, 'brokers', parseBrokers),
    ),
    new Option('--profile <name>', 'connect with this profile (env: MOLDAU_PROFILE)'),
    new Option('--client-id <name>', 'the client id to send to brokers'),
    new Option('--timeout <duration>', 'request timeout, such as 10s').argParser(parseDuration),
    new Option('--tls', 'use TLS and verify brokers against the system CAs'),
    new Option('--tls-ca <file>', 'verify brokers against these CAs (PEM)'),
    new Option('--tls-cert <file>', 'client certificate (PEM)'),
    new Option('--tls-key <file>', 'private key of the client certificate (PEM)'),
    new Option(
      '--tls-server-name <name>',
      'the name to expect in the broker certificate, if it differs from the address',
    ),
    new Option('--tls-insecure', 'skip certificate verification (for testing only)'),
    // For an empty ssl.endpoint.identification.algorithm in the properties that Kafka's scripts read.
    new Option('--tls-any-host', 'verify the CA of the broker certificate, but not its names').hideHelp(),
    new Option('--sasl <mechanism>', `SASL mechanism: ${SASL_MECHANISMS.join(', ')}`).argParser(
      parseMechanism,
    ),
    new Option('--sasl-user <name>', 'SASL user name'),
    new Option('--sasl-password-env <name>', 'read the password or token from this environment variable'),
    new Option('--sasl-password-file <file>', 'read the password or token from this file'),
    new Option(
      '--sasl-password <password>',
      'the password (visible to other users of this machine)',
    ).hideHelp(),
  ];
}

export function addConnectionOptions(command: Command): Command {
  for (const option of connectionOptions()) command.addOption(option.helpGroup(HELP_GROUP));
  return command;
}

function parseBrokers(text: string, all: readonly string[] = []): string[] {
  const brokers = collectList(text, all).map(withDefaultPort);
  const validationError = validateBrokers(brokers);
  if (validationError !== undefined) throw new InvalidArgumentError(validationError);
  return brokers;
}

/** Returns an error message if the list is empty or an address is invalid. */
function validateBrokers(brokers: readonly string[]): string | undefined {
  const invalid = brokers.find((broker) => {
    const address = tryParseAddress(broker);
    return address === undefined || address.port === 0 || /\s/.test(address.host);
  });
  if (invalid !== undefined)
    return `"${invalid}" is not of the form host:port, such as localhost:9092 or [::1]:9092.`;
  return brokers.length === 0 ? 'Specify at least one broker, such as localhost:9092.' : undefined;
}

/** Appends the default Kafka port if the address has none. */
function withDefaultPort(broker: string): string {
  return /:\d+$/.test(broker.replace(/^\[[^\]]*\]/, '')) ? broker : `${broker}:9092`;
}

function parseMechanism(text: string): SaslMechanism {
  const mechanism = SASL_MECHANISMS.find((each) => each === text.toUpperCase());
  if (mechanism === undefined)
    throw new InvalidArgumentError(`Supported mechanisms: ${SASL_MECHANISMS.join(', ')}.`);
  return mechanism;
}

/** The fully resolved connection config, with certificate files already read. */
export interface ConnectionConfig {
  readonly brokers: readonly string[];
  /** The origin of `brokers`, such as `--brokers` or `profile prod`, for use in messages. */
  readonly source: string;
  readonly clientId: string;
  readonly timeout: number;
  readonly tls: TlsConfig | undefined;
  readonly sasl: SaslConfig | undefined;
}

export interface TlsConfig {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly servername?: string;
  readonly rejectUnauthorized?: boolean;
  readonly checkServerIdentity?: () => undefined;
}

export interface SaslConfig {
  readonly mechanism: SaslMechanism;
  readonly username: string;
  /**
   * Returns the password or token. It is called for each authentication, so a token file can be rotated while
   * the command runs.
   */
  readonly secret: () => string;
}

export interface ConfigSource {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly profiles: () => ProfileFile;
  readonly readFile: (path: string) => string;
}

export const createProcessSource = (profiles: () => ProfileFile): ConfigSource => ({
  environment: process.env,
  profiles,
  readFile: (path) => readFileSync(path, 'utf8'),
});

/**
 * Combines the options, the environment and the profile into a connection config.
 * @throws CommandFailure if they are invalid or incomplete, or if a certificate file cannot be read
 */
export function resolveConnectionConfig(options: ConnectionOptions, sources: ConfigSource): ConnectionConfig {
  const { brokers, source, profile } = chooseBrokers(options, sources);
  const clientId = options.clientId ?? profile.clientId ?? 'moldau';
  const timeout = options.timeout ?? profile.timeout ?? DEFAULT_TIMEOUT;
  return {
    brokers,
    source,
    clientId,
    timeout,
    tls: resolveTls(options, profile, sources),
    sasl: resolveSasl(options, profile, sources),
  };
}

interface BrokerSelection {
  readonly brokers: readonly string[];
  readonly source: string;
  readonly profile: Profile;
}

/**
 * Returns the brokers, and the profile that applies to them.
 * @throws CommandFailure
 */
export function chooseBrokers(options: ConnectionOptions, sources: ConfigSource): BrokerSelection {
  const { MOLDAU_BROKERS: envBrokers, MOLDAU_PROFILE: envProfile } = sources.environment;
  if (options.profile !== undefined) {
    const profile = getProfile(options.profile, sources);
    const source = options.brokers === undefined ? `profile ${options.profile}` : '--brokers';
    return { brokers: options.brokers ?? profile.brokers, source, profile };
  }
  if (options.brokers !== undefined) {
    return { brokers: options.brokers, source: '--brokers', profile: { brokers: options.brokers } };
  }
  if (envBrokers !== undefined && envBrokers !== '') {
    const profile = readVariables(connectionVariables, sources);
    const brokers = profile.brokers.map(withDefaultPort);
    const validationError = validateBrokers(brokers);
    if (validationError !== undefined)
      throw usageFailure(`The environment variable MOLDAU_BROKERS is invalid. ${validationError}`);
    return { brokers, source: 'MOLDAU_BROKERS', profile };
  }
  const name = envProfile !== undefined && envProfile !== '' ? envProfile : sources.profiles().use;
  if (name !== undefined) {
    const profile = getProfile(name, sources);
    return { brokers: profile.brokers, source: `profile ${name}`, profile };
  }
  const profile = readVariables(connectionVariables, sources);
  return { brokers: profile.brokers, source: 'the default', profile };
}

/** @throws CommandFailure if `parse` rejects the environment */
export function readVariables<T>(
  parse: (environment: ConfigSource['environment']) => T,
  sources: ConfigSource,
): T {
  try {
    return parse(sources.environment);
  } catch (error) {
    throw usageFailure((error as Error).message);
  }
}

function getProfile(name: string, sources: ConfigSource): Profile {
  const profile = sources.profiles().profiles[name];
  if (profile !== undefined) return profile;
  const names = Object.keys(sources.profiles().profiles);
  throw usageFailure(
    `There is no profile ${name}.`,
    names.length === 0
      ? 'Add it with "moldau profile add".'
      : `Existing profiles: ${names.join(', ')}. "moldau profile add" adds one.`,
  );
}

function resolveTls(
  options: ConnectionOptions,
  profile: Profile,
  sources: ConfigSource,
): TlsConfig | undefined {
  const { tls } = profile;
  const ca = options.tlsCa ?? tls?.ca;
  const cert = options.tlsCert ?? tls?.cert;
  const key = options.tlsKey ?? tls?.key;
  const servername = options.tlsServerName ?? tls?.serverName;
  const insecure = options.tlsInsecure ?? tls?.insecure ?? false;
  const tlsRequested = options.tls === true || tls !== undefined || insecure;
  if (
    !tlsRequested &&
    ca === undefined &&
    cert === undefined &&
    key === undefined &&
    servername === undefined
  ) {
    return undefined;
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw usageFailure('A client certificate requires its private key. Pass both --tls-cert and --tls-key.');
  }
  const read = (file: string, kind: string): string =>
    inlinePem(file) ?? readCredentialFile(sources, file, kind);
  return {
    ...(ca === undefined ? {} : { ca: read(ca, 'CA') }),
    ...(cert === undefined ? {} : { cert: read(cert, 'certificate') }),
    ...(key === undefined ? {} : { key: read(key, 'key') }),
    ...(servername === undefined ? {} : { servername }),
    ...(options.tlsAnyHost === true ? { checkServerIdentity: () => undefined } : {}),
    ...(insecure ? { rejectUnauthorized: false } : {}),
  };
}

function resolveSasl(
  options: ConnectionOptions,
  profile: Profile,
  sources: ConfigSource,
): SaslConfig | undefined {
  const mechanism = options.sasl ?? profile.sasl?.mechanism;
  const username = options.saslUser ?? profile.sasl?.user ?? '';
  if (mechanism === undefined) {
    if (options.saslUser === undefined) return undefined;
    throw usageFailure(
      '--sasl-user needs --sasl with a mechanism.',
      `Supported mechanisms: ${SASL_MECHANISMS.join(', ')}.`,
    );
  }
  if (username === '' && mechanism !== 'OAUTHBEARER') {
    throw usageFailure(`--sasl ${mechanism} needs --sasl-user.`);
  }
  return { mechanism, username, secret: resolveSecret(options, profile, sources) };
}

function resolveSecret(options: ConnectionOptions, profile: Profile, sources: ConfigSource): () => string {
  const { saslPassword: plain, saslPasswordEnv, saslPasswordFile } = options;
  if (plain !== undefined) return () => plain;
  const usesProfileSecret = saslPasswordEnv === undefined && saslPasswordFile === undefined;
  const variable = saslPasswordEnv ?? (usesProfileSecret ? profile.sasl?.passwordEnv : undefined);
  const file = saslPasswordFile ?? (usesProfileSecret ? profile.sasl?.passwordFile : undefined);
  if (file !== undefined) return () => readCredentialFile(sources, file, 'password').replace(/\r?\n$/, '');
  if (usesProfileSecret && profile.sasl?.password !== undefined) {
    const { password } = profile.sasl;
    return () => password;
  }
  const name = variable ?? 'MOLDAU_SASL_PASSWORD';
  const value = sources.environment[name];
  if (value === undefined) {
    throw usageFailure(
      `There is no password: the environment variable ${name} is not set.`,
      'Set it, or use --sasl-password-env or --sasl-password-file.',
    );
  }
  return () => value;
}

export function readCredentialFile(sources: ConfigSource, file: string, kind: string): string {
  try {
    return sources.readFile(file);
  } catch (error) {
    throw usageFailure(`Cannot read the ${kind} file: ${(error as Error).message}`);
  }
}
