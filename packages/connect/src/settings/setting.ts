// Builders for config definitions, like Kafka's ConfigDef. A definition has a type, a default and a
// description. Values arrive as strings, as in Kafka Connect, and reach the connector parsed and typed:
//
//     const CONFIG_DEF = {
//       'connection.url': list('the addresses of the search engine'),
//       'batch.size': integer('records per request', { default: 2000, min: 1 }),
//     };
//     // { 'connection.url': readonly string[], 'batch.size': number }
//     type Config = ParsedConfig<typeof CONFIG_DEF>;
//
// Invariants: an invalid value is rejected with a description of the valid values. No message contains the
// value of a secret.

/** The type names that Kafka Connect's REST API reports. */
export type SettingType = 'STRING' | 'LIST' | 'LONG' | 'BOOLEAN' | 'PASSWORD';

export interface Setting<T = unknown> {
  readonly type: SettingType;
  /** Describes the valid values. It completes the sentence "It must be ...". */
  readonly kind: string;
  /** The description for users, without a final full stop. */
  readonly doc: string;
  /** If undefined, the config is required unless it is `optional`. */
  readonly default: T | undefined;
  readonly optional: boolean;
  /** True for a password or a key. Its value is masked in the REST API and in messages. */
  readonly secret: boolean;
  /** Present if the value names files on this machine. See `readablePath` and `writablePath`. */
  readonly localPaths?: { readonly writes: boolean; of(value: unknown): readonly string[] };
  /** Parses a value. Returns undefined if it is invalid. */
  readonly parse: (text: string) => T | undefined;
}

/** The definitions of a set of configs, by config name. */
export type Settings = Readonly<Record<string, Setting>>;

/** The parsed, typed values of a ConfigDef, by config name. */
export type SettingsOf<S extends Settings> = {
  readonly [Name in keyof S]: S[Name] extends Setting<infer T> ? T : never;
};

interface Given<T> {
  readonly default?: T;
}

interface Range extends Given<number> {
  readonly min?: number;
  readonly max?: number;
}

function setting<T>(
  type: SettingType,
  kind: string,
  doc: string,
  given: Given<T>,
  parse: (text: string) => T | undefined,
): Setting<T> {
  return { type, kind, doc, default: given.default, optional: false, secret: false, parse };
}

/** Defines a config that is a non-empty string. */
export function text(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a non-empty string', doc, given, (value) =>
    value === '' ? undefined : value,
  );
}

/** Defines a config that accepts any string, including the empty string. */
export function anyText(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a string', doc, given, (value) => value);
}

/** Defines a config that is a comma-separated list of non-empty strings. */
export function list(doc: string, given: Given<readonly string[]> = {}): Setting<readonly string[]> {
  return setting('LIST', 'one or more values, separated by commas', doc, given, (value) => {
    const parts = value.split(',').map((part) => part.trim());
    return parts.includes('') ? undefined : parts;
  });
}

/**
 * Defines a config that is an integer from `min` (default: 0) to `max` (default: Number.MAX_SAFE_INTEGER).
 */
export function whole(doc: string, given: Range = {}): Setting<number> {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = given;
  const range = max === Number.MAX_SAFE_INTEGER ? `of ${min} or more` : `from ${min} to ${max}`;
  return setting('LONG', `an integer ${range}`, doc, given, (value) => {
    const number = /^-?\d+$/.test(value.trim()) ? Number(value) : Number.NaN;
    return number >= min && number <= max ? number : undefined;
  });
}

/** Defines a config that is `true` or `false`, ignoring case. */
export function flag(doc: string, given: Given<boolean> = {}): Setting<boolean> {
  return setting('BOOLEAN', 'true or false', doc, given, (value) => {
    const lower = value.trim().toLowerCase();
    return lower === 'true' ? true : lower === 'false' ? false : undefined;
  });
}

/**
 * Defines a config that is one of `values`, ignoring case. `aliases` maps other spellings, such as Java class
 * names, to those values.
 */
export function choice<const T extends string>(
  doc: string,
  words: readonly T[],
  given: Given<NoInfer<T>> & { readonly others?: Readonly<Record<string, NoInfer<T>>> } = {},
): Setting<T> {
  return setting<T>(
    'STRING',
    `one of ${words.join(', ')}`,
    doc,
    given,
    (value) => words.find((word) => word.toLowerCase() === value.toLowerCase()) ?? given.others?.[value],
  );
}

/**
 * Defines a config that is an `http://` or `https://` URL without credentials. Trailing slashes are removed.
 */
export function url(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a URL such as http://host:port', doc, given, parseUrl);
}

/** Like `url`, for a comma-separated list of URLs. */
export function urls(doc: string, given: Given<readonly string[]> = {}): Setting<readonly string[]> {
  return setting(
    'LIST',
    'one or more URLs such as http://host:port, separated by commas',
    doc,
    given,
    (value) => {
      const parsed = value.split(',').map((part) => parseUrl(part.trim()));
      return parsed.every((each) => each !== undefined) ? parsed : undefined;
    },
  );
}

function parseUrl(value: string): string | undefined {
  const parsed = URL.parse(value);
  const usable =
    parsed !== null && /^https?:$/.test(parsed.protocol) && parsed.username === '' && parsed.password === '';
  return usable ? value.replace(/\/+$/, '') : undefined;
}

/** Makes a config optional. Its value is undefined if it is not set and has no default. */
export function optional<T>(of: Setting<T>): Setting<T | undefined> {
  return { ...of, optional: true };
}

/**
 * Marks a config whose value names local files that the connector reads. A worker checks them against its allowlist.
 * @param paths extracts the paths from the value. Default: the value is a path or a list of paths.
 */
export function readablePath<T>(
  of: Setting<T>,
  paths: (value: T) => readonly string[] = asPaths,
): Setting<T> {
  return { ...of, localPaths: { writes: false, of: paths } };
}

/** Like `readablePath`, for a file or directory that the connector writes. It must not contain a plugin. */
export function writablePath(of: Setting<string>): Setting<string> {
  return { ...of, localPaths: { writes: true, of: asPaths } };
}

const asPaths = (value: unknown): readonly string[] => [value].flat().map(String);

/** Marks a config as a secret, so that its value is masked in the REST API and in messages. */
export function secret<T>(of: Setting<T>): Setting<T> {
  return { ...of, type: 'PASSWORD', secret: true };
}
