// Resolves the cluster's PostgreSQL URL as psql does. Missing parts come from the PG* environment variables
// and the password file.
//
// Invariant: `name` contains no credentials, and no other part of the URL appears in messages or logs.
import { readFile } from 'node:fs/promises';
import { loadServers, parsePostgresUrl, type PostgresServer, PostgresUrlError } from '@moldau/postgres';
import { Client } from 'pg';
import { DatabaseError } from './database.ts';

export interface PostgresAddress {
  /** The first server that is not a standby is used. */
  readonly servers: readonly PostgresServer[];
  /** The URL's limit, or Infinity. */
  readonly connectTimeoutMs: number;
  /** The parameters that have no effect on a broker. */
  readonly ignored: readonly string[];
}

/** @throws DatabaseError `NON_RETRIABLE` if the URL is invalid */
export async function resolveAddress(text: string, environment = process.env): Promise<PostgresAddress> {
  try {
    const url = parsePostgresUrl(text, environment);
    // The client is created only to get the driver's default user. It never connects.
    const user = url.user ?? new Client().user;
    const config = {
      user,
      password: url.password ?? fromPasswordFile,
      options: url.options,
      application_name: url.applicationName ?? 'moldau',
      keepAlive: url.keepAlive ?? true,
    };
    const servers = await loadServers({ ...url, database: url.database ?? user }, config, readFile);
    // The tables are always in the broker's own schema, and each statement has its own time limit.
    const ignored = [
      ...url.ignored,
      ...(url.searchPath === undefined ? [] : ['schema']),
      ...(url.socketTimeoutMs === undefined ? [] : ['socketTimeout']),
    ];
    return { servers, connectTimeoutMs: url.connectTimeoutMs || Infinity, ignored };
  } catch (error) {
    if (!(error instanceof PostgresUrlError)) throw error;
    throw new DatabaseError('NON_RETRIABLE', `The PostgreSQL URL is invalid. ${error.message}`, {
      cause: error,
    });
  }
}

/**
 * Reads the password from the password file. pg can do this itself, but that feature is deprecated and logs a
 * warning.
 */
async function fromPasswordFile(connection?: object): Promise<string> {
  const { default: readPasswordFile } = await import('pgpass');
  const password = await new Promise<string | undefined>((resolve) => {
    readPasswordFile(connection ?? {}, resolve);
  });
  if (password !== undefined) return password;
  throw new DatabaseError(
    'NON_RETRIABLE',
    'PostgreSQL requires a password. Put it in the URL, in PGPASSWORD or in the password file.',
  );
}
