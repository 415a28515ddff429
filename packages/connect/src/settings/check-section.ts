// Validates the configs of one converter, transform or predicate, such as `transforms.route.*`.
//
// Invariants:
// - An unknown config is rejected even if the connector tolerates unknown connector configs, because ignoring
//   it could change what is stored. The exception is a config that Kafka is known to ignore too, unless it
//   looks like a typo.
// - Messages use the full config names.

import { checkSettings, type CheckOptions, type GivenSettings } from './check-settings.ts';
import { closestName } from './closest-name.ts';
import type { Settings, SettingsOf } from './setting.ts';

export interface Section<S extends Settings = Settings> {
  readonly settings: S;
  /** Maps alternative config names, such as deprecated ones, to the current names. */
  readonly aliases?: Readonly<Record<string, string>>;
  /** Configs that cannot change the result, with the reason. A name that ends in a dot is a prefix. */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /** True if `configDef` has every config of the Java class, which means that Kafka ignores any other. */
  readonly complete?: boolean;
  /** Validates combinations of configs. Runs only if each config is valid by itself. */
  check?(settings: SettingsOf<S>): readonly string[];
  /** Returns warnings about valid values that are not fully applied. */
  warnings?(settings: SettingsOf<S>): readonly string[];
}

/** Returns the values of the configs that start with `prefix`, and appends validation errors to `errors`. */
export function checkSection<S extends Settings>(
  prefix: string,
  section: Section<S>,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): SettingsOf<S> {
  const { settings, aliases = {}, ignoredConfigs = {} } = section;
  const fullName = (name: string): string => `${prefix}${name}`;
  const known = [...Object.keys(settings), ...Object.keys(aliases)];
  const isUnknownToKafka = (name: string): boolean =>
    section.complete === true && options.passOver !== undefined && !resemblesAny(name, known);
  const before = problems.length;
  const own = new Map<string, unknown>();
  for (const [full, value] of Object.entries(given)) {
    if (!full.startsWith(prefix)) continue;
    const name = full.slice(prefix.length);
    const ignored = Object.entries(ignoredConfigs).find(([key]) =>
      key.endsWith('.') ? name.startsWith(key) : name === key,
    );
    const target = fullName(Object.hasOwn(aliases, name) ? aliases[name]! : name);
    if (ignored !== undefined && !Object.hasOwn(settings, name))
      reportIgnored(full, ignored[1], options, problems);
    else if (isUnknownToKafka(name))
      options.passOver?.(`"${full}" has no effect: Kafka Connect ignores it too.`);
    else if (own.has(target) && own.get(target) !== value)
      problems.push(
        `${options.of}: "${target}" is also set under another name, with a different value. Remove one.`,
      );
    else own.set(target, value);
  }
  const prefixed = Object.fromEntries(
    Object.entries(settings).map(([name, setting]) => [fullName(name), setting]),
  );
  const values = checkSettings(
    prefixed,
    Object.fromEntries(own),
    { ...options, passOver: undefined },
    problems,
  );
  problems.push(
    ...(options.checkPaths?.(prefixed, values) ?? []).map((problem) => `${options.of}: ${problem}`),
  );
  const result = Object.fromEntries(
    Object.keys(settings).map((name) => [name, values[fullName(name)]]),
  ) as SettingsOf<S>;
  const withFullNames = (problem: string): string =>
    problem.replaceAll(/"([^"]+)"/g, (all, name: string) =>
      Object.hasOwn(settings, name) ? `"${fullName(name)}"` : all,
    );
  if (problems.length === before)
    problems.push(
      ...(section.check?.(result) ?? []).map((problem) => `${options.of}: ${withFullNames(problem)}`),
    );
  if (problems.length === before)
    for (const warning of section.warnings?.(result) ?? []) options.warn?.(withFullNames(warning));
  return result;
}

/** Also detects swapped letters, which are too many edits for closestName() in a short name. */
function resemblesAny(name: string, known: readonly string[]): boolean {
  const letters = (text: string): string => text.split('').toSorted().join('');
  return closestName(name, known) !== undefined || known.map(letters).includes(letters(name));
}

/** Reports a config that has no effect: as a warning if the connector allows that, else as an error. */
export function reportIgnored(name: string, reason: string, options: CheckOptions, problems: string[]): void {
  const message = `"${name}" has no effect: ${reason}.`;
  if (options.passOver === undefined) problems.push(`${options.of}: ${message} Remove it.`);
  else options.passOver(message);
}
