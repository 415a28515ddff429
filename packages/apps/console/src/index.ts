// The web console and its HTTP API, for any Kafka cluster.
export { type ConsoleOptions, createConsole } from './console.ts';
export { detectMechanisms } from './api/session/client-pool.ts';
export type { SessionStore } from './api/session/session-store.ts';
