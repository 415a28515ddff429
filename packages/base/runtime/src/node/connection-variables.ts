// Parses the environment variables that say how to reach a cluster. The CLI, `connect()` and `SchemaRegistry`
// share this parser, so that one env file serves all three.
//
// Invariants:
// - An empty variable counts as unset.
// - An error never contains a password or a key.

import { readFileSync } from 'node:fs';
import type { Environment } from '@moldau/primitives/config';
import { MoldauError } from '@moldau/primitives';

export const SASL_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const;
export type SaslMechanism = (typeof SASL_MECHANISMS)[number];

export const REGISTRY_AUTH_METHODS = ['basic', 'bearer', 'kafka'] as const;
export type RegistryAuth = (typeof REGISTRY_AUTH_METHODS)[number];

const DEFAULT_BROKERS = ['localhost:9092'] as const;
export const LOCAL_REGISTRY_URL = 'http://127.0.0.1:9080/schema-registry';
const LOCAL_BROKER = /^(?:localhost|127\.0\.0\.1|\[::1\])(?::9092)?$/;
const PEM_START = '-----BEGIN ';

/** Has the form of a CLI profile. `ca`, `cert` and `key` are paths, or values for `inlinePem()`. */
export interface ConnectionVariables {
  readonly brokers: readonly string[];
  readonly tls?: Partial<Record<'ca' | 'cert' | 'key' | 'serverName', string>>;
  readonly sasl?: { mechanism: SaslMechanism; user?: string; passwordFile?: string };
}

interface RegistryVariables {
  readonly url: string;
  readonly auth?: RegistryAuth;
  readonly user?: string;
}

/** The options of `connect()`. */
interface ClientConnection {
  readonly brokers: readonly string[];
  readonly tls: Partial<Record<'ca' | 'cert' | 'key' | 'servername', string>> | undefined;
  readonly sasl:
    | { mechanism: Exclude<SaslMechanism, 'OAUTHBEARER'>; username: string; password: string }
    | { mechanism: 'OAUTHBEARER'; token: () => { value: string } }
    | undefined;
}

/**
 * Reads no file and no password, because options of the CLI can still replace them.
 *
 * @throws MoldauError INVALID_ARGUMENT
 */
export function connectionVariables(environment: Environment): ConnectionVariables {
  const brokers = (environment['MOLDAU_BROKERS'] || undefined)?.split(',').map((each) => each.trim());
  const tls = withoutUnset({
    ca: environment['MOLDAU_TLS_CA'],
    cert: environment['MOLDAU_TLS_CERT'],
    key: environment['MOLDAU_TLS_KEY'],
    serverName: environment['MOLDAU_TLS_SERVER_NAME'],
  });
  const hasTlsValues = Object.keys(tls).length > 0;
  const usesTls = choice(environment, 'MOLDAU_TLS', ['true', 'false']);
  if (usesTls === 'false' && hasTlsValues)
    throw invalid('MOLDAU_TLS is false, but another MOLDAU_TLS_ variable is set.');
  const login = withoutUnset({
    user: environment['MOLDAU_SASL_USER'],
    passwordFile: environment['MOLDAU_SASL_PASSWORD_FILE'],
  });
  const mechanism =
    choice(environment, 'MOLDAU_SASL_MECHANISM', SASL_MECHANISMS) ??
    (login.user === undefined ? undefined : 'SCRAM-SHA-512');
  return {
    brokers: brokers?.filter((each) => each !== '') ?? DEFAULT_BROKERS,
    ...((usesTls === 'true' || hasTlsValues) && { tls }),
    ...(mechanism !== undefined && { sasl: { mechanism, ...login } }),
  };
}

/** @throws MoldauError INVALID_ARGUMENT if the variables are invalid, or a file cannot be read */
export function loadConnection(environment: Environment): ClientConnection {
  const { brokers, tls, sasl } = connectionVariables(environment);
  if ((tls?.cert === undefined) !== (tls?.key === undefined))
    throw invalid('A client certificate needs both MOLDAU_TLS_CERT and MOLDAU_TLS_KEY.');
  const pem = (value: string | undefined, name: string): string | undefined =>
    value && (inlinePem(value) ?? readFile(value, name));
  return {
    brokers,
    tls:
      tls &&
      withoutUnset({
        ca: pem(tls.ca, 'MOLDAU_TLS_CA'),
        cert: pem(tls.cert, 'MOLDAU_TLS_CERT'),
        key: pem(tls.key, 'MOLDAU_TLS_KEY'),
        servername: tls.serverName,
      }),
    sasl: sasl && loadSasl(sasl, environment),
  };
}

/** @throws MoldauError INVALID_ARGUMENT */
export function registryVariables(environment: Environment): RegistryVariables | undefined {
  const url = environment['MOLDAU_SCHEMA_REGISTRY_URL'] || undefined;
  if (url === undefined) return undefined;
  const auth = choice(environment, 'MOLDAU_SCHEMA_REGISTRY_AUTH', REGISTRY_AUTH_METHODS);
  return {
    url,
    ...(auth && { auth }),
    ...withoutUnset({ user: environment['MOLDAU_SCHEMA_REGISTRY_USER'] }),
  };
}

/** Whether the brokers are those of a default `moldau serve`, whose registry is at `LOCAL_REGISTRY_URL`. */
export function areLocalBrokers(brokers: readonly string[]): boolean {
  return brokers.every((broker) => LOCAL_BROKER.test(broker));
}

/** Returns the PEM text in a value, or undefined for a path. Base64 fits on one line of any env file. */
export function inlinePem(value: string): string | undefined {
  return [value, Buffer.from(value, 'base64').toString()].find((text) => text.includes(PEM_START));
}

/** @throws MoldauError INVALID_ARGUMENT */
export function requireVariable(environment: Environment, name: string): string {
  const value = environment[name];
  if (value === undefined || value === '') throw invalid(`The environment variable ${name} is not set.`);
  return value;
}

function loadSasl(
  { mechanism, passwordFile }: NonNullable<ConnectionVariables['sasl']>,
  environment: Environment,
): ClientConnection['sasl'] {
  const secret = (): string =>
    passwordFile === undefined
      ? requireVariable(environment, 'MOLDAU_SASL_PASSWORD')
      : readFile(passwordFile, 'MOLDAU_SASL_PASSWORD_FILE').replace(/\r?\n$/, '');
  const password = secret();
  // A token file is read for each authentication, so that it can be rotated.
  if (mechanism === 'OAUTHBEARER') return { mechanism, token: () => ({ value: secret() }) };
  return { mechanism, username: requireVariable(environment, 'MOLDAU_SASL_USER'), password };
}

function choice<T extends string>(environment: Environment, name: string, all: readonly T[]): T | undefined {
  const text = environment[name] ?? '';
  const found = all.find((each) => each.toLowerCase() === text.toLowerCase());
  if (found !== undefined || text === '') return found;
  throw invalid(`The environment variable ${name} must be one of ${all.join(', ')}.`);
}

function withoutUnset<Key extends string>(fields: Record<Key, string | undefined>) {
  const entries = Object.entries(fields).filter(([, value]) => value !== undefined && value !== '');
  return Object.fromEntries(entries) as Partial<Record<Key, string>>;
}

function readFile(path: string, variable: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    // The "path" can be a secret that was put in the wrong variable.
    throw invalid(`Cannot read the file that ${variable} names: ${(error as NodeJS.ErrnoException).code}.`);
  }
}

function invalid(message: string): MoldauError {
  return new MoldauError('INVALID_ARGUMENT', message);
}
