// Reads a connector config that a user has pasted into the form. The page uses this module, so it has no
// dependencies.
//
// Invariant: a value is taken exactly as it was written, or the text is rejected.

interface PastedConfig {
  readonly name: string | undefined;
  readonly plugin: string | undefined;
  /** The configs other than `name` and `connector.class`. */
  readonly values: Readonly<Record<string, string>>;
}

const DATABASE_URL = /^(?:(?:export\s+)?\w+\s*=\s*)?(["']?)((?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:\/\/\S+?)\1$/;

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Returns the URL in a text such as `DATABASE_URL="postgres://…"`, or undefined if it is not one. */
export const findDatabaseUrl = (text: string): string | undefined => DATABASE_URL.exec(text.trim())?.[2];

/** Accepts the body of `POST /connectors`, or only its `config`. Returns undefined for any other text. */
export function parsePastedConfig(text: string): PastedConfig | undefined {
  let json: unknown;
  try {
    // A number keeps its digits, because the worker receives every value as a string.
    json = JSON.parse(text, (_, value: unknown, context?: { source: string }) =>
      typeof value === 'number' ? (context?.source ?? String(value)) : value,
    );
  } catch {
    return undefined;
  }
  if (!isObject(json)) return undefined;
  const entries = Object.entries(isObject(json['config']) ? { name: json['name'], ...json['config'] } : json)
    .filter(([, value]) => value !== null && value !== undefined)
    .map(([key, value]) => [key, [value].flat()] as const);
  if (entries.some(([, parts]) => parts.some((part) => typeof part === 'object'))) return undefined;
  const config = Object.fromEntries(entries.map(([key, parts]) => [key, parts.join()]));
  const { name, 'connector.class': plugin, ...values } = config;
  return { name, plugin, values };
}
