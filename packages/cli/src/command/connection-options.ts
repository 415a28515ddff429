// The connection options of all commands, and how they combine with the environment and the profiles. Brokers
// are chosen in this order:
//
//   --brokers > --profile > MOLDAU_BROKERS > MOLDAU_PROFILE > the default profile > localhost:9092
//
// Individual options (--tls-ca, --sasl-user, …) override the profile.
//
// Invariants:
// - A profile's credentials are sent only to that profile's brokers, unless both --brokers and --profile are
//   given.
// - Passwords are never printed.

import { readFileSync } from 'node:fs';
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { Profile, ProfileFile } from '../profile/profile.ts';
import { gatherList } from '../values/count.ts';
import { parseDuration } from '../values/duration.ts';
import { usageFailure } from './command-failure.ts';
import { otherName } from './other-name.ts';

export const DEFAULT_BROKERS = ['localhost:9092'] as const;
export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;
export type SaslMechanism = (typeof SASL_MECHANISMS)[number];

const DEFAULT_TIMEOUT = 30_000;
const GROUP = 'Connection options:';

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
  readonly sasl?: SaslMechanism;
  readonly saslUser?: string;
  readonly saslPassword?: string;
  readonly saslPasswordEnv?: string;
  readonly saslPasswordFile?: string;
}

export function addConnectionOptions(command: Command): Command {
  const options = [
    new Option(
      '-b, --brokers <host:port,…>',
      'bootstrap servers (env: MOLDAU_BROKERS; default: localhost:9092)',
    ).argParser(parseBrokers),
    ...['--bootstrap-server', '--bootstrap-servers', '--broker-list'].map((name) =>
      otherName(name, 'brokers', parseBrokers),
    ),
    new Option('--profile <name>', 'connect with this profile (env: MOLDAU_PROFILE)'),
    new Option('--client-id <name>', 'the client id to send to brokers'),
    new Option('--timeout <duration>', 'request timeout, such as 10s').argParser(parseDuration),
    new Option('--tls', 'use TLS and verify brokers against the system CAs'),
    new Option('--tls-ca <file>', 'verify brokers against these CAs (PEM)'),
    new Option('--tls-cert <file>', 'client certificate (PEM)'),
    new Option('--tls-key <file>', 'private key of the client certificate (PEM)'),
    new Option('--tls-server-name <name>', 'the name to expect in the broker certificate, if it differs from the address'),
    new Option('--tls-insecure', 'skip certificate verification (for testing only)'),
    new Option('--sasl <mechanism>', `SASL mechanism: ${SASL_MECHANISMS.join(', ')}`).argParser(parseMechanism),
    new Option('--sasl-user <name>', 'SASL user name'),
    new Option('--sasl-password-env <name>', 'read the password or token from this environment variable'),
    new Option('--sasl-password-file <file>', 'read the password or token from this file'),
    new Option(
      '--sasl-password <password>',
      'the password (visible to other users of this machine)',
    ).hideHelp(),
  ];
  for (const option of options) command.addOption(option.helpGroup(GROUP));
  return command;
}

function parseBrokers(text: string, all: readonly string[] = []): string[] {
  const brokers = gatherList(text, all).map(withPort);
  const problem = problemOf(brokers);
  if (problem !== undefined) throw new InvalidArgumentError(problem);
  return brokers;
}

/** Returns an error message if the list is empty or an address is invalid. */
function problemOf(brokers: readonly string[]): string | undefined {
  const wrong = brokers.find((broker) => {
    const [, port] = /^(?:\[[^\]]+\]|[^:\s]+):(\d{1,5})$/.exec(broker) ?? [];
    return port === undefined || Number(port) < 1 || Number(port) > 65_535;
  });
  if (wrong !== undefined)
    return `"${wrong}" is not of the form host:port, such as localhost:9092 or [::1]:9092.`;
  return brokers.length === 0 ? 'Specify at least one broker, such as localhost:9092.' : undefined;
}

/** Appends the default Kafka port if the address has none. */
export function withPort(broker: string): string {
  return /:\d+$/.test(broker.replace(/^\[[^\]]*\]/, '')) ? broker : `${broker}:9092`;
}

function parseMechanism(text: string): SaslMechanism {
  const mechanism = SASL_MECHANISMS.find((each) => each === text.toUpperCase());
  if (mechanism === undefined) throw new InvalidArgumentError(`Supported mechanisms: ${SASL_MECHANISMS.join(', ')}.`);
  return mechanism;
}

/** The fully resolved connection config, with certificate files already read. */
export interface ConnectionSettings {
  readonly brokers: readonly string[];
  /** Where `brokers` came from, for use in messages. */
  readonly source: string;
  readonly clientId: string;
  readonly timeout: number;
  readonly tls: TlsSettings | undefined;
  readonly sasl: SaslSettings | undefined;
}

export interface TlsSettings {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly servername?: string;
  readonly rejectUnauthorized?: boolean;
}

export interface SaslSettings {
  readonly mechanism: SaslMechanism;
  readonly username: string;
  /** Returns the password or token. It is called for each authentication, so a token file can be rotated. */
  readonly secret: () => string;
}

export interface SettingsSource {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly profiles: () => ProfileFile;
  readonly readFile: (path: string) => string;
}

export const PROCESS_SOURCE = (profiles: () => ProfileFile): SettingsSource => ({
  environment: process.env,
  profiles,
  readFile: (path) => readFileSync(path, 'utf8'),
});

/** @throws CommandFailure */
export function connectionSettings(options: ConnectionOptions, from: SettingsSource): ConnectionSettings {
  const { brokers, source, profile } = chooseBrokers(options, from);
  const clientId = options.clientId ?? profile.clientId ?? 'moldau';
  const timeout = options.timeout ?? profile.timeout ?? DEFAULT_TIMEOUT;
  return {
    brokers,
    source,
    clientId,
    timeout,
    tls: tlsOf(options, profile, from),
    sasl: saslOf(options, profile, from),
  };
}

interface Chosen {
  readonly brokers: readonly string[];
  readonly source: string;
  readonly profile: Profile;
}

function chooseBrokers(options: ConnectionOptions, from: SettingsSource): Chosen {
  const { MOLDAU_BROKERS: envBrokers, MOLDAU_PROFILE: envProfile } = from.environment;
  if (options.profile !== undefined) {
    const profile = namedProfile(options.profile, from);
    const source = options.brokers === undefined ? `profile ${options.profile}` : '--brokers';
    return { brokers: options.brokers ?? profile.brokers, source, profile };
  }
  if (options.brokers !== undefined) {
    return { brokers: options.brokers, source: '--brokers', profile: { brokers: options.brokers } };
  }
  if (envBrokers !== undefined && envBrokers !== '') {
    const brokers = gatherList(envBrokers).map(withPort);
    const problem = problemOf(brokers);
    if (problem !== undefined)
      throw usageFailure(`The environment variable MOLDAU_BROKERS is invalid. ${problem}`);
    return { brokers, source: 'MOLDAU_BROKERS', profile: { brokers } };
  }
  const name = envProfile !== undefined && envProfile !== '' ? envProfile : from.profiles().use;
  if (name !== undefined) {
    const profile = namedProfile(name, from);
    return { brokers: profile.brokers, source: `profile ${name}`, profile };
  }
  return { brokers: DEFAULT_BROKERS, source: 'the default', profile: { brokers: DEFAULT_BROKERS } };
}

function namedProfile(name: string, from: SettingsSource): Profile {
  const profile = from.profiles().profiles[name];
  if (profile !== undefined) return profile;
  const names = Object.keys(from.profiles().profiles);
  throw usageFailure(
    `There is no profile ${name}.`,
    names.length === 0
      ? 'Add it with "moldau profile add".'
      : `Existing profiles: ${names.join(', ')}. "moldau profile add" adds one.`,
  );
}

function tlsOf(options: ConnectionOptions, profile: Profile, from: SettingsSource): TlsSettings | undefined {
  const { tls } = profile;
  const ca = options.tlsCa ?? tls?.ca;
  const cert = options.tlsCert ?? tls?.cert;
  const key = options.tlsKey ?? tls?.key;
  const servername = options.tlsServerName ?? tls?.serverName;
  const insecure = options.tlsInsecure ?? tls?.insecure ?? false;
  const wanted = options.tls === true || tls !== undefined || insecure;
  if (!wanted && ca === undefined && cert === undefined && key === undefined && servername === undefined) {
    return undefined;
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw usageFailure('A client certificate requires its private key. Pass both --tls-cert and --tls-key.');
  }
  const read = (file: string, what: string): string => readNamed(from, file, what);
  return {
    ...(ca === undefined ? {} : { ca: read(ca, 'CA') }),
    ...(cert === undefined ? {} : { cert: read(cert, 'certificate') }),
    ...(key === undefined ? {} : { key: read(key, 'key') }),
    ...(servername === undefined ? {} : { servername }),
    ...(insecure ? { rejectUnauthorized: false } : {}),
  };
}

function saslOf(
  options: ConnectionOptions,
  profile: Profile,
  from: SettingsSource,
): SaslSettings | undefined {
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
  return { mechanism, username, secret: secretOf(options, profile, from) };
}

function secretOf(options: ConnectionOptions, profile: Profile, from: SettingsSource): () => string {
  const { saslPassword: plain, saslPasswordEnv, saslPasswordFile } = options;
  if (plain !== undefined) return () => plain;
  const own = saslPasswordEnv === undefined && saslPasswordFile === undefined;
  const variable = saslPasswordEnv ?? (own ? profile.sasl?.passwordEnv : undefined);
  const file = saslPasswordFile ?? (own ? profile.sasl?.passwordFile : undefined);
  if (file !== undefined) return () => readNamed(from, file, 'password').replace(/\r?\n$/, '');
  if (own && profile.sasl?.password !== undefined) {
    const { password } = profile.sasl;
    return () => password;
  }
  const name = variable ?? 'MOLDAU_SASL_PASSWORD';
  const value = from.environment[name];
  if (value === undefined) {
    throw usageFailure(
      `There is no password: the environment variable ${name} is not set.`,
      'Set it, or use --sasl-password-env or --sasl-password-file.',
    );
  }
  return () => value;
}

function readNamed(from: SettingsSource, file: string, what: string): string {
  try {
    return from.readFile(file);
  } catch (error) {
    throw usageFailure(`Cannot read the ${what} file: ${(error as Error).message}`);
  }
}
