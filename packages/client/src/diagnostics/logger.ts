// The logger of the client, and of every service that is built on it.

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
