import { tryParseDuration } from './duration.ts';

/**
 * Parses ISO 8601 (`2026-11-24T10:00`, local time unless it has a zone), a Unix timestamp in ms, `now`, or a
 * relative time (`-2h`, `now-30m`). Returns a Unix timestamp in ms, or undefined if the text is invalid.
 */
export function tryParseTime(text: string, now: number): number | undefined {
  if (text === 'now') return now;
  const ago = /^(?:now)?-(.+)$/.exec(text);
  if (ago !== null) {
    const duration = tryParseDuration(ago[1]!);
    return duration === undefined ? undefined : now - duration;
  }
  if (/^\d{5,}$/.test(text)) return Number(text);
  if (!/^\d{4}-\d{2}(?:-\d{2})?/.test(text)) return undefined;
  // Date.parse() treats a bare date as UTC but a date with a time as local. Treat both as local.
  const timestamp = Date.parse(/^\d{4}-\d{2}-\d{2}$/.test(text) ? `${text}T00:00` : text);
  return Number.isNaN(timestamp) ? undefined : timestamp;
}

/** Lists the accepted time formats, for error messages. */
export const TIME_FORMATS =
  '2026-11-24T10:00, 2026-11-24T10:00Z, -2h (two hours ago) or a Unix timestamp in ms';
