// Where PostgreSQL is and who we are there, from a URL as psql takes it and, for what that leaves out, from the PG* variables and the password file.
//
//   postgres://user:password@first:5432,second:5432/database?sslmode=verify-full&sslrootcert=/etc/ca.pem
//                            \_________________/ of several servers, the first that is no standby is used
//
// Must stay true: `name` holds no credentials, and nothing else of this goes into messages or logs.
import type { ClientConfig } from 'pg';
import { DatabaseError } from './database.ts';

export interface PostgresAddress {
  /** `host:port/database` */
  readonly name: string;
  readonly config: ClientConfig;
}

const FORM = /^(postgres(?:ql)?:\/\/(?:[^/?]*@)?)([^/?]*)(.*)$/;

/** One for each server that the URL names. @throws DatabaseError `REFUSED` (rejects) when it is no such URL */
export async function postgresAddresses(url: string): Promise<readonly PostgresAddress[]> {
  const [, before, hosts, after] = FORM.exec(url) ?? [];
  if (before === undefined || hosts === undefined || after === undefined) throw notAnAddress();
  // A password with a slash in it: its rest would be taken for the name of the database, and be told.
  if (/^[^?]*@/.test(after)) throw notAnAddress();
  return Promise.all(hosts.split(',').map((host) => addressOf(`${before}${host}${after}`)));
}

async function addressOf(url: string): Promise<PostgresAddress> {
  const { Client } = await import('pg');
  const config = await configOf(url);
  // Not to connect: it has worked the variables in.
  const { host, port, database, password } = new Client(config);
  const name = `${host}:${port}/${database ?? ''}`;
  return { name, config: password ? config : { ...config, password: fromPasswordFile } };
}

async function configOf(url: string): Promise<ClientConfig> {
  const { parseIntoClientConfig } = await import('pg-connection-string');
  // The library means the same by all of these, encryption and a certificate that is checked, but warns of those that psql takes less seriously.
  const strict = url.replace(/([?&]sslmode=)(?:prefer|require|verify-ca)(?=&|$)/, '$1verify-full');
  try {
    return parseIntoClientConfig(strict);
  } catch (error) {
    // It is no cause of what is thrown: it may hold the URL.
    const { path } = error as { path?: unknown };
    if (typeof path !== 'string') throw notAnAddress();
    throw new DatabaseError('REFUSED', `The file ${path}, which PostgreSQL's address names, cannot be read.`);
  }
}

/** As the library would do by itself, which warns of it: that will end with its next version. */
async function fromPasswordFile(connection?: object): Promise<string> {
  const { default: readPasswordFile } = await import('pgpass');
  const password = await new Promise<string | undefined>((resolve) => {
    readPasswordFile(connection ?? {}, resolve);
  });
  if (password !== undefined) return password;
  throw new DatabaseError(
    'REFUSED',
    'PostgreSQL wants a password, and there is none: not in its address, nor in PGPASSWORD or the password file.',
  );
}

function notAnAddress(): DatabaseError {
  return new DatabaseError(
    'REFUSED',
    'The address of PostgreSQL cannot be read. It should be like postgres://user@host:5432/database, with special characters in the user and password percent-encoded.',
  );
}
