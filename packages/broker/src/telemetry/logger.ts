// Structured logging with pino: one JSON object per line on stderr, or human-readable lines on a terminal.
import type { Clock } from '@moldau/runtime';
import { pino, type Logger as PinoLogger, type SerializedError } from 'pino';
import type { LogLevel } from './log-level.ts';
import { createRateLimitHook } from './repeated-lines.ts';
import { formatForTerminal } from './terminal-format.ts';

/**
 * Use a constant message and put variables into fields: `logger.warn({ event: 'area.what_failed', topic, err
 * }, 'what failed')`.
 */
export type Logger = PinoLogger;

/**
 * Creates a logger that writes to stderr, because stdout is reserved for the READY line. Writes are
 * synchronous, so the last lines before an exit are not lost.
 *
 * @param terminal write human-readable lines instead of JSON
 */
export function createLogger(level: LogLevel, terminal: boolean, clock: Pick<Clock, 'monotonic'>): Logger {
  const stderr = pino.destination({ dest: 2, sync: true });
  // A closed pipe or a full disk must not stop the broker.
  stderr.on('error', () => {});
  const destination = terminal
    ? { write: (line: string): boolean => stderr.write(formatForTerminal(line)) }
    : stderr;
  return pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      serializers: { err: serializeError },
      hooks: { logMethod: createRateLimitHook(clock) },
    },
    destination,
  );
}

/** Serializes an error without appending its cause's message if its own message already contains it. */
export function serializeError(error: Error): SerializedError {
  const serialized = pino.stdSerializers.err(error);
  const { cause } = error;
  if (cause instanceof Error && error.message.includes(cause.message)) serialized.message = error.message;
  return serialized;
}

/** A logger that discards everything, for tests. */
export function silentLogger(): Logger {
  return pino({ level: 'silent' });
}
