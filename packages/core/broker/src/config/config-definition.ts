// Declares config keys, and derives typed config objects from tables of keys. The tables are in
// `definitions/`. A table maps each field of a config object to its key, and may contain nested tables:
//
//     const CONFIGS = { numPartitions: int('num.partitions', 1, { valid: '[1,...]', doc: '...' }) };
//     type Config = ConfigOf<typeof CONFIGS>;      // { readonly numPartitions: number }
//     const config = readTable(CONFIGS, lookup);
//
// Each function that declares a key, such as `int`, takes the name, the default (null for none) and the
// options.
//
// Invariants:
// - Each config name is declared once per resource type. Other code refers to the key, not to its name, so
//   the compiler checks the spelling and the type.
import assert from 'node:assert/strict';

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
 * are strings. A LONG is clamped to JavaScript's safe integer range, whose maximum is still effectively
 * unlimited as a time or a size.
 */
export type ConfigValue = boolean | number | string | readonly string[];

/** The update mode of a config (KIP-226). A `cluster-wide` config can also be set per broker. */
export type DynamicScope = 'read-only' | 'per-broker' | 'cluster-wide';

/** The untyped form of a key, for the code that parses, describes and alters configs by name. */
export interface ConfigDefinition {
  readonly name: string;
  readonly type: ConfigType;
  /** The default as clients see it, or null if there is none. */
  readonly default: string | null;
  /**
   * The valid values in the notation of Kafka's documentation (see `config-value.ts`). Undefined allows any
   * value of the type.
   */
  readonly valid?: string | undefined;
  /**
   * True if the broker applies the config. An unsupported config is still validated, stored and described,
   * and setting it causes a warning at startup.
   */
  readonly supported: boolean;
  readonly dynamic: DynamicScope;
  /**
   * True for an internal config, which is meant for tests and emergencies. DescribeConfigs lists it only if
   * it is set.
   */
  readonly internal: boolean;
  /**
   * True for a topic or group config that Apache Kafka does not have. DescribeConfigs lists it only if it is
   * set, so that tools can still copy the configs to Kafka. It is derived from the name, in all-configs.ts.
   */
  readonly extension?: boolean;
  /** The description for users. May be empty for a config that has no effect. */
  readonly documentation: string;
  /** The broker configs that a topic or group config falls back to, in order of precedence. */
  readonly synonyms?: readonly Synonym[];
  /** The broker config that holds the lower bound of a group config. */
  readonly min?: ConfigDefinition | undefined;
  /** The broker config that holds the upper bound of a group config. */
  readonly max?: ConfigDefinition | undefined;
}

export interface Synonym extends ConfigDefinition {
  /** The multiplier that converts the broker config's unit to the topic config's unit. Default: 1. */
  readonly factor?: number | undefined;
}

export type ConfigDefinitions = ReadonlyMap<string, ConfigDefinition>;

/** Returns true for a config of type PASSWORD. DescribeConfigs never returns the value of such a config. */
export function isSensitive(definition: ConfigDefinition): boolean {
  return definition.type === 'PASSWORD';
}

/** Returns the parsed value of a config, or undefined if it has neither a value nor a default. */
export type ConfigLookup = (definition: ConfigDefinition) => ConfigValue | undefined;

/** A config whose value has the type `T`. */
export class ConfigKey<T> {
  readonly definition: ConfigDefinition;
  readonly read: (lookup: ConfigLookup) => T;

  constructor(definition: ConfigDefinition, read = (lookup: ConfigLookup) => lookup(definition) as T) {
    this.definition = definition;
    this.read = read;
  }

  get name(): string {
    return this.definition.name;
  }

  /**
   * Returns a key for the same config whose value is passed through `convert`, for example to change the
   * unit.
   */
  map<U>(convert: (value: T) => U): ConfigKey<U> {
    return new ConfigKey(this.definition, (lookup) => convert(this.read(lookup)));
  }
}

export interface ConfigTable {
  readonly [field: string]: ConfigKey<unknown> | ConfigTable;
}

/** The config object that a table describes. */
export type ConfigOf<Table> = {
  readonly [Field in keyof Table]: Table[Field] extends ConfigKey<infer T> ? T : ConfigOf<Table[Field]>;
};

export function readTable<Table extends ConfigTable>(table: Table, lookup: ConfigLookup): ConfigOf<Table> {
  return Object.fromEntries(
    Object.entries(table).map(([field, entry]) => [
      field,
      entry instanceof ConfigKey ? entry.read(lookup) : readTable(entry, lookup),
    ]),
  ) as ConfigOf<Table>;
}

/** Returns the definitions of all keys in the tables. */
export function listDefinitions(...tables: readonly ConfigTable[]): ConfigDefinition[] {
  return tables
    .flatMap((table) => Object.values(table))
    .flatMap((entry) => (entry instanceof ConfigKey ? entry.definition : listDefinitions(entry)));
}

/** Indexes definitions by name, in sorted order. */
export function indexByName(definitions: readonly ConfigDefinition[]): ConfigDefinitions {
  const index = new Map<string, ConfigDefinition>();
  for (const definition of definitions.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    assert(!index.has(definition.name), `the config ${definition.name} is declared twice`);
    index.set(definition.name, definition);
  }
  return index;
}

interface KeyOptions<Default, Valid> {
  readonly doc: string;
  readonly valid?: Valid | undefined;
  /** The update mode of a broker config. Default: `read-only`. */
  readonly dynamic?: DynamicScope;
  readonly internal?: boolean;
  /** False if the broker accepts the config but ignores it. Default: true. */
  readonly supported?: boolean;
  /** Declares the broker configs that a topic or group config falls back to, in order of precedence. */
  readonly synonyms?: readonly RelatedConfig<Default, Valid>[];
  /** Declares the broker config that holds the lower bound of a group config. */
  readonly min?: RelatedConfig<Default, Valid>;
  /** Declares the broker config that holds the upper bound of a group config. */
  readonly max?: RelatedConfig<Default, Valid>;
}

/**
 * A broker config that is declared inside the declaration of a topic or group config, and serves as that
 * config's fallback or bound. Any omitted property is inherited from that topic or group config.
 */
interface RelatedConfig<Default, Valid> extends Partial<
  Omit<KeyOptions<Default, Valid>, 'synonyms' | 'min' | 'max'>
> {
  readonly name: string;
  readonly type?: ConfigType;
  readonly default?: Default | null;
  /** The multiplier that converts the broker config's unit to the topic config's unit. */
  readonly factor?: number;
}

type DefaultValue = boolean | number | string;

function define(
  base: Required<Pick<RelatedConfig<DefaultValue, string>, 'name' | 'type' | 'default'>>,
  { synonyms = [], min, max, ...options }: KeyOptions<DefaultValue, string>,
): ConfigDefinition {
  const derive = (overrides: Partial<RelatedConfig<DefaultValue, string>>): Synonym => {
    const { doc, default: defaultValue, ...rest } = { ...base, ...options, ...overrides };
    const text = defaultValue === null ? null : String(defaultValue);
    return {
      supported: true,
      dynamic: 'read-only',
      internal: false,
      ...rest,
      default: text,
      documentation: doc,
    };
  };
  return {
    ...derive({}),
    synonyms: synonyms.map(derive),
    min: min && derive({ doc: `The minimum value of the group config ${base.name}.`, ...min }),
    max: max && derive({ doc: `The maximum value of the group config ${base.name}.`, ...max }),
  };
}

/** A function that declares a key. If the key has no default, the type of its value includes undefined. */
type DeclareKey<T, Default, Valid = never> = <D extends Default | null>(
  name: string,
  defaultValue: D,
  options: KeyOptions<Default, Valid>,
) => ConfigKey<D extends null ? T | undefined : T>;

const keyOfType =
  (type: ConfigType): DeclareKey<never, DefaultValue, string> =>
  (name, defaultValue, options) =>
    new ConfigKey(define({ name, type, default: defaultValue }, options));

/**
 * A numeric default. Use the string form for a number that JavaScript would round, or would format
 * differently from Java.
 */
type Numeric = number | `${number}`;
type Range = `[${number},...]` | `[${number},...,${number}]` | `[${number},...,${number}] or -1`;

export const MAX_INT = 2_147_483_647;
export const MAX_LONG = '9223372036854775807';

export const boolean: DeclareKey<boolean, boolean> = keyOfType('BOOLEAN');
export const short: DeclareKey<number, Numeric, Range> = keyOfType('SHORT');
export const int: DeclareKey<number, Numeric, Range> = keyOfType('INT');
export const long: DeclareKey<number, Numeric, Range> = keyOfType('LONG');
export const double: DeclareKey<number, Numeric, Range> = keyOfType('DOUBLE');
export const string: DeclareKey<string, string, string> = keyOfType('STRING');
export const password: DeclareKey<string, string> = keyOfType('PASSWORD');
export const className: DeclareKey<string, string> = keyOfType('CLASS');
/** Declares a LIST config. Its default is given as a comma-separated string. */
export const list: DeclareKey<readonly string[], string, string> = keyOfType('LIST');

/** Declares a STRING whose value has the union type of `choices`. */
export function oneOf<const Choice extends string>(
  name: string,
  defaultValue: NoInfer<Choice>,
  { choices, ...options }: KeyOptions<NoInfer<Choice>, never> & { readonly choices: readonly Choice[] },
): ConfigKey<Choice> {
  const valid = `[${choices.join(', ')}]`;
  return new ConfigKey(define({ name, type: 'STRING', default: defaultValue }, { ...options, valid }));
}
