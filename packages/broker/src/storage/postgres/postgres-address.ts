// Parses a PostgreSQL URL as psql does. Missing parts come from the PG* environment variables and the
// password file.
//
//   postgres://user:password@first:5432,second:5432/database?sslmode=verify-full&sslrootcert=/etc/ca.pem
//
// With several hosts, the first one that is not a standby is used.
//
// Invariants: `name` contains no credentials, and no other part of an address appears in messages or logs.
import type { ClientConfig } from 'pg';
import { DatabaseError } from './database.ts';

export interface PostgresAddress {
  /** `host:port/database` */
  readonly name: string;
  readonly config: ClientConfig;
}

const URL_PATTERN = /^(postgres(?:ql)?:\/\/(?:[^/?]*@)?)([^/?]*)(.*)$/;

/**
 * Returns one address per host in the URL.
 * @throws DatabaseError `NON_RETRIABLE` if the URL is invalid
 */
export async function parsePostgresUrl(url: string): Promise<readonly PostgresAddress[]> {
  const [, before, hosts, after] = URL_PATTERN.exec(url) ?? [];
  if (before === undefined || hosts === undefined || after === undefined) throw invalidUrlError();
  // An unescaped slash in the password would turn the rest of the password into the database name, which is
  // logged.
  if (/^[^?]*@/.test(after)) throw invalidUrlError();
  return Promise.all(hosts.split(',').map((host) => resolveAddress(`${before}${host}${after}`)));
}

async function resolveAddress(url: string): Promise<PostgresAddress> {
  const { Client } = await import('pg');
  const config = await parseClientConfig(url);
  // The client is created only to resolve the environment variables. It never connects.
  const { host, port, database, password } = new Client(config);
  const name = `${host}:${port}/${database ?? ''}`;
  return { name, config: password ? config : { ...config, password: fromPasswordFile } };
}

async function parseClientConfig(url: string): Promise<ClientConfig> {
  const { parseIntoClientConfig } = await import('pg-connection-string');
  // pg treats `prefer`, `require` and `verify-ca` as `verify-full`, and logs a warning because these modes
  // are less strict in psql. Passing `verify-full` explicitly avoids the warning.
  const strict = url.replace(/([?&]sslmode=)(?:prefer|require|verify-ca)(?=&|$)/, '$1verify-full');
  try {
    return parseIntoClientConfig(strict);
  } catch (error) {
    // Do not attach the original error as a cause, because it may contain the URL, including the password.
    const { path } = error as { path?: unknown };
    if (typeof path !== 'string') throw invalidUrlError();
    throw new DatabaseError(
      'NON_RETRIABLE',
      `Cannot read the file ${path}, which the PostgreSQL URL refers to.`,
    );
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

function invalidUrlError(): DatabaseError {
  return new DatabaseError(
    'NON_RETRIABLE',
    'The PostgreSQL URL is invalid. Use the form postgres://user@host:5432/database, and ' +
      'percent-encode special characters in the user and password.',
  );
}
