// Rate-limits repeated warnings and errors. Rejected clients retry immediately, often thousands of times a
// minute. Without a limit, their log lines would fill the disk and hide everything else.
//
// Invariants: the first 20 lines with each message are written per minute. The number of suppressed lines is
// logged before the first line of the next minute.
import type { Clock } from '@moldau/runtime';
import type { LoggerOptions } from 'pino';

const PERIOD_MS = 60_000;
const MAX_LINES_PER_PERIOD = 20;
/**
 * Pino's level numbers. Lower levels are not limited because the operator enabled them, and fatal ends the
 * process.
 */
const WARN = 40;
const ERROR = 50;

type LogMethod = NonNullable<NonNullable<LoggerOptions['hooks']>['logMethod']>;

/** Returns a pino `logMethod` hook that suppresses repeated lines. */
export function createRateLimitHook(clock: Pick<Clock, 'monotonic'>): LogMethod {
  const counts = new Map<string, number>();
  let periodEndMs = clock.monotonic() + PERIOD_MS;
  return function (args, write, level) {
    if (clock.monotonic() >= periodEndMs) {
      for (const [line, times] of counts) {
        if (times > MAX_LINES_PER_PERIOD)
          write.apply(this, [
            { event: 'log.suppressed', line, times: times - MAX_LINES_PER_PERIOD },
            'repeated log lines suppressed',
          ]);
      }
      counts.clear();
      periodEndMs = clock.monotonic() + PERIOD_MS;
    }
    if (level === WARN || level === ERROR) {
      const [first, second] = args as unknown[];
      const line = String(typeof first === 'string' ? first : second);
      const times = (counts.get(line) ?? 0) + 1;
      counts.set(line, times);
      if (times > MAX_LINES_PER_PERIOD) return;
    }
    write.apply(this, args);
  };
}
