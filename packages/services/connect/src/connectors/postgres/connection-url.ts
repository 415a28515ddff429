// Parses the `connection.url` of a connector.

import { parsePostgresUrl, type PostgresUrl, PostgresUrlError } from '@moldau/postgres';

/**
 * The worker's environment never completes the URL, because a connector can name any server.
 *
 * @throws PostgresUrlError
 */
export function parseConnectionUrl(text: string): PostgresUrl {
  const url = parsePostgresUrl(text);
  // With peer authentication, a socket would give the connector the identity of the worker.
  if (url.servers.some(({ host }) => host.startsWith('/')))
    throw new PostgresUrlError('A connector cannot use a Unix socket. Name a host, such as localhost.');
  return url;
}
