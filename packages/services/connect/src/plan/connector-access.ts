// Limits what a connector's config is allowed to access on the machine that runs the connector: environment
// variables, files with secrets, local paths and the machine's cloud credentials.
//
// startConnectors() trusts its caller, so it has no allowlists. A worker receives configs over REST, so it
// allows nothing that its operator has not listed.
//
// Invariants:
// - A sink cannot overwrite a plugin file, with or without allowlists. Otherwise record contents could run as
//   code.
// - On a worker, no connector can read or write a secret except through a config provider.

import { resolve } from 'node:path';
import {
  type ConfigProvider,
  ConfigProviderError,
  type ConfigProviders,
  directoryProvider,
  type Environment,
  envProvider,
  fileProvider,
  isAllowedPath,
  namePattern,
  withErrorHint,
} from '@moldau/primitives/config';
import { type DefaultRegistry, type RawConfig, ConfigError } from '../config/parse-config.ts';
import type { ConfigDef, ParsedConfig } from '../config/config-def.ts';
import type { SinkDefinition } from '../api/connector.ts';

/** The resources that the connectors of a worker are allowed to use. Each list is empty by default. */
export interface Allowlists {
  /**
   * Directories and files that connectors such as `files`, `lines` and `tail` are allowed to read or write.
   */
  readonly paths?: readonly string[];
  /**
   * Regular expressions for the variables that `${env:NAME}` is allowed to read. An expression must match the
   * entire variable name.
   */
  readonly env?: readonly string[];
  /** Directories and files that `${file:...}` and `${directory:...}` are allowed to read. */
  readonly secretPaths?: readonly string[];
  /**
   * Endpoints, as `https://host:port`, to which a connector may send the worker's own cloud credentials or
   * Kerberos tickets. A cloud provider's own endpoints, and those in `AWS_ENDPOINT_URL` and
   * `AWS_ENDPOINT_URL_S3`, are always allowed.
   */
  readonly credentialEndpoints?: readonly string[];
}

export interface ConnectorAccess {
  /** True for the worker of `moldau serve`, which has no cloud credentials. */
  readonly isBuiltIn?: boolean;
  readonly registry?: DefaultRegistry | undefined;
  readonly providers: ConfigProviders;
  /** The local paths that connectors are allowed to use. Undefined allows every path. */
  readonly allowedPaths: readonly string[] | undefined;
  /** The origins that may receive the process's cloud credentials. Undefined allows every origin. */
  readonly credentialOrigins: readonly string[] | undefined;
  /** Whether a config may name a schema registry that receives the credentials of the Kafka client. */
  readonly sharesKafkaCredentials: boolean;
  /** Files that sinks are not allowed to overwrite. */
  readonly protectedPaths: readonly string[];
  /** True if the author of the config must not learn the values of its placeholders. */
  readonly hidesResolvedValues: boolean;
}

/**
 * Returns access without allowlists, for a config that the operator of this process wrote. Sinks still cannot
 * overwrite `protectedPaths`.
 */
export function trustedAccess(
  environment: Environment,
  protectedPaths: readonly string[] = [],
): ConnectorAccess {
  const providers = new Map([
    ['env', envProvider(environment)],
    ['file', fileProvider()],
    ['directory', directoryProvider()],
  ]);
  return {
    providers,
    allowedPaths: undefined,
    credentialOrigins: undefined,
    sharesKafkaCredentials: true,
    protectedPaths,
    hidesResolvedValues: false,
  };
}

/**
 * Returns restricted access, for configs that arrive over REST.
 *
 * @throws ConfigError if a pattern is invalid, or if an allowed path exposes a secret or a protected path
 */
export function workerAccess(
  environment: Environment,
  { paths = [], env = [], secretPaths = [], credentialEndpoints = [] }: Allowlists,
  protectedPaths: readonly string[],
): ConnectorAccess {
  const errors = paths.flatMap((path) =>
    [
      ...[...protectedPaths, ...secretPaths].filter((other) => isAllowedPath(other, [path])),
      ...secretPaths.filter((other) => isAllowedPath(path, [other])),
    ].map(
      (other) =>
        `The allowed path ${path} overlaps ${other}, which holds code or secrets. Allow a separate directory.`,
    ),
  );
  for (const endpoint of credentialEndpoints)
    if (!/^https?:\/\/[^/@?#*]+\/?$/i.test(endpoint) || !URL.canParse(endpoint))
      errors.push(`The endpoint ${endpoint} (--allow-credentials-for) must have the form https://host:port.`);
  if (errors.length > 0) throw new ConfigError([...new Set(errors)]);
  let names: RegExp;
  try {
    names = namePattern(env.join('|') || '(?!)');
  } catch (error) {
    throw new ConfigError([(error as Error).message]);
  }
  const providers = new Map([
    ['env', withFlagHint('--allow-env', envProvider(environment, names))],
    ['file', withFlagHint('--allow-secret-path', fileProvider(secretPaths))],
    ['directory', withFlagHint('--allow-secret-path', directoryProvider(secretPaths))],
  ]);
  const credentialOrigins = [
    environment.AWS_ENDPOINT_URL,
    environment.AWS_ENDPOINT_URL_S3,
    ...credentialEndpoints,
  ].flatMap((endpoint) => URL.parse(endpoint ?? '')?.origin ?? []);
  return {
    providers,
    allowedPaths: paths,
    credentialOrigins,
    sharesKafkaCredentials: false,
    protectedPaths,
    hidesResolvedValues: true,
  };
}

/**
 * Returns the access of the worker of `moldau serve`: one directory, and nothing else of the machine.
 *
 * @param credentialEndpoints the NameNodes that may receive the Kerberos tickets of the worker's keytab
 */
export function builtInAccess(
  directory: string | undefined,
  registry: DefaultRegistry | undefined,
  credentialEndpoints: readonly string[] = [],
): ConnectorAccess {
  const paths = directory === undefined ? [] : [directory];
  const access = workerAccess({}, { paths, credentialEndpoints }, []);
  const reject: ConfigProvider = () => {
    throw new ConfigProviderError(
      "the built-in worker cannot read the broker's variables or secrets. Enter the value, or use the " +
        'placeholder in moldau.yaml',
    );
  };
  const providers = new Map(access.providers.keys().map((name) => [name, reject]));
  return { ...access, providers, registry, isBuiltIn: true };
}

function withFlagHint(flag: string, provider: ConfigProvider): ConfigProvider {
  return withErrorHint(provider, ` (a worker can read only what is allowed with ${flag})`);
}

/** Returns an error if a sink would send the worker's credentials to an endpoint that is not allowed. */
export function validateCredentialsEndpoint(
  sink: SinkDefinition,
  config: ParsedConfig<ConfigDef>,
  { credentialOrigins, isBuiltIn }: ConnectorAccess,
): readonly string[] {
  const name = sink.workerCredentialsEndpoint?.(config);
  if (typeof name === 'object') {
    const origins = name.urls.map((url) => new URL(url).origin);
    const denied = origins.filter((origin) => credentialOrigins?.includes(origin) === false);
    return denied.map(
      (origin) =>
        `"${name.config}" would send the worker's Kerberos ticket to ${origin}, which this worker does not ` +
        `allow. Start the ${isBuiltIn === true ? 'broker' : 'worker'} with --allow-credentials-for ${origin}. ` +
        'Without Kerberos, set "hadoop.user".',
    );
  }
  const isAws = 'aws.access.key.id' in sink.configDef && sink.configDef[name ?? '']?.secret !== true;
  const ownCredentials = isAws ? 'aws.access.key.id' : name;
  if (name !== undefined && isBuiltIn === true)
    return [
      `"${ownCredentials}" is required, because the built-in worker cannot use the credentials of the ` +
        'broker\'s machine. To use a role, run a separate worker with "moldau connect serve".',
    ];
  const endpoint = name === undefined ? undefined : config[name];
  if (typeof endpoint !== 'string' || credentialOrigins === undefined) return [];
  if (credentialOrigins.includes(URL.parse(endpoint)?.origin ?? '')) return [];
  return [
    `"${name}" would receive the worker's own credentials, and this worker does not allow that endpoint. ` +
      'Give the connector its own credentials, or start the worker with --allow-credentials-for.',
  ];
}

/**
 * Checks the local paths in a parsed config, and returns one message per error. Default values are exempt,
 * because the author of the config did not choose them. allowed-files.ts checks each later access again.
 */
export function validatePaths(
  definition: { readonly configDef: ConfigDef },
  config: ParsedConfig<ConfigDef>,
  raw: RawConfig,
  { allowedPaths, protectedPaths, isBuiltIn }: ConnectorAccess,
): readonly string[] {
  const builtInRemedy =
    allowedPaths?.length === 0
      ? 'Start the brokers with --connect-dir, and a directory that all of them share.'
      : "Use a relative path, which is resolved in the broker's --connect-dir.";
  const remedy = isBuiltIn === true ? builtInRemedy : 'Start the worker with --allow-path.';
  return Object.entries(definition.configDef).flatMap(([name, { localPaths }]) => {
    if (localPaths === undefined || raw[name] === undefined || config[name] === undefined) return [];
    return localPaths.extract(config[name]).flatMap((path) => {
      if (path.includes('\0')) return `"${name}" contains a NUL character.`;
      // If `link` is a symlink, the kernel and path.resolve() resolve `link/..` differently. A connector
      // might use the path as given or the resolved path, so check both.
      const forms = [path, resolve(path)];
      if (allowedPaths !== undefined && !forms.every((form) => isAllowedPath(form, allowedPaths)))
        return `"${name}" uses ${path}, which this worker does not allow. ${remedy}`;
      const plugin = localPaths.writes
        ? protectedPaths.find((item) => isAllowedPath(item, forms))
        : undefined;
      return plugin === undefined
        ? []
        : `"${name}" would let the sink overwrite ${plugin}. Use another path.`;
    });
  });
}
