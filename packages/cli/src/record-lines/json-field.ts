// Parses the JSON in records and input lines, and finds a field by its path, such as `a.b.0.c`.
//
// Invariants: JSON.stringify() of a parsed value has the same digits as the input.

import { checkJsonLimits } from '@moldau/client/serde/json.ts';
import { tryDecodeUtf8 } from './record-bytes.ts';

/** Node 24 has these, but TypeScript's library does not declare them yet. */
const { rawJSON, isRawJSON } = JSON as unknown as {
  rawJSON: (text: string) => object;
  isRawJSON: (value: unknown) => value is { readonly rawJSON: string };
};

/** Matches every number that might not print as it was written. */
const MAYBE_INEXACT = /\d{16}|\d[.eE]|-0/;

/**
 * Like JSON.parse, but a number that would print differently, such as a 19-digit id, stays raw JSON text.
 * @throws SyntaxError, or RangeError if the document has too many values or levels
 */
export function parseExactJson(text: string): unknown {
  checkJsonLimits(text);
  if (!MAYBE_INEXACT.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, context?: { source: string }) =>
    typeof value === 'number' && String(value) !== context!.source ? rawJSON(context!.source) : value,
  );
}

/** Converts a raw number from `parseExactJson` to the nearest double. Returns other values unchanged. */
export function approximate(value: unknown): unknown {
  return isRawJSON(value) ? Number(value.rawJSON) : value;
}

/** Returns undefined if the bytes are not JSON, or exceed the limits. */
export function tryParseJsonValue(value: Uint8Array | null): unknown {
  const text = value === null ? undefined : tryDecodeUtf8(value);
  if (text === undefined) return undefined;
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}

/** Returns undefined if the field does not exist. */
export function fieldAt(json: unknown, path: string): unknown {
  let at = json;
  for (const name of path.split('.')) {
    if (typeof at !== 'object' || at === null || isRawJSON(at) || !Object.hasOwn(at, name)) return undefined;
    at = (at as Record<string, unknown>)[name];
  }
  return at;
}
