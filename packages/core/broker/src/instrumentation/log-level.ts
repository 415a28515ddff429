// The log levels, from most to least verbose. This file has no imports, so the CLI can use it without loading
// pino.

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
