// Structured logging for connectors and the worker. As in the broker, a log call has a stable `event` name, a
// constant message, and its variables in fields. docs/reference/log-events.md lists the built-in events.

import { escapeControlChars } from '@moldau/primitives';

/** The event name and the variables of a log call. */
export interface LogFields {
  /** A stable name of the form `area.what_happened`. */
  readonly event: string;
  /** The cause, such as an error message. */
  readonly reason?: string;
  readonly [name: string]: string | number | undefined;
}

/** A log event from a connector or from the worker. */
export interface ConnectorLogEvent {
  readonly level: 'info' | 'warn' | 'error';
  /** The name of the connector. It is empty for events about the worker itself. */
  readonly connector: string;
  /** A stable name of the form `area.what_happened`. Use it for alerts and filters. */
  readonly event: string;
  /** A constant description of the event. */
  readonly message: string;
  /** The variables. `reason` holds the cause, if there is one. */
  readonly fields: Readonly<Record<string, string | number | undefined>>;
}

/** Example: `logger.warn({ event: 'chat.post_failed', channel, reason }, 'posting failed, will retry')`. */
export type ConnectorLogger = Readonly<
  Record<ConnectorLogEvent['level'], (fields: LogFields, message: string) => void>
>;

/** Creates a logger that passes its events to `log`, or discards them if `log` is undefined. */
export function createConnectorLogger(
  connector: string,
  log?: (event: ConnectorLogEvent) => void,
): ConnectorLogger {
  const atLevel =
    (level: ConnectorLogEvent['level']) =>
    ({ event, ...fields }: LogFields, message: string): void =>
      log?.({ level, connector, event, message, fields });
  return { info: atLevel('info'), warn: atLevel('warn'), error: atLevel('error') };
}

/** Formats an event for a terminal: `connector: message (name=value …): reason`. */
export function formatLogEvent({ connector, message, fields }: ConnectorLogEvent): string {
  const { reason = '', ...others } = fields;
  const pairs = Object.entries(others).map(([name, value]) => `${name}=${value}`);
  const text = pairs.length === 0 ? message : `${message} (${pairs.join(' ')})`;
  // A name or a value from an external system could otherwise control the terminal.
  return [connector, text, reason]
    .filter((part) => part !== '')
    .join(': ')
    .replaceAll(/[^\n\t]+/g, escapeControlChars);
}
