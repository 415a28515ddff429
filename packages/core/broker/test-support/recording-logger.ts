// A logger for tests that assert on log lines.
import { pino } from 'pino';
import type { Logger } from '../src/instrumentation/logger.ts';

/** Returns a logger that appends each line at `level` or above to `lines`, as JSON. */
export function recordingLogger(lines: string[], level: 'warn' | 'info' = 'warn'): Logger {
  return pino(
    { level, base: null, timestamp: false, formatters: { level: (label) => ({ level: label }) } },
    { write: (line) => void lines.push(line.trim()) },
  );
}
