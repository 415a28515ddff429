// What a PostgreSQL URL means, for the cluster engine, the connectors and the CLI. This package does not load
// the driver, so a config can be validated without it.

export { enforceChannelBinding } from './channel-binding.ts';
export {
  cancelKeyPid,
  type CheckedConnection,
  hasOwnSession,
  SHARED_SESSION_ADVICE,
  withholdApplicationName,
} from './has-own-session.ts';
export { parsePostgresUrl, type PostgresUrl, PostgresUrlError, SSL_MODES } from './postgres-url.ts';
export { connectToServer, findTlsAdvice, loadServers, type PostgresServer, sqlState } from './servers.ts';
