// The type of the config definitions in `definitions/`. They were converted from Kafka's tables of names,
// types, defaults and valid values. All code that parses, validates, describes or alters configs uses them.

export type ConfigType =
  | 'BOOLEAN'
  | 'STRING'
  | 'INT'
  | 'SHORT'
  | 'LONG'
  | 'DOUBLE'
  | 'LIST'
  | 'CLASS'
  | 'PASSWORD';

/**
 * A parsed value. BOOLEAN is a boolean, LIST is a string array, the numeric types are numbers, and the others
 * are strings. A LONG is clamped to the safe integer range, which for times and sizes still means unlimited.
 */
export type ConfigValue = boolean | number | string | readonly string[];

/** The update mode of a config (KIP-226). A `cluster-wide` config can also be set per broker. */
export type DynamicScope = 'read-only' | 'per-broker' | 'cluster-wide';

export interface ConfigDefinition {
  readonly name: string;
  readonly type: ConfigType;
  /** The default as clients see it, or null if there is none. */
  readonly default: string | null;
  /**
   * The valid values in the notation of Kafka's documentation (see `config-value.ts`). Undefined allows any
   * value of the type.
   */
  readonly valid?: string;
  /**
   * True if the broker applies the config. Other configs are stored, described and validated, and cause a
   * warning at startup.
   */
  readonly supported: boolean;
  readonly dynamic: DynamicScope;
  /** An internal config, for tests and emergencies. It is described only if it is set. */
  readonly internal?: true;
  /** The description for users. May be empty for a config that has no effect. */
  readonly documentation: string;
}

/** Returns true for a password or a key, whose value is never shown. */
export function isSensitive(definition: ConfigDefinition): boolean {
  return definition.type === 'PASSWORD';
}

export type ConfigDefinitions = ReadonlyMap<string, ConfigDefinition>;

/** Indexes definitions by name, in sorted order. */
export function indexByName(...lists: readonly (readonly ConfigDefinition[])[]): ConfigDefinitions {
  const all = lists.flat().sort((a, b) => (a.name < b.name ? -1 : 1));
  return new Map(all.map((definition) => [definition.name, definition]));
}
