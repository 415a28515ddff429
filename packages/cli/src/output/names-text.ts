const MOST_NAMES = 5;

/**
 * Formats names for a one-line prompt: `Topic a`, `3 topics (a, b, c)`, `7 topics (a, b, c, d, e and 2
 * more)`.
 */
export function namesText(what: string, names: readonly string[]): string {
  if (names.length === 1) return `${what[0]!.toUpperCase()}${what.slice(1)} ${names[0]!}`;
  const more = names.length > MOST_NAMES ? ` and ${names.length - MOST_NAMES} more` : '';
  return `${names.length} ${what}s (${names.slice(0, MOST_NAMES).join(', ')}${more})`;
}
