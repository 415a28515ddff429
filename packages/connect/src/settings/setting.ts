// What a connector can be told, as data: each setting with its kind, default and one sentence. Values come as text (from YAML, from JSON), as Kafka Connect's do, and
// reach the connector with their types:
//
//     const SETTINGS = { 'connection.url': list('where the search engine answers'), 'batch.size': whole('records in one request', { default: 2000, min: 1 }) };
//     type Told = SettingsOf<typeof SETTINGS>;     // { 'connection.url': readonly string[], 'batch.size': number }
//
// Must stay true: a value that cannot be used is refused with what would be right; the value of a secret is in no message.

/** Kafka Connect's names of what a value is. */
export type SettingType = 'STRING' | 'LIST' | 'LONG' | 'BOOLEAN' | 'PASSWORD';

export interface Setting<T = unknown> {
  readonly type: SettingType;
  /** What a right value looks like, to go on with "it has to be". */
  readonly kind: string;
  /** What it does: one sentence without its full stop. */
  readonly doc: string;
  /** undefined: it has to be given, unless it is `optional`. */
  readonly default: T | undefined;
  readonly optional: boolean;
  /** A password, a key: shown to nobody. */
  readonly secret: boolean;
  /** Present if the value names files on this machine. See `readablePath` and `writablePath`. */
  readonly localPaths?: { readonly writes: boolean; of(value: unknown): readonly string[] };
  /** undefined: this text is not of that kind. */
  readonly parse: (text: string) => T | undefined;
}

export type Settings = Readonly<Record<string, Setting>>;

/** The values of settings, by their names. */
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

export function text(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a text that is not empty', doc, given, (value) =>
    value === '' ? undefined : value,
  );
}

/** Any text, that of no length too. */
export function anyText(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a text', doc, given, (value) => value);
}

/** Divided by commas. */
export function list(doc: string, given: Given<readonly string[]> = {}): Setting<readonly string[]> {
  return setting('LIST', 'one or more values, divided by commas', doc, given, (value) => {
    const parts = value.split(',').map((part) => part.trim());
    return parts.includes('') ? undefined : parts;
  });
}

export function whole(doc: string, given: Range = {}): Setting<number> {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = given;
  const range = max === Number.MAX_SAFE_INTEGER ? `of ${min} or more` : `from ${min} to ${max}`;
  return setting('LONG', `a whole number ${range}`, doc, given, (value) => {
    const number = /^-?\d+$/.test(value.trim()) ? Number(value) : Number.NaN;
    return number >= min && number <= max ? number : undefined;
  });
}

export function flag(doc: string, given: Given<boolean> = {}): Setting<boolean> {
  return setting('BOOLEAN', 'true or false', doc, given, (value) => {
    const lower = value.trim().toLowerCase();
    return lower === 'true' ? true : lower === 'false' ? false : undefined;
  });
}

/** One of several words; case does not matter. `others`: names that mean the same, such as Java classes of other connectors. */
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

/** `http://` or `https://`; a user and a password have settings of their own. */
export function url(doc: string, given: Given<string> = {}): Setting<string> {
  return setting('STRING', 'a URL such as http://host:port', doc, given, parseUrl);
}

export function urls(doc: string, given: Given<readonly string[]> = {}): Setting<readonly string[]> {
  return setting(
    'LIST',
    'one or more URLs such as http://host:port, divided by commas',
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

/** May be left out. */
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

/** Shown to nobody. */
export function secret<T>(of: Setting<T>): Setting<T> {
  return { ...of, type: 'PASSWORD', secret: true };
}
