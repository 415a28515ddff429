// Parses a PostgreSQL URL, in the form of libpq or of the JDBC driver. docs/reference/postgresql-urls.md
// lists the parameters.
//
//     postgres://app:secret@primary:5432,standby:5432/shop?sslmode=verify-full&sslrootcert=ca.pem
//     jdbc:postgresql://primary:5432/shop?currentSchema=sales&ssl=true
//
// pg-connection-string parses the credentials and each server. It never sees the other parameters, because it
// accepts unknown ones, and reads every file that they name.
//
// Invariants:
// - A parameter is listed in `ignored` only if it affects neither the stored data nor the security of the
//   connection. Every other parameter is applied or rejected.
// - No error contains a part of the URL, except for the name of a parameter or of a JDBC driver.

import { MoldauError } from '@moldau/primitives';
import { parse } from 'pg-connection-string';

export interface PostgresUrl {
  /** The servers, in the order in which they are tried. A host that starts with `/` is a socket directory. */
  readonly servers: readonly { readonly host: string; readonly port: number }[];
  /** If undefined, PostgreSQL selects the database that is named after the user. */
  readonly database: string | undefined;
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** The `search_path`, from `currentSchema` or `schema`. */
  readonly searchPath: string | undefined;
  /** Command-line options for the server process, such as `-c statement_timeout=5s`. */
  readonly options: string | undefined;
  readonly applicationName: string | undefined;
  /** Zero means no limit. */
  readonly connectTimeoutMs: number | undefined;
  /** The time limit of one statement. Zero means no limit. */
  readonly socketTimeoutMs: number | undefined;
  readonly keepAlive: boolean | undefined;
  readonly tls: TlsSettings;
  /** The names of the parameters that only tune another driver. */
  readonly ignored: readonly string[];
}

export interface TlsSettings {
  /**
   * - `off`: no TLS.
   * - `default`: `verified`, except on loopback. There, TLS is optional and the certificate is not checked.
   * - `encrypted`: always TLS. The certificate is checked only against `rootCertFile`, if there is one.
   * - `verified`: always TLS, with a trusted certificate for the server's name.
   */
  readonly level: 'off' | 'default' | 'encrypted' | 'verified';
  /** If undefined, the CAs that Node.js trusts apply. */
  readonly rootCertFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly keyPassword: string | undefined;
  readonly negotiation: 'postgres' | 'direct';
  readonly channelBinding: 'disable' | 'prefer' | 'require';
}

type Environment = Readonly<Record<string, string | undefined>>;

/** As in pg 8, each mode of libpq that asks for TLS verifies the server completely. */
export const SSL_MODES = [
  'disable',
  'no-verify',
  'allow',
  'prefer',
  'require',
  'verify-ca',
  'verify-full',
] as const;

/** The lower-case names of parameters that tune a driver's statement cache, buffers, pool or logging. */
const DRIVER_TUNING = new Set([
  // The JDBC driver.
  'assumeminserverversion',
  'autosave',
  'binarytransfer',
  'defaultrowfetchsize',
  'loggerfile',
  'loggerlevel',
  'loglevel',
  'logservererrordetail',
  'logunclosedconnections',
  'preferquerymode',
  'preparedstatementcachequeries',
  'preparedstatementcachesizemib',
  'preparethreshold',
  'receivebuffersize',
  'rewritebatchedinserts',
  'sendbuffersize',
  'tcpnodelay',
  // The sink always casts strings to the column's type, which is what `stringtype=unspecified` requests.
  'stringtype',
  // libpq.
  'keepalives_count',
  'keepalives_idle',
  'keepalives_interval',
  // Prisma's pool, and the tag of Supabase's integrations.
  'connection_limit',
  'max_connection_lifetime',
  'max_idle_connection_lifetime',
  'pgbouncer',
  'pool',
  'pool_timeout',
  'single_use_connections',
  'statement_cache_size',
  'supa',
  // MySQL's driver. The JDBC driver of PostgreSQL ignores these, so they are often left over in copied URLs.
  'autoreconnect',
  'characterencoding',
  'servertimezone',
  'useunicode',
]);

/** Advice for the parameters of the `pg` library whose removal would change the connection. */
const REPLACEMENTS = new Map([
  ['uselibpqcompat', "Remove it. For libpq's meaning of sslmode=require, use sslmode=no-verify."],
  ['statement_timeout', 'Use options=-c%20statement_timeout=MILLISECONDS.'],
]);

const DEFAULT_PORT = 5432;
const NON_VALIDATING_FACTORY = 'org.postgresql.ssl.NonValidatingFactory';
const DEFAULT_FACTORY = 'org.postgresql.ssl.DefaultJavaSSLFactory';
/** Its groups are the authority, the path after it, a path without an authority, and the query. */
const SYNTAX = /^(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:(?:\/\/([^/?]*)(?:\/([^?]*))?|([^/?][^?]*))(?:\?(.*))?$/;

/**
 * @param environment the PG* variables that complete the URL. Default: none.
 * @throws PostgresUrlError
 */
export function parsePostgresUrl(url: string, environment: Environment = {}): PostgresUrl {
  const [matched, authority = '', path, barePath, query = ''] = SYNTAX.exec(url.trim()) ?? [];
  if (matched === undefined) throw syntaxError(url);
  // Otherwise a part of the password would be taken for the host or the database, which messages quote.
  if ((path ?? barePath)?.includes('@') === true || /^[^=]*@/.test(query)) throw misplacedAtError();
  const parameters = new Parameters(query);
  const { servers, user, password } = parseAuthority(authority, parameters, environment);
  takeRequirements(parameters);
  const parsed = {
    servers,
    database:
      parameters.take('dbname') ||
      decodeDatabase(path ?? barePath ?? '') ||
      environment.PGDATABASE ||
      undefined,
    user: parameters.take('user') || user || environment.PGUSER || undefined,
    password: parameters.take('password') || password || environment.PGPASSWORD || undefined,
    searchPath: parameters.take('currentSchema', 'schema'),
    options: parameters.take('options') ?? environment.PGOPTIONS,
    applicationName: parameters.take('ApplicationName', 'application_name', 'fallback_application_name'),
    connectTimeoutMs: takeConnectTimeoutMs(parameters),
    socketTimeoutMs: parameters.takeSecondsAsMs('socketTimeout', 'socket_timeout'),
    keepAlive: parameters.takeBoolean('tcpKeepAlive', 'keepalives'),
    tls: takeTlsSettings(parameters, url.trim().startsWith('jdbc:'), environment),
  };
  const unknown = parameters.remaining.find((name) => !DRIVER_TUNING.has(name.toLowerCase()));
  if (unknown === undefined) return { ...parsed, ignored: parameters.remaining };
  // The name could be a part of a password that contains "?".
  if (query.includes('@'))
    throw new PostgresUrlError(
      'A parameter is not supported, or the password has a "?" that is not percent-encoded.',
    );
  const names = [...new URLSearchParams(query).keys()];
  if (names[names.indexOf(unknown) - 1]?.endsWith('password') === true)
    throw new PostgresUrlError(
      'The parameter after the password is not supported, or the password has an "&" that is not percent-encoded.',
    );
  const advice = REPLACEMENTS.get(unknown) ?? 'Remove it.';
  throw new PostgresUrlError(`The parameter ${JSON.stringify(unknown)} is not supported. ${advice}`);
}

/** The URL is invalid, or a file that it names cannot be used. The message is for the operator. */
export class PostgresUrlError extends MoldauError {
  override readonly name = 'PostgresUrlError';

  constructor(message: string, options?: ErrorOptions) {
    super('INVALID_ARGUMENT', message, options);
  }
}

function parseAuthority(authority: string, parameters: Parameters, environment: Environment) {
  const hostsAt = authority.lastIndexOf('@') + 1;
  // "#" would end the URL, and a space would make the library encode the other escapes again.
  const credentials = authority.slice(0, hostsAt).replaceAll(/[# ]/g, encodeURIComponent);
  const host = parameters.take('host');
  const port = parameters.take('port');
  const addresses = authority
    .slice(hostsAt)
    .split(',')
    .map((address) => parseAddress(`postgres://${credentials}${address}/`));
  const servers = addresses.map((address) => ({
    host: host || address.host || environment.PGHOST || 'localhost',
    port: Number(port || address.port || environment.PGPORT || DEFAULT_PORT),
  }));
  if (!servers.every(isValidServer) || /[# ]/.test(authority.slice(hostsAt))) throw invalidServerError();
  const { user, password } = addresses[0]!;
  return { servers, user, password };
}

function parseAddress(url: string): ReturnType<typeof parse> {
  try {
    // A URL cannot have a port without a host, as libpq allows.
    return parse(url.replace(/([/@]):(\d+)\/$/, '$1/?port=$2'));
  } catch (error) {
    // The library's error is no cause, because it can contain the password.
    throw error instanceof URIError ? encodingError('user name, password or host') : invalidServerError();
  }
}

function isValidServer({ host, port }: PostgresUrl['servers'][number]): boolean {
  return /^(?:\/.*|[\w.-]+|[\da-f:.]+)$/i.test(host) && Number.isInteger(port) && port >= 1 && port <= 65_535;
}

function decodeDatabase(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    throw encodingError('database name');
  }
}

/** Accepts the parameters that ask for what every connection does anyway. */
function takeRequirements(parameters: Parameters): void {
  // Moldau always selects a server that accepts writes.
  parameters.takeChoice('target_session_attrs', ['any', 'read-write', 'primary']);
  parameters.takeChoice('targetServerType', ['any', 'primary', 'master', 'preferPrimary']);
  parameters.takeChoice('gssencmode', ['disable', 'prefer']);
  parameters.takeChoice('client_encoding', ['UTF8', 'UTF-8']);
}

function takeConnectTimeoutMs(parameters: Parameters): number | undefined {
  const connectMs = parameters.takeSecondsAsMs('connectTimeout', 'connect_timeout');
  const loginMs = parameters.takeSecondsAsMs('loginTimeout');
  // Zero is the default of `loginTimeout`, and leaves the other limit in effect.
  return loginMs === undefined || loginMs === 0 ? connectMs : Math.max(connectMs ?? 0, loginMs);
}

function takeTlsSettings(parameters: Parameters, isJdbc: boolean, environment: Environment): TlsSettings {
  const rootCert = parameters.take('sslrootcert');
  const settings = {
    rootCertFile: rootCert === 'system' ? undefined : rootCert,
    certFile: parameters.take('sslcert'),
    keyFile: parameters.take('sslkey'),
    keyPassword: parameters.take('sslpassword'),
    negotiation: parameters.takeChoice('sslnegotiation', ['postgres', 'direct']) ?? 'postgres',
    channelBinding:
      parameters.takeChoice('channel_binding', ['disable', 'prefer', 'require']) ??
      parameters.takeChoice('channelBinding', ['disable', 'prefer', 'require']) ??
      'disable',
  };
  const ssl = parameters.takeBoolean('ssl');
  const impliesVerification = [
    ssl === true,
    parameters.takeChoice('sslaccept', ['strict']) !== undefined,
    (rootCert ?? settings.certFile ?? settings.keyFile) !== undefined,
    settings.negotiation === 'direct',
  ].includes(true);
  const mode =
    parameters.takeChoice('sslmode', SSL_MODES) ??
    (impliesVerification ? 'verify-full' : undefined) ??
    (ssl === false ? 'disable' : undefined) ??
    toChoice('The variable PGSSLMODE', environment.PGSSLMODE || undefined, SSL_MODES);
  const factory = isJdbc
    ? parameters.takeChoice('sslfactory', [DEFAULT_FACTORY, NON_VALIDATING_FACTORY])
    : undefined;
  const needsTls = settings.channelBinding === 'require' || settings.negotiation === 'direct';
  if (mode === undefined && factory !== NON_VALIDATING_FACTORY) return { ...settings, level: 'default' };
  if (mode === 'disable' && needsTls)
    throw new PostgresUrlError(
      'channel_binding=require and sslnegotiation=direct need TLS. Remove sslmode=disable or ssl=false.',
    );
  if (mode === 'disable') return { ...settings, level: 'off' };
  if (mode !== 'no-verify' && factory !== NON_VALIDATING_FACTORY) return { ...settings, level: 'verified' };
  // Anyone can get a certificate from a public CA, so only the host name makes it meaningful.
  if (rootCert === 'system')
    throw new PostgresUrlError('sslrootcert=system needs a check of the host name. Use sslmode=verify-full.');
  return { ...settings, level: 'encrypted' };
}

/**
 * The query parameters that have not been taken yet. Of several names for a parameter, the first one wins.
 */
class Parameters {
  readonly #values: Map<string, string>;

  constructor(query: string) {
    this.#values = new Map(new URLSearchParams(query));
  }

  get remaining(): readonly string[] {
    return [...this.#values.keys()];
  }

  take(...names: readonly string[]): string | undefined {
    const value = names.map((name) => this.#values.get(name)).find((found) => found !== undefined);
    for (const name of names) this.#values.delete(name);
    return value;
  }

  takeChoice<const Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    return toChoice(`The parameter ${name}`, this.take(name), choices);
  }

  /** A parameter without a value, as in `?ssl`, is true. */
  takeBoolean(...names: readonly string[]): boolean | undefined {
    const value = this.take(...names)?.toLowerCase();
    if (value === undefined) return undefined;
    if (['', 'true', '1'].includes(value)) return true;
    if (['false', '0'].includes(value)) return false;
    throw new PostgresUrlError(`The parameter ${names.join(' or ')} must be true or false.`);
  }

  takeSecondsAsMs(...names: readonly string[]): number | undefined {
    const value = this.take(...names);
    if (value === undefined) return undefined;
    if (/^\d{1,6}$/.test(value)) return Number(value) * 1000;
    throw new PostgresUrlError(`The parameter ${names.join(' or ')} must be a number of seconds.`);
  }
}

function toChoice<Choice extends string>(
  subject: string,
  value: string | undefined,
  choices: readonly Choice[],
): Choice | undefined {
  if (value === undefined) return undefined;
  const choice = choices.find((each) => each.toLowerCase() === value.toLowerCase());
  if (choice !== undefined) return choice;
  throw new PostgresUrlError(`${subject} supports only these values: ${choices.join(', ')}.`);
}

function syntaxError(url: string): PostgresUrlError {
  const driver = /^jdbc:(\w+):/.exec(url)?.[1];
  return new PostgresUrlError(
    driver === undefined || driver === 'postgresql'
      ? 'The URL must have the form postgres://user@host:5432/database or jdbc:postgresql://host:5432/database.'
      : `The URL is for the JDBC driver "${driver}". Only PostgreSQL is supported.`,
  );
}

function misplacedAtError(): PostgresUrlError {
  return new PostgresUrlError('The URL has "@" after the host. Percent-encode "/" and "?" in the password.');
}

function invalidServerError(): PostgresUrlError {
  return new PostgresUrlError('Each server must have the form host or host:port.');
}

function encodingError(part: string): PostgresUrlError {
  return new PostgresUrlError(`The ${part} has invalid percent-encoding.`);
}
