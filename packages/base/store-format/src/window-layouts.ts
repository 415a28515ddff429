// Where time windows start and end: at fixed intervals, or by the calendar of a time zone.
//
// Invariants:
// - No window starts before 0, and every later time is in a window.
// - A window that starts later also ends later.

import { binarySearch, invariant } from '@moldau/primitives';

export type CalendarUnit = 'day' | 'week' | 'month' | 'year';

/** Times are in ms since the Unix epoch. */
export interface WindowLayout {
  /** Identifies the layout in the application's stored description. */
  readonly description: string;
  readonly maxSize: number;
  readonly overlaps: boolean;
  /** Returns the start of the first window that ends after `time`. */
  firstStart(time: number): number;
  nextStart(start: number): number;
  endOf(start: number): number;
}

interface Period {
  readonly start: number;
  readonly end: number;
}

export const DAYS_PER_UNIT: Readonly<Record<CalendarUnit, number>> = {
  day: 1,
  week: 7,
  month: 31,
  year: 366,
};
const DAY_MS = 86_400_000;
/** The largest change of an offset for daylight saving time. */
const MAX_CLOCK_CHANGE_MS = 2 * 3_600_000;
/** After every valid timestamp, and within the range of a Date. */
const END_OF_CALENDAR = 8e15;
const MAX_CACHED_DAYS = 4096;

export function fixedWindows(size: number, advance: number): WindowLayout {
  return {
    description: `${size} ms every ${advance} ms`,
    maxSize: size,
    overlaps: advance < size,
    firstStart: (time) => Math.floor(Math.max(0, time - size + advance) / advance) * advance,
    nextStart: (start) => start + advance,
    endOf: (start) => start + size,
  };
}

/** @throws RangeError if the time zone is unknown */
export function calendarWindows(unit: CalendarUnit, timeZone: string): WindowLayout {
  const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  /** The periods that overlap each UTC day. A call of Intl costs more than the rest of a record. */
  const cache = new Map<number, Period[]>();
  const periodAt = (time: number): Period => {
    const day = Math.floor(time / DAY_MS);
    const known = cache.get(day) ?? [];
    for (const period of known) if (period.start <= time && time < period.end) return period;
    if (cache.size >= MAX_CACHED_DAYS) cache.clear();
    const period = findPeriod(format, unit, time);
    cache.set(day, [...known, period]);
    return period;
  };
  const endOf = (start: number): number => (start >= END_OF_CALENDAR ? Infinity : periodAt(start).end);
  return {
    description: `each ${unit} in ${timeZone}`,
    maxSize: DAYS_PER_UNIT[unit] * DAY_MS + MAX_CLOCK_CHANGE_MS,
    overlaps: false,
    firstStart: (time) => (time >= END_OF_CALENDAR ? time : periodAt(Math.max(0, time)).start),
    nextStart: endOf,
    endOf,
  };
}

function findPeriod(format: Intl.DateTimeFormat, unit: CalendarUnit, time: number): Period {
  const local = new Date(time + offsetAt(format, time));
  const boundary = (units: number): number => firstInstant(format, startOfUnit(local, unit, units));
  // A clock that is set back across midnight shows the previous date again, after its window has ended.
  const skipped = boundary(1) <= time ? 1 : 0;
  const period = { start: Math.max(0, boundary(skipped)), end: boundary(skipped + 1) };
  invariant(period.start <= time && time < period.end, 'window does not contain its time');
  return period;
}

/** Returns the local midnight `units` after the start of the date's unit. Local times are written as UTC. */
function startOfUnit(local: Date, unit: CalendarUnit, units: number): number {
  const year = local.getUTCFullYear();
  const month = local.getUTCMonth();
  if (unit === 'year') return Date.UTC(year + units, 0);
  if (unit === 'month') return Date.UTC(year, month + units);
  if (unit === 'day') return Date.UTC(year, month, local.getUTCDate() + units);
  const daysSinceMonday = (local.getUTCDay() + 6) % 7;
  return Date.UTC(year, month, local.getUTCDate() - daysSinceMonday + 7 * units);
}

/** Returns when the local clock first reaches `midnight`, which a change of the offset can skip or repeat. */
function firstInstant(format: Intl.DateTimeFormat, midnight: number): number {
  const candidates = [-DAY_MS, DAY_MS].map((distance) => midnight - offsetAt(format, midnight + distance));
  const isBeforeMidnight = (time: number): boolean => time + offsetAt(format, time) < midnight;
  const earliest = Math.min(...candidates);
  // If midnight is repeated, the clock goes back after the first one, and a search could find the second.
  if (!isBeforeMidnight(earliest)) return earliest;
  return binarySearch(earliest, Math.max(...candidates), isBeforeMidnight);
}

/** Returns the zone's offset from UTC, in ms. */
function offsetAt(format: Intl.DateTimeFormat, time: number): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /GMT(?:([+-])(\d+):(\d+)(?::(\d+))?)?$/.exec(
    format.format(time),
  )!;
  return (sign === '-' ? -1000 : 1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}
