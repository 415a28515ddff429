// Parses and checks the `connection.url` of a connector.

import { errorMessage } from '@moldau/connect/toolkit';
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

export function validateUrl(url: string): readonly string[] {
  try {
    parseConnectionUrl(url);
    return [];
  } catch (error) {
    return [`"connection.url" is invalid. ${errorMessage(error)}`];
  }
}

/** Returns the TLS certificate and key files that the URL names. */
export function tlsFiles(url: string): readonly string[] {
  if (validateUrl(url).length > 0) return [];
  const { rootCertFile, certFile, keyFile } = parseConnectionUrl(url).tls;
  return [rootCertFile, certFile, keyFile].filter((file) => file !== undefined);
}

/** Returns a warning for each ignored parameter of a valid URL. */
export function urlWarnings(url: string): readonly string[] {
  return parseConnectionUrl(url).ignored.map(
    (name) => `The parameter ${name} of "connection.url" has no effect: it only tunes another driver.`,
  );
}
