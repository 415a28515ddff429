// Computes when a repeating schedule is due next. The scheduler does that for expressions from any producer,
// on the broker's event loop.
//
// Invariants:
// - The result depends only on the arguments and the time zone database, and is after `afterMs`.
// - The search covers at most SEARCHED_YEARS, so an expression that never matches takes milliseconds.
// - The cron library is loaded by the first cron expression.

import { invariant } from '@moldau/primitives';
import type { RepeatRule } from '@moldau/protocol/records/schedule';
import type * as Croner from 'croner';

/** The longest time between two leap days. */
const SEARCHED_YEARS = 8;
const MINUTE_MS = 60_000;

type Occurrence =
  | { readonly ok: true; readonly atMs: number }
  | { readonly ok: false; readonly code: 'INVALID_REPEAT'; readonly message: string };

let library: Promise<typeof Croner> | undefined;

/** Returns the first occurrence after `afterMs`. Requires a rule that `findRepeatError` accepts. */
export async function nextOccurrence(rule: RepeatRule, afterMs: number): Promise<Occurrence> {
  if (rule.every !== undefined)
    return { ok: true, atMs: (Math.floor(afterMs / rule.every) + 1) * rule.every };
  const { Cron } = await (library ??= import('croner'));
  const invalid = (reason: string): Occurrence => ({
    ok: false,
    code: 'INVALID_REPEAT',
    message: `The cron expression "${rule.cron}" cannot be used: ${reason}`,
  });
  let atMs: number | undefined;
  try {
    atMs = searchCron(Cron, rule.cron, rule.timeZone ?? 'UTC', afterMs);
  } catch (error) {
    return invalid((error as Error).message);
  }
  if (atMs === undefined) return invalid(`it matches no time in the next ${SEARCHED_YEARS} years.`);
  invariant(atMs > afterMs, 'an occurrence would be delivered twice');
  return { ok: true, atMs };
}

/**
 * Searches the minute and the second separately. The library tries every match within an hour that the clocks
 * skip or repeat, so `* * 2 * 3 SUN#2` in New York would take seconds.
 */
function searchCron(
  Cron: typeof Croner.Cron,
  cron: string,
  zone: string,
  afterMs: number,
): number | undefined {
  // This validates the name. It also limits the spellings that the library can cache.
  const { timeZone } = new Intl.DateTimeFormat('en', { timeZone: zone }).resolvedOptions();
  const search = (pattern: string, timezone: string, ms: number): number | undefined =>
    new Cron(pattern, { timezone, fixedTimeRule: 'no-wildcard', sloppyRanges: true })
      .nextRun(new Date(ms))
      ?.getTime();
  const fields = cron.trim().split(/ +/);
  if (fields.length === 1) return search(fields[0]!, timeZone, afterMs);
  const year = new Date(afterMs).getUTCFullYear();
  // The local year can be the one before that of UTC.
  const minutes = `0 ${fields.slice(-5).join(' ')} ${year - 1}-${year + SEARCHED_YEARS}`;
  if (fields.length === 5) return search(minutes, timeZone, afterMs);
  const seconds = `${fields[0]} * * * * * ${year}-${year + SEARCHED_YEARS + 1}`;
  const secondMs = search(seconds, 'UTC', afterMs);
  if (secondMs === undefined) return undefined;
  const minuteMs = search(minutes, timeZone, secondMs - (secondMs % MINUTE_MS) - 1);
  if (minuteMs === undefined) return undefined;
  return minuteMs <= secondMs ? secondMs : search(seconds, 'UTC', minuteMs - 1);
}
