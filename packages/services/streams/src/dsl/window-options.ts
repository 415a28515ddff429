// Validates the options of windows and windowed joins, and applies their defaults.

import { type AnyTopic, days } from '@moldau/client';
import {
  calendarWindows,
  DAYS_PER_UNIT,
  fixedWindows,
  type WindowLayout,
} from '@moldau/store-format/window-layouts';
import type {
  CalendarUnit,
  LatenessOptions,
  SessionOptions,
  StreamJoinOptions,
  TimeWindowOptions,
  WindowOptions,
} from '../api/options.ts';
import { checkInteger, checkOptions, checkTopic, invalidArgument } from '../arguments.ts';
import type { SessionConfig } from '../operators/session-windows.ts';
import type { StreamJoinConfig } from '../operators/stream-join.ts';
import type { TimeWindowConfig, WindowConfig } from '../operators/time-windows.ts';

/** Each record updates this many windows at most. */
const MAX_OVERLAPPING_WINDOWS = 10_000;
const LATENESS = { grace: 'duration', idleTimeout: 'duration', late: 'opaque' } as const;
const WINDOW = { ...LATENESS, emit: true, retention: 'duration' } as const;

export function resolveTimeWindows(options: TimeWindowOptions<unknown, unknown>): TimeWindowConfig {
  const isCalendar = typeof options?.size === 'string' && Object.hasOwn(DAYS_PER_UNIT, options.size);
  checkOptions('window()', options, { size: true, timeZone: true, advance: 'duration', ...WINDOW });
  if (isCalendar) return resolveCalendar(options, options.size);
  if (typeof options.size !== 'number' || options.timeZone !== undefined)
    throw invalidArgument(
      "`size` must be a duration in ms, such as minutes(5), or else 'day', 'week', 'month' or 'year' with a " +
        `\`timeZone\`, got ${String(options.size)}.`,
    );
  const size = checkInteger('size', options.size, 1);
  const advance = checkInteger('advance', options.advance ?? size, Math.ceil(size / MAX_OVERLAPPING_WINDOWS));
  if (advance > size) throw invalidArgument(`\`advance\` (${advance}) must not exceed \`size\` (${size}).`);
  return { layout: fixedWindows(size, advance), ...resolveWindow(options, size) };
}

export function resolveSessions(options: SessionOptions<unknown, unknown>): SessionConfig {
  checkOptions('session()', options, { gap: 'duration', ...WINDOW });
  const gap = checkInteger('gap', options.gap, 1);
  return { gap, ...resolveWindow(options, gap) };
}

export function resolveStreamJoin(
  options: StreamJoinOptions<unknown, unknown>,
): Omit<StreamJoinConfig, 'kind'> {
  checkOptions('a join of streams', options, {
    name: true,
    within: { before: 'duration', after: 'duration' },
    ...LATENESS,
  });
  const { within } = options;
  const isPair = typeof within === 'object' && within !== null;
  return {
    before: isPair ? checkInteger('within.before', within.before, 0) : checkInteger('within', within, 0),
    after: isPair ? checkInteger('within.after', within.after, 0) : within,
    ...resolveLateness(options),
  };
}

function resolveCalendar(options: TimeWindowOptions<unknown, unknown>, unit: CalendarUnit): TimeWindowConfig {
  const { timeZone = '', advance, grace } = options;
  if (advance !== undefined) throw invalidArgument('calendar windows cannot overlap. Remove `advance`.');
  let layout: WindowLayout;
  try {
    layout = calendarWindows(unit, timeZone);
  } catch {
    throw invalidArgument(
      `\`timeZone\` must be an IANA name, such as 'Asia/Seoul' or 'UTC', got ${JSON.stringify(options.timeZone)}.`,
    );
  }
  // By default, a query still finds yesterday's window.
  const { retention = 2 * layout.maxSize + grace } = options;
  return { layout, ...resolveWindow({ ...options, retention }, days(DAYS_PER_UNIT[unit])) };
}

/** @param length the size of a window, or the gap of a session */
function resolveWindow(options: WindowOptions<unknown, unknown>, length: number): WindowConfig {
  const lateness = resolveLateness(options);
  const { emit = 'updates', retention = Math.max(days(1), length + lateness.grace) } = options;
  if (emit !== 'updates' && emit !== 'final')
    throw invalidArgument(`\`emit\` must be 'updates' or 'final', got ${JSON.stringify(emit)}.`);
  checkInteger('retention', retention, length + lateness.grace);
  return { ...lateness, isFinal: emit === 'final', retention };
}

function resolveLateness({ grace, idleTimeout, late }: LatenessOptions<unknown, unknown>) {
  if (late !== undefined) checkTopic('`late`', late);
  if (idleTimeout !== undefined) checkInteger('idleTimeout', idleTimeout, 1);
  return { grace: checkInteger('grace', grace, 0), idleTimeout, late: late as AnyTopic | undefined };
}
