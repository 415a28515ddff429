// Parses and validates a raw config against its definitions. All errors are reported together, each with the
// config name and a fix.
//
// Invariants: no message contains the value of a secret.

import { type ConfigProviders, resolvePlaceholders } from '@moldau/primitives/config-providers.ts';
import { closestName } from './closest-name.ts';
import type { ConfigKey, ConfigDef, ParsedConfig } from './setting.ts';

/**
 * A config before validation. The values are strings, or the numbers, booleans and lists of a YAML or JSON
 * file.
 */
export type RawConfig = Readonly<Record<string, unknown>>;

/** Thrown if a configuration is invalid. The message lists every error. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** One message per validation error. */
  readonly errors: readonly string[];

  constructor(errors: readonly string[]) {
    super(errors.join('\n'));
    this.errors = errors;
  }
}

export interface ValidationOptions {
  /** The connector name, which prefixes each error message. */
  readonly connector: string;
  readonly providers: ConfigProviders;
  /** Configs that are accepted but have no effect, each with the reason. */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /**
   * If set, an unknown config is reported here and ignored, as in Kafka Connect. Otherwise it is an error.
   */
  readonly warnUnknown?: ((message: string) => void) | undefined;
  /** Receives warnings about valid configs. */
  readonly warn?: (warning: string) => void;
  /** Returns errors for the local paths in a converter's or transform's configs. */
  readonly checkPaths?: (configDef: ConfigDef, values: ParsedConfig<ConfigDef>) => readonly string[];
}

/** Parses `raw` and appends validation errors to `errors`. An invalid config has no value in the result. */
export function parseConfig<S extends ConfigDef>(
  configDef: S,
  raw: RawConfig,
  options: ValidationOptions,
  errors: string[],
): ParsedConfig<S> {
  const addError = (text: string): void => void errors.push(`${options.connector}: ${text}`);
  const known = Object.keys(configDef);
  for (const name of Object.keys(raw)) {
    if (Object.hasOwn(configDef, name) || Object.hasOwn(options.ignoredConfigs ?? {}, name)) continue;
    const suggestion = closestName(name, known);
    const hint = suggestion === undefined ? `Valid configs: ${known.join(', ')}.` : `Did you mean "${suggestion}"?`;
    if (toConfigString(raw[name] ?? '') === undefined) addError(`"${name}" must be a single value or a list, not an object.`);
    else if (options.warnUnknown === undefined) addError(`"${name}" is not a known config. ${hint}`);
    else options.warnUnknown(`"${name}" is unknown and has no effect.${suggestion === undefined ? '' : ` ${hint}`}`);
  }
  const values: Record<string, unknown> = {};
  for (const [name, definition] of Object.entries(configDef)) {
    const value = raw[name];
    // Web forms send every config, and leave the unused ones empty.
    const empty = value === '' && definition.parse('') === undefined;
    if (value === undefined || value === null || (empty && (definition.optional || isEmpty(definition.default)))) {
      if (definition.default === undefined && !definition.optional)
        addError(`"${name}" is missing (${definition.doc}). It must be ${definition.kind}.`);
      values[name] = definition.default;
    } else values[name] = parseValue(name, definition, value, options.providers, addError);
  }
  return values as ParsedConfig<S>;
}

function parseValue(
  name: string,
  definition: ConfigKey,
  value: unknown,
  providers: ConfigProviders,
  addError: (text: string) => void,
): unknown {
  const rawText = toConfigString(value);
  if (rawText === undefined) {
    addError(`"${name}" is not a single value. It must be ${definition.kind}.`);
    return undefined;
  }
  let text: string;
  try {
    text = resolvePlaceholders(rawText, providers);
  } catch (error) {
    addError(`"${name}": ${(error as Error).message}`);
    return undefined;
  }
  const parsed = definition.parse(text);
  if (parsed === undefined) {
    const hidden = definition.secret || text !== rawText || CONTAINS_CREDENTIALS.test(text);
    const message = hidden ? 'is invalid' : `is ${JSON.stringify(text)}`;
    addError(`"${name}" ${message}. It must be ${definition.kind}.`);
  }
  return parsed;
}

const isEmpty = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/** Matches a URL with user info, or with a password parameter. */
const CONTAINS_CREDENTIALS = /:\/\/[^/]*@|password=/i;

/**
 * Converts a raw value to a string, with commas between list items, as Kafka Connect stores it. Returns
 * undefined for any other type.
 */
export function toConfigString(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (!Array.isArray(value)) return undefined;
  const parts = value.map(toConfigString);
  return parts.includes(undefined) ? undefined : parts.join(',');
}

/** The mask that replaces a secret. */
export const SECRET_MASK = '********';

/** Returns a config for display, with its secrets masked. */
export function maskSecrets(configDef: ConfigDef, raw: RawConfig): Record<string, string> {
  return Object.fromEntries(
    Object.entries(raw).map(([name, value]) => {
      // A config without a definition may still be a secret, so judge it by its name.
      const hidden =
        configDef[name]?.secret ??
        /password|secret|token|credential|jaas|user\.info|key$|request\.(?:sensitive\.)?headers$/i.test(name);
      const text = toConfigString(value) ?? '';
      return [name, hidden || CONTAINS_CREDENTIALS.test(text) ? SECRET_MASK : text];
    }),
  );
}
