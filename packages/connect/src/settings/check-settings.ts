// Parses and validates a raw config against its definitions. All errors are reported together, each with the
// config name and a fix.
//
// Invariants: no message contains the value of a secret.

import { type ConfigProviders, resolvePlaceholders } from '@moldau/primitives/config-providers.ts';
import { closestName } from './closest-name.ts';
import type { Setting, Settings, SettingsOf } from './setting.ts';

/**
 * A config before validation. The values are strings, or the numbers, booleans and lists of a YAML or JSON
 * file.
 */
export type GivenSettings = Readonly<Record<string, unknown>>;

/** Thrown if a configuration is invalid. The message lists every error. */
export class SettingsError extends Error {
  override readonly name = 'SettingsError';
  /** One message per validation error. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(problems.join('\n'));
    this.problems = problems;
  }
}

export interface CheckOptions {
  /** The connector name, which prefixes each error message. */
  readonly of: string;
  readonly providers: ConfigProviders;
  /** Configs that are accepted but have no effect, each with the reason. */
  readonly withoutEffect?: Readonly<Record<string, string>>;
  /**
   * If set, an unknown config is reported here and ignored, as in Kafka Connect. Otherwise it is an error.
   */
  readonly passOver?: ((what: string) => void) | undefined;
  /** Receives warnings about valid configs. */
  readonly warn?: (warning: string) => void;
  /** Returns errors for the local paths in a converter's or transform's configs. */
  readonly checkPaths?: (settings: Settings, values: SettingsOf<Settings>) => readonly string[];
}

/** Parses `raw` and appends validation errors to `errors`. An invalid config has no value in the result. */
export function checkSettings<S extends Settings>(
  settings: S,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): SettingsOf<S> {
  const say = (text: string): void => void problems.push(`${options.of}: ${text}`);
  const known = Object.keys(settings);
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(settings, name) || Object.hasOwn(options.withoutEffect ?? {}, name)) continue;
    const meant = closestName(name, known);
    const cure = meant === undefined ? `Valid configs: ${known.join(', ')}.` : `Did you mean "${meant}"?`;
    if (settingText(given[name] ?? '') === undefined) say(`"${name}" must be a single value or a list, not an object.`);
    else if (options.passOver === undefined) say(`"${name}" is not a known config. ${cure}`);
    else options.passOver(`"${name}" is unknown and has no effect.${meant === undefined ? '' : ` ${cure}`}`);
  }
  const values: Record<string, unknown> = {};
  for (const [name, setting] of Object.entries(settings)) {
    const value = given[name];
    // Web forms send every config, and leave the unused ones empty.
    const empty = value === '' && setting.parse('') === undefined;
    if (value === undefined || value === null || (empty && (setting.optional || isEmpty(setting.default)))) {
      if (setting.default === undefined && !setting.optional)
        say(`"${name}" is missing (${setting.doc}). It must be ${setting.kind}.`);
      values[name] = setting.default;
    } else values[name] = checked(name, setting, value, options.providers, say);
  }
  return values as SettingsOf<S>;
}

function checked(
  name: string,
  setting: Setting,
  value: unknown,
  providers: ConfigProviders,
  say: (text: string) => void,
): unknown {
  const written = settingText(value);
  if (written === undefined) {
    say(`"${name}" is not a single value. It must be ${setting.kind}.`);
    return undefined;
  }
  let text: string;
  try {
    text = resolvePlaceholders(written, providers);
  } catch (error) {
    say(`"${name}": ${(error as Error).message}`);
    return undefined;
  }
  const parsed = setting.parse(text);
  if (parsed === undefined) {
    const hidden = setting.secret || text !== written || HAS_LOGIN.test(text);
    const what = hidden ? 'is invalid' : `is ${JSON.stringify(text)}`;
    say(`"${name}" ${what}. It must be ${setting.kind}.`);
  }
  return parsed;
}

const isEmpty = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/** Matches a URL with user info, or with a password parameter. */
const HAS_LOGIN = /:\/\/[^/]*@|password=/i;

/**
 * Converts a raw value to a string, with commas between list items, as Kafka Connect stores it. Returns
 * undefined for any other type.
 */
export function settingText(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (!Array.isArray(value)) return undefined;
  const parts = value.map(settingText);
  return parts.includes(undefined) ? undefined : parts.join(',');
}

/** The mask that replaces a secret. */
export const HIDDEN = '********';

/** Returns a config for display, with its secrets masked. */
export function shownSettings(settings: Settings, given: GivenSettings): Record<string, string> {
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => {
      // A config without a definition may still be a secret, so judge it by its name.
      const hidden =
        settings[name]?.secret ??
        /password|secret|token|credential|jaas|user\.info|key$|request\.(?:sensitive\.)?headers$/i.test(name);
      const text = settingText(value) ?? '';
      return [name, hidden || HAS_LOGIN.test(text) ? HIDDEN : text];
    }),
  );
}
