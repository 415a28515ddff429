// Parses and validates a raw config against its definitions. All errors are reported together, each with the
// config name and a fix.
//
// Invariants:
// - No message contains the value of a secret.
// - An unknown config in a section, such as `transforms.route.*`, is rejected even if unknown top-level
//   configs are tolerated, because ignoring it could change what is stored. The exception is a config that
//   Kafka Connect is known to ignore too and that does not look like a typo.
// - Messages use the full config names.

import { closestName, MoldauError } from '@moldau/primitives';
import {
  type ConfigProviders,
  maskedConfigNames,
  resolvePlaceholders,
  SECRET_MASK,
  SECRET_NAME,
} from '@moldau/primitives/config';
import { hasUrlSecret } from '@moldau/primitives/url-secrets';
import type { ConfigDef, ConfigKey, ParsedConfig } from './config-def.ts';

/**
 * A config before validation. The values are strings, or the numbers, booleans and lists of a YAML or JSON
 * file.
 */
export type RawConfig = Readonly<Record<string, unknown>>;

export interface ValidationOptions {
  /** The connector name, which prefixes each error message. */
  readonly connector: string;
  readonly providers: ConfigProviders;
  /** Receives the value of each placeholder. */
  readonly onResolved?: (value: string) => void;
  /** Configs that are accepted but have no effect, each with the reason. */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /**
   * Receives a warning for each unknown config, which is then ignored, as in Kafka Connect. Without this
   * callback, an unknown config is an error.
   */
  readonly warnUnknown?: ((message: string) => void) | undefined;
  /** Receives warnings about config values that are valid but not fully applied. */
  readonly warn?: (warning: string) => void;
  /** Returns errors for the local paths in a converter's or transform's configs. */
  readonly checkPaths?: (configDef: ConfigDef, values: ParsedConfig<ConfigDef>) => readonly string[];
  /** The paths that a converter may read when it runs. Default: all. */
  readonly allowedPaths?: readonly string[] | undefined;
  /** Whether a converter may send the Kafka client's credentials to its schema registry. Default: false. */
  readonly sharesKafkaCredentials?: boolean;
  readonly registry?: DefaultRegistry | undefined;
}

/** The cluster's own schema registry. A converter without `schema.registry.url` uses it. */
export interface DefaultRegistry {
  readonly url: string;
  readonly auth: { readonly token: string };
}

/**
 * Parses `raw` and appends validation errors to `errors`. A key whose value is invalid is undefined in the
 * result.
 */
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
    const hint =
      suggestion === undefined ? `Valid configs: ${known.join(', ')}.` : `Did you mean "${suggestion}"?`;
    if (toConfigString(raw[name] ?? '') === undefined)
      addError(`"${name}" must be a single value or a list, not an object.`);
    else if (options.warnUnknown === undefined) addError(`"${name}" is not a known config. ${hint}`);
    else
      options.warnUnknown(
        `"${name}" is unknown and has no effect.${suggestion === undefined ? '' : ` ${hint}`}`,
      );
  }
  const values: Record<string, unknown> = {};
  for (const [name, definition] of Object.entries(configDef)) {
    const value = raw[name];
    // Web forms send every config, and leave the unused ones empty.
    const empty = value === '' && definition.parse('') === undefined;
    if (
      value === undefined ||
      value === null ||
      (empty && (definition.optional || isEmptyList(definition.default)))
    ) {
      if (definition.default === undefined && !definition.optional)
        addError(`"${name}" is missing (${definition.doc}). It must be ${definition.kind}.`);
      values[name] = definition.default;
    } else values[name] = parseValue(name, definition, value, options, addError);
  }
  return values as ParsedConfig<S>;
}

/** Thrown if a configuration is invalid. The message lists every error. */
export class ConfigError extends MoldauError {
  static {
    this.brand('ConfigError');
  }

  override readonly name = 'ConfigError';
  /** One message per validation error. */
  readonly errors: readonly string[];

  constructor(errors: readonly string[]) {
    super('INVALID_CONFIG', errors.join('\n'));
    this.errors = errors;
  }
}

function parseValue(
  name: string,
  definition: ConfigKey,
  value: unknown,
  { providers, onResolved }: ValidationOptions,
  addError: (text: string) => void,
): unknown {
  const rawText = toConfigString(value);
  if (rawText === undefined) {
    addError(`"${name}" is not a single value. It must be ${definition.kind}.`);
    return undefined;
  }
  let text: string;
  try {
    text = resolvePlaceholders(rawText, providers, onResolved);
  } catch (error) {
    addError(`"${name}": ${(error as Error).message}`);
    return undefined;
  }
  const parsed = definition.parse(text);
  if (parsed === undefined) {
    const hidden = definition.secret || text !== rawText || hasUrlSecret(name, text);
    const description = hidden ? 'is invalid' : `is ${JSON.stringify(text)}`;
    addError(`"${name}" ${description}. It must be ${definition.kind}.`);
  }
  return parsed;
}

const isEmptyList = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/**
 * Converts a raw value to a string, with commas between list items, as Kafka Connect stores it. Returns
 * undefined unless the value is a string, a number, a boolean or a list of those.
 */
export function toConfigString(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (!Array.isArray(value)) return undefined;
  const parts = value.map(toConfigString);
  return parts.includes(undefined) ? undefined : parts.join(',');
}

/** Returns a config for display, with its secrets masked. */
export function maskSecrets(configDef: ConfigDef, raw: RawConfig): Record<string, string> {
  const listed = new Set(maskedConfigNames(raw));
  return Object.fromEntries(
    Object.entries(raw).map(([name, value]) => {
      // A config without a definition might still be a secret, so decide from its name.
      const isSecret = configDef[name]?.secret ?? SECRET_NAME.test(name);
      const text = toConfigString(value) ?? '';
      return [name, isSecret || listed.has(name) || hasUrlSecret(name, text) ? SECRET_MASK : text];
    }),
  );
}

/** The configs of one converter, transform or predicate, such as `transforms.route.*`. */
export interface ConfigSection<S extends ConfigDef = ConfigDef> {
  readonly configDef: S;
  /** Maps alternative config names, such as deprecated ones, to the current names. */
  readonly aliases?: Readonly<Record<string, string>>;
  /**
   * Configs that are ignored because they cannot change the result. Maps each name to the reason. A name that
   * ends in a dot is a prefix.
   */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /**
   * True if `configDef` has every config of the equivalent Java class. Any other config is then known to have
   * no effect in Kafka Connect either.
   */
  readonly complete?: boolean;
  /** Validates combinations of configs. Runs only if each config is valid by itself. */
  check?(config: ParsedConfig<S>): readonly string[];
  /** Returns warnings about valid values that are not fully applied. */
  warnings?(config: ParsedConfig<S>): readonly string[];
}

/** Returns the values of the configs that start with `prefix`, and appends validation errors to `errors`. */
export function parseConfigSection<S extends ConfigDef>(
  prefix: string,
  section: ConfigSection<S>,
  raw: RawConfig,
  options: ValidationOptions,
  errors: string[],
): ParsedConfig<S> {
  const { configDef, aliases = {}, ignoredConfigs = {} } = section;
  const fullName = (name: string): string => `${prefix}${name}`;
  const known = [...Object.keys(configDef), ...Object.keys(aliases)];
  const isUnknownToKafka = (name: string): boolean =>
    section.complete === true && options.warnUnknown !== undefined && !resemblesAny(name, known);
  const initialErrorCount = errors.length;
  const sectionValues = new Map<string, unknown>();
  for (const [full, value] of Object.entries(raw)) {
    if (!full.startsWith(prefix)) continue;
    const name = full.slice(prefix.length);
    const ignored = Object.entries(ignoredConfigs).find(([key]) =>
      key.endsWith('.') ? name.startsWith(key) : name === key,
    );
    const target = fullName(Object.hasOwn(aliases, name) ? aliases[name]! : name);
    if (ignored !== undefined && !Object.hasOwn(configDef, name))
      reportIgnored(full, ignored[1], options, errors);
    else if (isUnknownToKafka(name))
      options.warnUnknown?.(`"${full}" has no effect: Kafka Connect ignores it too.`);
    else if (sectionValues.has(target) && sectionValues.get(target) !== value)
      errors.push(
        `${options.connector}: "${target}" is also set under another name, with a different value. Remove one.`,
      );
    else sectionValues.set(target, value);
  }
  const prefixed = Object.fromEntries(
    Object.entries(configDef).map(([name, definition]) => [fullName(name), definition]),
  );
  const values = parseConfig(
    prefixed,
    Object.fromEntries(sectionValues),
    { ...options, warnUnknown: undefined },
    errors,
  );
  errors.push(
    ...(options.checkPaths?.(prefixed, values) ?? []).map((message) => `${options.connector}: ${message}`),
  );
  const result = Object.fromEntries(
    Object.keys(configDef).map((name) => [name, values[fullName(name)]]),
  ) as ParsedConfig<S>;
  const withFullNames = (message: string): string =>
    message.replaceAll(/"([^"]+)"/g, (all, name: string) =>
      Object.hasOwn(configDef, name) ? `"${fullName(name)}"` : all,
    );
  if (errors.length === initialErrorCount)
    errors.push(
      ...(section.check?.(result) ?? []).map((message) => `${options.connector}: ${withFullNames(message)}`),
    );
  if (errors.length === initialErrorCount)
    for (const warning of section.warnings?.(result) ?? []) options.warn?.(withFullNames(warning));
  return result;
}

/**
 * Whether `name` looks like a typo of a known name. This includes swapped letters, which closestName() misses
 * in a short name.
 */
function resemblesAny(name: string, known: readonly string[]): boolean {
  const letters = (text: string): string => text.split('').toSorted().join('');
  return closestName(name, known) !== undefined || known.map(letters).includes(letters(name));
}

/**
 * Reports a config that has no effect. The report is a warning if `options.warnUnknown` is set, and an error
 * otherwise.
 */
export function reportIgnored(
  name: string,
  reason: string,
  options: ValidationOptions,
  errors: string[],
): void {
  const message = `"${name}" has no effect: ${reason}.`;
  if (options.warnUnknown === undefined) errors.push(`${options.connector}: ${message} Remove it.`);
  else options.warnUnknown(message);
}
