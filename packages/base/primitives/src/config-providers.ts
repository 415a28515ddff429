// Resolves placeholders in config values, as Kafka's config providers do (KIP-297, KIP-421, KIP-887,
// KIP-993), and defines which values are masked as secrets.
//     ${env:SHOP_PASSWORD}                    an environment variable
//     ${file:/etc/shop.properties:password}   one property of a .properties file
//     ${directory:/run/secrets:password}      the content of one file in a directory
//
// Invariants:
// - A placeholder is either resolved or rejected. Kafka instead leaves an unresolved placeholder in the
//   value, so the placeholder's literal text can end up being used as a password.
// - No error message contains a resolved value.
// - A provider checks its allowlist before it reads, so an error does not reveal which other files exist.

import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isAllowedPath } from './allowed-paths.ts';
import { parseProperties } from './properties.ts';

/**
 * The maximum size in bytes of a file that a provider reads. It also limits the total size of the
 * replacements in one config value.
 */
const MAX_BYTES = 1_048_576;
/** Maximum number of placeholders in one config value. Each one can cost a file read. */
const MAX_PLACEHOLDERS = 100;

const PLACEHOLDER = /\$\{([\w.-]+):([^{}]*)\}/g;

/** The mask that replaces a secret. */
export const SECRET_MASK = '********';

/** The connector config that lists further configs to mask. */
export const MASKED_CONFIGS = 'masked.configs';

/** Matches the name of a config that has no definition, and is probably a secret. */
export const SECRET_NAME =
  /password|secret|token|credential|jaas|user\.info|key$|request\.(?:sensitive\.)?headers$/i;

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Resolves a reference to its value. The reference is the placeholder's text after the provider name, such as
 * `/etc/shop.properties:password`.
 * @throws ConfigProviderError
 */
export type ConfigProvider = (reference: string) => string;

/** Providers by the name that placeholders use. */
export type ConfigProviders = ReadonlyMap<string, ConfigProvider>;

export class ConfigProviderError extends Error {
  override readonly name = 'ConfigProviderError';
}

export function maskedConfigNames(config: Readonly<Record<string, unknown>>): string[] {
  return [config[MASKED_CONFIGS]]
    .flat(Infinity)
    .flatMap((names) => (typeof names === 'string' ? names.split(',').map((name) => name.trim()) : []));
}

export function hasPlaceholder(text: string): boolean {
  return text.search(PLACEHOLDER) >= 0;
}

export function findPlaceholders(text: string): string[] {
  return text.match(PLACEHOLDER) ?? [];
}

/**
 * Replaces every placeholder in `text`. Resolved values are not scanned again.
 * @param onResolved receives each resolved value, so that the caller can redact it later
 * @throws ConfigProviderError
 */
export function resolvePlaceholders(
  text: string,
  providers: ConfigProviders,
  onResolved?: (value: string) => void,
): string {
  let bytes = 0;
  let count = 0;
  return text.replaceAll(PLACEHOLDER, (placeholder, name: string, reference: string) => {
    try {
      if (++count > MAX_PLACEHOLDERS) fail(`the value has more than ${MAX_PLACEHOLDERS} placeholders`);
      const provider = providers.get(name);
      if (provider === undefined) {
        const known = [...providers.keys()].join(', ') || 'none';
        fail(`there is no config provider named "${name}" (configured providers: ${known})`);
      }
      const value = provider(reference);
      bytes += Buffer.byteLength(value);
      if (bytes > MAX_BYTES) fail(`the resolved value is larger than ${MAX_BYTES} bytes`);
      onResolved?.(value);
      return value;
    } catch (error) {
      if (!(error instanceof ConfigProviderError)) throw error;
      throw new ConfigProviderError(`Cannot resolve ${placeholder}: ${error.message}.`, { cause: error });
    }
  });
}

/**
 * Creates the provider for `${env:NAME}`.
 *
 * @param allowed the allowlist pattern. The provider reads only variables whose name matches it. Default: all
 *   variables are allowed.
 */
export function envProvider(environment: Environment, allowed?: RegExp): ConfigProvider {
  return (reference) => {
    // Kafka also accepts an empty path: ${env::NAME}.
    const name = reference.replace(/^:/, '');
    if (allowed !== undefined && !allowed.test(name))
      fail(`the environment variable ${name} is not on the provider's allowlist`);
    const value = Object.hasOwn(environment, name) ? environment[name] : undefined;
    return value ?? fail(`the environment variable ${name} is not set`);
  };
}

/** Returns a provider that appends `hint` to the message of each ConfigProviderError. */
export function withErrorHint(provider: ConfigProvider, hint: string): ConfigProvider {
  return (reference) => {
    try {
      return provider(reference);
    } catch (error) {
      if (!(error instanceof ConfigProviderError)) throw error;
      return fail(`${error.message}${hint}`);
    }
  };
}

/**
 * Creates the provider for `${file:PATH:KEY}`.
 *
 * @param allowedPaths the files and directories that the provider is allowed to read. Default: all.
 */
export function fileProvider(allowedPaths?: readonly string[]): ConfigProvider {
  return (reference) => {
    const { path, key } = splitReference(reference);
    const { entries, errors } = parseProperties(readSmallFile(path, allowedPaths));
    // Do not pass on the parser's messages, because they quote the file.
    if (errors.length > 0) fail(`${path} contains a malformed \\u escape`);
    return entries.findLast((entry) => entry.key === key)?.value ?? fail(`${path} has no property "${key}"`);
  };
}

/**
 * Creates the provider for `${directory:PATH:FILE}`.
 *
 * @param allowedPaths the files and directories that the provider is allowed to read. Default: all.
 */
export function directoryProvider(allowedPaths?: readonly string[]): ConfigProvider {
  return (reference) => {
    const { path, key } = splitReference(reference);
    if (basename(key) !== key) fail(`"${key}" must be a file name, not a path`);
    return readSmallFile(join(path, key), allowedPaths);
  };
}

/**
 * Creates the providers that a Kafka config declares:
 *
 *     config.providers=env,secrets
 *     config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
 *     config.providers.env.param.allowlist.pattern=SHOP_.*
 *     config.providers.secrets.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
 *     config.providers.secrets.param.allowed.paths=/run/secrets
 *
 * A provider named `env`, `file` or `directory` needs no class.
 *
 * @throws ConfigProviderError for an unknown class, or a `config.providers.*` key that has no effect
 */
export function providersFromConfig(
  config: ReadonlyMap<string, string>,
  environment: Environment,
): ConfigProviders {
  const unused = new Set(config.keys().filter((key) => key.startsWith('config.providers.')));
  const providers = new Map<string, ConfigProvider>();
  for (const name of splitList(config.get('config.providers') ?? '')) {
    const read = (suffix: string): string | undefined => {
      const key = `config.providers.${name}.${suffix}`;
      unused.delete(key);
      return config.get(key)?.trim() || undefined;
    };
    const className = read('class') ?? name;
    const providerType = PROVIDER_CLASSES.get(className);
    if (providerType === undefined)
      fail(
        `Cannot create config provider "${name}" from class "${className}". Set config.providers.${name}.class ` +
          "to env, file or directory, or to the fully qualified name of Kafka's EnvVarConfigProvider, " +
          'FileConfigProvider or DirectoryConfigProvider.',
      );
    if (providerType === 'env') {
      const pattern = read('param.allowlist.pattern');
      providers.set(name, envProvider(environment, pattern === undefined ? undefined : namePattern(pattern)));
    } else {
      const paths = read('param.allowed.paths');
      const create = providerType === 'file' ? fileProvider : directoryProvider;
      providers.set(name, create(paths === undefined ? undefined : splitList(paths)));
    }
  }
  for (const key of unused)
    fail(`${key} has no effect. List the provider in config.providers, and check the parameter's name.`);
  return providers;
}

/**
 * Compiles a regular expression that must match a whole variable name.
 * @throws ConfigProviderError
 */
export function namePattern(pattern: string): RegExp {
  try {
    return new RegExp(`^(?:${new RegExp(pattern).source})$`);
  } catch (error) {
    throw new ConfigProviderError(`The allowlist pattern "${pattern}" is not a valid regular expression.`, {
      cause: error,
    });
  }
}

const KAFKA_PACKAGE = 'org.apache.kafka.common.config.provider';
const PROVIDER_CLASSES = new Map<string, 'env' | 'file' | 'directory'>([
  ['env', 'env'],
  ['file', 'file'],
  ['directory', 'directory'],
  [`${KAFKA_PACKAGE}.EnvVarConfigProvider`, 'env'],
  [`${KAFKA_PACKAGE}.FileConfigProvider`, 'file'],
  [`${KAFKA_PACKAGE}.DirectoryConfigProvider`, 'directory'],
]);

function splitList(text: string): string[] {
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

/**
 * Splits a reference into path and key at the first colon, as Kafka does. The colon after a Windows drive
 * letter is skipped.
 * @throws ConfigProviderError
 */
export function splitReference(reference: string): { path: string; key: string } {
  const [, path, key] = /^((?:[A-Za-z]:(?=[\\/]))?[^:]+):(.+)$/s.exec(reference) ?? [];
  if (path === undefined || key === undefined) fail('the placeholder needs both a path and a key');
  return { path, key };
}

/**
 * Reads a regular file of at most MAX_BYTES. A FIFO or a device could stall the process, so the file is
 * opened in non-blocking mode and its type is checked before the read.
 */
function readSmallFile(path: string, allowedPaths: readonly string[] | undefined): string {
  if (allowedPaths !== undefined && !isAllowedPath(path, allowedPaths))
    fail(`${path} is not in the provider's allowed paths`);
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const stats = fstatSync(descriptor);
    if (!stats.isFile()) fail(`${path} is not a regular file`);
    if (stats.size > MAX_BYTES) fail(`${path} is larger than ${MAX_BYTES} bytes`);
    const content = Buffer.alloc(stats.size);
    return content.toString('utf8', 0, readSync(descriptor, content));
  } catch (error) {
    if (error instanceof ConfigProviderError) throw error;
    return fail(`${path} cannot be read (${(error as NodeJS.ErrnoException).code})`);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function fail(message: string): never {
  throw new ConfigProviderError(message);
}
