// Formats numbers, sizes, durations, timestamps and name lists for display.

/**
 * Formats a count as `1,234,567`. Does not use Intl, because the first Intl call takes about 20 ms and would
 * noticeably slow a short command.
 */
export function formatCount(value: number): string {
  return Math.round(value)
    .toString()
    .replaceAll(/\B(?=(?:\d{3})+$)/g, ',');
}

/** Formats a count with a noun: `1 topic`, `2 topics`. */
export function pluralize(value: number, noun: string): string {
  return `${formatCount(value)} ${noun}${value === 1 ? '' : 's'}`;
}

const UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'] as const;

/** Formats a size in decimal units: `0 B`, `1.5 kB`, `230 MB`. */
export function formatByteSize(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1000 && unit < UNITS.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${unit > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${UNITS[unit]}`;
}

/** Formats a duration: `850 ms`, `12 s`, `3 min 20 s`, `2 h 5 min`, `4 d 3 h`. */
export function formatDuration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return formatTwoUnits(minutes, 'min', seconds % 60, 's');
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return formatTwoUnits(hours, 'h', minutes % 60, 'min');
  return formatTwoUnits(Math.floor(hours / 24), 'd', hours % 24, 'h');
}

function formatTwoUnits(large: number, largeUnit: string, small: number, smallUnit: string): string {
  return small === 0 ? `${large} ${largeUnit}` : `${large} ${largeUnit} ${small} ${smallUnit}`;
}

/** Formats a timestamp as ISO 8601 in UTC with milliseconds. Returns `-` for a negative timestamp. */
export function formatTimestamp(timestamp: number): string {
  if (timestamp < 0) return '-';
  const date = new Date(timestamp);
  return Number.isNaN(date.getTime()) ? String(timestamp) : date.toISOString();
}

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
