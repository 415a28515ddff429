// Looks up parsed broker config values by name, and falls back to their defaults.
//
// Security configs can be overridden for one listener, and for one SASL mechanism of that listener:
//
//     sasl.enabled.mechanisms                           all listeners
//     listener.name.clients.sasl.enabled.mechanisms     overrides it for the listener CLIENTS
//     listener.name.clients.plain.sasl.jaas.config      applies to the PLAIN mechanism of that listener
import { BROKER_SETTINGS } from './all-settings.ts';
import { parseSetting } from './setting-value.ts';
import type { SettingDefinition, SettingValue } from './setting.ts';

const OF_LISTENER = /^listener\.name\.[^.]+\.(.+)$/;
const OF_MECHANISM = /^(?:plain|scram-sha-256|scram-sha-512|oauthbearer|gssapi)\.(.+)$/;
/** The configs that accept a listener prefix. */
const BY_LISTENER =
  /^(?:ssl\.|sasl\.|(?:connections\.max\.reauth\.ms|max\.connections|max\.connection\.creation\.rate)$)/;

/**
 * Returns the config that a listener-prefixed name overrides, or undefined if the name has no valid prefix.
 */
export function unprefixedName(name: string): string | undefined {
  const ofListener = OF_LISTENER.exec(name)?.[1];
  if (ofListener === undefined) return undefined;
  const general = OF_MECHANISM.exec(ofListener)?.[1] ?? ofListener;
  return BY_LISTENER.test(general) ? general : undefined;
}

/** Returns the definition of a broker config, which may have a listener prefix. */
export function definitionOf(name: string): SettingDefinition | undefined {
  const general = unprefixedName(name);
  if (general === undefined) return BROKER_SETTINGS.get(name);
  const definition = BROKER_SETTINGS.get(general);
  return definition === undefined ? undefined : { ...definition, name };
}

export class SettingValues {
  readonly #values: ReadonlyMap<string, SettingValue>;
  readonly #problems: string[];
  readonly #prefixes: readonly string[];

  /** @param prefixes tried in order before the unprefixed name */
  constructor(
    values: ReadonlyMap<string, SettingValue>,
    problems: string[],
    prefixes: readonly string[] = [],
  ) {
    this.#values = values;
    this.#problems = problems;
    this.#prefixes = prefixes;
  }

  /** Returns a view with the overrides of one listener. */
  ofListener(listener: string): SettingValues {
    return new SettingValues(this.#values, this.#problems, [`listener.name.${listener.toLowerCase()}.`]);
  }

  /** Returns a view with the overrides of one SASL mechanism of a listener. */
  ofMechanism(listener: string, mechanism: string): SettingValues {
    const ofListener = `listener.name.${listener.toLowerCase()}.`;
    return new SettingValues(this.#values, this.#problems, [
      `${ofListener}${mechanism.toLowerCase()}.`,
      ofListener,
    ]);
  }

  isSet(name: string): boolean {
    return this.#set(name) !== undefined;
  }

  /** Returns true if the config is set with this view's listener prefix. */
  isSetForListener(name: string): boolean {
    return this.#prefixes.some((prefix) => this.#values.has(prefix + name));
  }

  number(name: string): number {
    return this.#value(name) as number;
  }

  boolean(name: string): boolean {
    return this.#value(name) as boolean;
  }

  text(name: string): string | null {
    return this.#value(name) as string | null;
  }

  list(name: string): readonly string[] {
    return (this.#value(name) ?? []) as readonly string[];
  }

  require(condition: boolean, problem: string): void {
    if (!condition) this.#problems.push(problem);
  }

  #set(name: string): SettingValue | undefined {
    for (const prefix of this.#prefixes) {
      const value = this.#values.get(prefix + name);
      if (value !== undefined) return value;
    }
    return this.#values.get(name);
  }

  #value(name: string): SettingValue | null {
    const definition = BROKER_SETTINGS.get(name);
    if (definition === undefined) throw new TypeError(`unknown config ${name}`);
    const set = this.#set(name);
    if (set !== undefined || definition.default === null) return set ?? null;
    const parsed = parseSetting(definition, definition.default);
    return 'problem' in parsed ? null : parsed.value;
  }
}
