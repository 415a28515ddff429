// The logger of the client, and of every service that is built on it.
//
// Invariants:
// - Without a logger from the application, warnings and errors reach stderr.
// - The default logger emits each event at most MAX_WARNINGS_PER_PERIOD times per minute.

import { inspect } from 'node:util';
import { escapeControlChars } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { messageOf } from './status.ts';

/** The variables of a log call. */
export interface LogFields {
  /** A stable name of the form `area.what_happened`. Use it for alerts and filters. */
  readonly event: string;
  /** The cause as text. */
  readonly reason?: string | undefined;
  /** The cause as an error. */
  readonly err?: unknown;
  readonly [name: string]: unknown;
}

/**
 * Receives log events. A pino logger and `console` both fit. The message is constant, and the variables are
 * in the fields. A method must not throw.
 *
 *     logger.warn({ event: 'chat.post_failed', channel, err }, 'posting failed, will retry');
 */
export interface Logger {
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

export type LogLevel = keyof Logger;

const PERIOD_MS = 60_000;
const MAX_WARNINGS_PER_PERIOD = 5;

/** Creates a logger that passes the events of every level to one function. */
export function createLogger(write: (level: LogLevel, fields: LogFields, message: string) => void): Logger {
  return {
    info: (fields, message) => write('info', fields, message),
    warn: (fields, message) => write('warn', fields, message),
    error: (fields, message) => write('error', fields, message),
  };
}

/**
 * Creates the default logger. It emits warnings and errors as process warnings, with the type MoldauWarning
 * and the event as the code.
 */
export function createWarningLogger(clock: Pick<Clock, 'monotonic'>): Logger {
  const periods = new Map<string, { readonly startMs: number; count: number }>();
  return createLogger((level, fields, message) => {
    if (level === 'info') return;
    const nowMs = clock.monotonic();
    let period = periods.get(fields.event);
    if (period === undefined || nowMs - period.startMs >= PERIOD_MS) {
      period = { startMs: nowMs, count: 0 };
      periods.set(fields.event, period);
    }
    period.count += 1;
    if (period.count > MAX_WARNINGS_PER_PERIOD) return;
    const isLast = period.count === MAX_WARNINGS_PER_PERIOD;
    process.emitWarning(formatLogEvent(fields, message), {
      type: 'MoldauWarning',
      code: fields.event,
      ...(isLast && { detail: 'More warnings with this code are suppressed for up to a minute.' }),
    });
  });
}

/** Returns a logger that adds `common` to the fields of each event. */
export function withFields(logger: Logger, common: Readonly<Record<string, unknown>>): Logger {
  return createLogger((level, fields, message) => logger[level]({ ...common, ...fields }, message));
}

/** Formats an event for a terminal: `connector: message (name=value …): reason`. */
export function formatLogEvent(fields: LogFields, message: string): string {
  const {
    event: _,
    connector,
    err,
    reason = err === undefined ? undefined : messageOf(err),
    ...rest
  } = fields;
  const pairs = Object.entries(rest)
    .filter(([, value]) => value !== undefined)
    .map(
      ([name, value]) => `${name}=${typeof value === 'string' ? escapeControlChars(value) : inspect(value)}`,
    );
  const text = pairs.length === 0 ? message : `${message} (${pairs.join(' ')})`;
  // A name or a value from an external system could otherwise control the terminal.
  return [connector, text, reason]
    .filter((part) => typeof part === 'string' && part !== '')
    .join(': ')
    .replaceAll(/[^\n\t]+/g, escapeControlChars);
}
