// What somebody wrote, checked against what a connector can be told, before anything is read or connected: all that is wrong at once, each with its name and the cure.
//
// Must stay true: no value of a secret is in a message.

import { type ConfigProviders, resolvePlaceholders } from '@moldau/primitives/config-providers.ts';
import { closestName } from './closest-name.ts';
import type { Setting, Settings, SettingsOf } from './setting.ts';

/** As they stand in a file: text, or what YAML makes of it. */
export type GivenSettings = Readonly<Record<string, unknown>>;

/** Names in a configuration that cannot be used, and what would be right. */
export class SettingsError extends Error {
  override readonly name = 'SettingsError';
  /** One sentence or two for each. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    super(problems.join('\n'));
    this.problems = problems;
  }
}

export interface CheckOptions {
  /** In front of each problem: which connector it is. */
  readonly of: string;
  readonly providers: ConfigProviders;
  /** Names that are taken without doing anything, as other programs have them: names to why. */
  readonly withoutEffect?: Readonly<Record<string, string>>;
  /** Is told of names that are not known, which are passed over then, as Kafka Connect does; without it they are problems. */
  readonly passOver?: ((what: string) => void) | undefined;
  /** Receives warnings about valid configs. */
  readonly warn?: (warning: string) => void;
  /** Returns errors for the local paths in a converter's or transform's configs. */
  readonly checkPaths?: (settings: Settings, values: SettingsOf<Settings>) => readonly string[];
}

/** Checks all names of `given`; problems go to `problems`, and those settings have no value then. */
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
    const cure = meant === undefined ? `It has ${known.join(', ')}.` : `Is "${meant}" meant?`;
    if (settingText(given[name] ?? '') === undefined) say(`"${name}" is no single value.`);
    else if (options.passOver === undefined) say(`"${name}" is not a setting of it. ${cure}`);
    else options.passOver(`"${name}" does nothing here.${meant === undefined ? '' : ` ${cure}`}`);
  }
  const values: Record<string, unknown> = {};
  for (const [name, setting] of Object.entries(settings)) {
    const value = given[name];
    // Forms send every setting that they have, empty where nobody wrote anything.
    const empty = value === '' && setting.parse('') === undefined;
    if (value === undefined || value === null || (empty && (setting.optional || isEmpty(setting.default)))) {
      if (setting.default === undefined && !setting.optional)
        say(`"${name}" is missing: ${setting.doc}. It has to be ${setting.kind}.`);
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
    say(`"${name}" is no single value; it has to be ${setting.kind}.`);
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
    const what = hidden ? 'cannot be used' : `is ${JSON.stringify(text)}`;
    say(`"${name}" ${what}; it has to be ${setting.kind}.`);
  }
  return parsed;
}

const isEmpty = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/** A URL with a user, or a password among its parameters. */
const HAS_LOGIN = /:\/\/[^/]*@|password=/i;

/** As Kafka Connect has it: everything is text, and lists have commas. */
export function settingText(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean') return String(value);
  if (!Array.isArray(value)) return undefined;
  const parts = value.map(settingText);
  return parts.includes(undefined) ? undefined : parts.join(',');
}

/** Stands for a secret. */
export const HIDDEN = '********';

/** What may be shown: secrets as stars. */
export function shownSettings(settings: Settings, given: GivenSettings): Record<string, string> {
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => {
      // What is not known may be a password with a letter missing.
      const hidden =
        settings[name]?.secret ??
        /password|secret|token|credential|jaas|user\.info|key$|request\.(?:sensitive\.)?headers$/i.test(name);
      const text = settingText(value) ?? '';
      return [name, hidden || HAS_LOGIN.test(text) ? HIDDEN : text];
    }),
  );
}
