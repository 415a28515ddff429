// KafkaJS-style logging. The `logCreator` is called once and returns the function that all namespaced loggers
// write to.
//
// Invariants:
// - Entries that are more verbose than the log level are neither formatted nor written.
// - `setLogLevel` affects every logger that has no level of its own.

export const logLevel = {
  NOTHING: 0,
  ERROR: 1,
  WARN: 2,
  INFO: 4,
  DEBUG: 5,
} as const;
export type logLevel = (typeof logLevel)[keyof typeof logLevel];

export interface LoggerEntryContent {
  readonly timestamp: string;
  readonly message: string;
  // oxlint-disable-next-line typescript/no-explicit-any -- kafkajs's own type: applications read their own fields.
  [key: string]: any;
}

export interface LogEntry {
  namespace: string;
  level: logLevel;
  label: string;
  log: LoggerEntryContent;
}

export type logCreator = (logLevel: logLevel) => (entry: LogEntry) => void;

export type Logger = {
  info: (message: string, extra?: object) => void;
  error: (message: string, extra?: object) => void;
  warn: (message: string, extra?: object) => void;
  debug: (message: string, extra?: object) => void;

  namespace: (namespace: string, logLevel?: logLevel) => Logger;
  setLogLevel: (logLevel: logLevel) => void;
};

type Label = 'ERROR' | 'WARN' | 'INFO' | 'DEBUG';

export function createLogger(
  options: { readonly level?: logLevel | undefined; readonly creator?: logCreator | undefined } = {},
): Logger {
  let sharedLevel = levelFromEnvironment(options.level ?? logLevel.INFO);
  const write = (options.creator ?? jsonToConsole)(sharedLevel);
  const createNamespaced = (name?: string, ownLevel?: logLevel): Logger => {
    // The root logger's namespace is undefined, although the KafkaJS types declare it as a string.
    const namespace = name as string;
    const logAt =
      (label: Label) =>
      (message: string, extra: object = {}): void => {
        const level = logLevel[label];
        if (level > (ownLevel ?? sharedLevel)) return;
        const log = { timestamp: new Date().toISOString(), logger: 'kafkajs', message, ...extra };
        write({ namespace, level, label, log });
      };
    return {
      info: logAt('INFO'),
      error: logAt('ERROR'),
      warn: logAt('WARN'),
      debug: logAt('DEBUG'),
      namespace: (inner, level) =>
        createNamespaced(inner, level === undefined ? undefined : levelFromEnvironment(level)),
      setLogLevel: (level) => void (sharedLevel = level),
    };
  };
  return createNamespaced();
}

/** Writes each entry as one JSON line, with the console method for its level. */
function jsonToConsole(): (entry: LogEntry) => void {
  return ({ namespace, level, label, log }) => {
    const message = namespace ? `[${namespace}] ${log.message}` : log.message;
    const line = JSON.stringify({ level: label, ...log, message });
    if (level === logLevel.ERROR) console.error(line);
    else if (level === logLevel.WARN) console.warn(line);
    else if (level === logLevel.INFO) console.info(line);
    else console.log(line);
  };
}

/** Returns the level from the environment (`KAFKAJS_LOG_LEVEL=debug`), or `fallback`. */
function levelFromEnvironment(fallback: logLevel): logLevel {
  const name = (process.env['KAFKAJS_LOG_LEVEL'] ?? '').toUpperCase();
  return Object.hasOwn(logLevel, name) ? logLevel[name as keyof typeof logLevel] : fallback;
}
