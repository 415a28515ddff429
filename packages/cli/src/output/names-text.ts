const MAX_NAMES = 5;

/**
 * Formats names for a one-line prompt: `Topic a`, `3 topics (a, b, c)`, `7 topics (a, b, c, d, e and 2
 * more)`.
 */
export function formatNames(noun: string, names: readonly string[]): string {
  if (names.length === 1) return `${noun[0]!.toUpperCase()}${noun.slice(1)} ${names[0]!}`;
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return `${names.length} ${noun}s (${names.slice(0, MAX_NAMES).join(', ')}${more})`;
}
