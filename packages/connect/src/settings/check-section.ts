// Validates the configs of one converter, transform or predicate, such as `transforms.route.*`.
//
// Invariants:
// - An unknown config is rejected even if the connector tolerates unknown connector configs, because ignoring
//   it could change what is stored. The exception is a config that Kafka is known to ignore too, unless it
//   looks like a typo.
// - Messages use the full config names.

import { parseConfig, type ValidationOptions, type RawConfig } from './check-settings.ts';
import { closestName } from './closest-name.ts';
import type { ConfigDef, ParsedConfig } from './setting.ts';

export interface ConfigSection<S extends ConfigDef = ConfigDef> {
  readonly configDef: S;
  /** Maps alternative config names, such as deprecated ones, to the current names. */
  readonly aliases?: Readonly<Record<string, string>>;
  /** Configs that cannot change the result, with the reason. A name that ends in a dot is a prefix. */
  readonly ignoredConfigs?: Readonly<Record<string, string>>;
  /** True if `configDef` has every config of the Java class, which means that Kafka ignores any other. */
  readonly complete?: boolean;
  /** Validates combinations of configs. Runs only if each config is valid by itself. */
  check?(configDef: ParsedConfig<S>): readonly string[];
  /** Returns warnings about valid values that are not fully applied. */
  warnings?(configDef: ParsedConfig<S>): readonly string[];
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

/** Also detects swapped letters, which are too many edits for closestName() in a short name. */
function resemblesAny(name: string, known: readonly string[]): boolean {
  const letters = (text: string): string => text.split('').toSorted().join('');
  return closestName(name, known) !== undefined || known.map(letters).includes(letters(name));
}

/** Reports a config that has no effect: as a warning if the connector allows that, else as an error. */
export function reportIgnored(name: string, reason: string, options: ValidationOptions, errors: string[]): void {
  const message = `"${name}" has no effect: ${reason}.`;
  if (options.warnUnknown === undefined) errors.push(`${options.connector}: ${message} Remove it.`);
  else options.warnUnknown(message);
}
