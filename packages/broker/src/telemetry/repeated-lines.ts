// Rate-limits repeated warnings and errors. Rejected clients retry immediately, often thousands of times a
// minute. Without a limit, their log lines would fill the disk and hide everything else.
//
// Invariants: the first 20 lines with each message are written per minute. The number of suppressed lines is
// logged before the first line of the next minute.
import type { Clock } from '@moldau/runtime';
import type { LoggerOptions } from 'pino';

const PERIOD_MS = 60_000;
const LINES_A_PERIOD = 20;
/**
 * Pino's level numbers. Lower levels are not limited because the operator enabled them, and fatal ends the
 * process.
 */
const WARN = 40;
const ERROR = 50;

type LogMethod = NonNullable<NonNullable<LoggerOptions['hooks']>['logMethod']>;

/** Returns a pino `logMethod` hook that suppresses repeated lines. */
export function withoutRepeats(clock: Pick<Clock, 'monotonic'>): LogMethod {
  const lines = new Map<string, number>();
  let end = clock.monotonic() + PERIOD_MS;
  return function (args, write, level) {
    if (clock.monotonic() >= end) {
      for (const [line, times] of lines) {
        if (times > LINES_A_PERIOD)
          write.apply(this, [
            { event: 'log.suppressed', line, times: times - LINES_A_PERIOD },
            'repeated log lines suppressed',
          ]);
      }
      lines.clear();
      end = clock.monotonic() + PERIOD_MS;
    }
    if (level === WARN || level === ERROR) {
      const [first, second] = args as unknown[];
      const line = String(typeof first === 'string' ? first : second);
      const times = (lines.get(line) ?? 0) + 1;
      lines.set(line, times);
      if (times > LINES_A_PERIOD) return;
    }
    write.apply(this, args);
  };
}
