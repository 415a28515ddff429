// Keeps the log events of connectors, so that a test can inspect them.

import { createLogger, type LogFields, type Logger, type LogLevel } from '@moldau/client/logger';

export interface LoggedEvent {
  readonly level: LogLevel;
  readonly event: string;
  readonly message: string;
  readonly fields: Partial<LogFields>;
}

/** Returns a logger that appends its events to `logged`. */
export function recordInto(logged: LoggedEvent[]): Logger {
  return createLogger((level, { event, ...fields }, message) =>
    logged.push({ level, event, message, fields }),
  );
}
