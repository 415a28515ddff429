// The values of broker settings by name: what was set, and the default of each where it was not.
//
// Settings of security can be set for one listener alone, and for one way to log in there:
//
//   sasl.enabled.mechanisms                                     all listeners
//   listener.name.clients.sasl.enabled.mechanisms               the listener CLIENTS, over that
//   listener.name.clients.plain.sasl.jaas.config                its mechanism PLAIN, over that
import { BROKER_SETTINGS } from './all-settings.ts';
import { parseSetting } from './setting-value.ts';
import type { SettingDefinition, SettingValue } from './setting.ts';

const OF_LISTENER = /^listener\.name\.[^.]+\.(.+)$/;
const OF_MECHANISM = /^(?:plain|scram-sha-256|scram-sha-512|oauthbearer|gssapi)\.(.+)$/;
/** What may be set for one listener. */
const BY_LISTENER =
  /^(?:ssl\.|sasl\.|(?:connections\.max\.reauth\.ms|max\.connections|max\.connection\.creation\.rate)$)/;

/** The config that a listener-prefixed name overrides, or undefined if the name has no valid prefix. */
export function unprefixedName(name: string): string | undefined {
  const ofListener = OF_LISTENER.exec(name)?.[1];
  if (ofListener === undefined) return undefined;
  const general = OF_MECHANISM.exec(ofListener)?.[1] ?? ofListener;
  return BY_LISTENER.test(general) ? general : undefined;
}

/** What is known of the setting, that of one listener included. */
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

  /** @param prefixes of names that come before the general one, the strongest first */
  constructor(
    values: ReadonlyMap<string, SettingValue>,
    problems: string[],
    prefixes: readonly string[] = [],
  ) {
    this.#values = values;
    this.#problems = problems;
    this.#prefixes = prefixes;
  }

  /** As they are for one listener. */
  ofListener(listener: string): SettingValues {
    return new SettingValues(this.#values, this.#problems, [`listener.name.${listener.toLowerCase()}.`]);
  }

  /** As they are for one way to log in at a listener. */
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

  /** It is set for this listener alone. */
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
    if (definition === undefined) throw new TypeError(`there is no setting ${name}`);
    const set = this.#set(name);
    if (set !== undefined || definition.default === null) return set ?? null;
    const parsed = parseSetting(definition, definition.default);
    return 'problem' in parsed ? null : parsed.value;
  }
}
