// Parses `connection.url` with the syntax, defaults and parameters of the PostgreSQL JDBC driver (pgjdbc).
// It also accepts libpq's form, which is the usual value of DATABASE_URL.
//
//     jdbc:postgresql://primary:5432,standby:5432/shop?currentSchema=sales&sslmode=verify-full
//     postgres://app:secret@primary:5432/shop?sslmode=require
//
// Invariants:
// - A parameter is ignored only if it affects neither the stored data nor the security of the connection.
//   Every other parameter is applied or rejected.
// - No error message contains a parameter's value, except for parameters with fixed choices.

const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'] as const;

type SslMode = (typeof SSL_MODES)[number];

export interface ConnectionUrl {
  /**
   * The servers, in the order in which they are tried. The sink writes to the first server that accepts
   * writes.
   */
  readonly servers: readonly { readonly host: string; readonly port: number }[];
  /** The database name. If undefined, PostgreSQL selects the database that is named after the user. */
  readonly database: string | undefined;
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** The `search_path`, from `currentSchema`. */
  readonly searchPath: string | undefined;
  /** Command-line options for the server process, such as `-c statement_timeout=5s`. */
  readonly options: string | undefined;
  readonly applicationName: string;
  readonly connectTimeoutMs: number;
  /** The time limit of one statement. Zero means no limit. */
  readonly socketTimeoutMs: number;
  readonly keepAlive: boolean;
  readonly ssl: {
    readonly mode: SslMode;
    readonly rootCertFile: string | undefined;
    readonly certFile: string | undefined;
    readonly keyFile: string | undefined;
    readonly keyPassword: string | undefined;
  };
  /** The names of the parameters that are ignored because they only tune another driver. */
  readonly ignored: readonly string[];
}

/** The lower-case names of parameters that tune the Java driver's statement cache, buffers or logging. */
const DRIVER_TUNING = new Set([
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
  // Prisma's pool.
  'connection_limit',
  'pgbouncer',
  'pool_timeout',
  // The sink always casts strings to the column's type, which is what `stringtype=unspecified` requests.
  'stringtype',
  // The remaining parameters belong to MySQL's driver. pgjdbc ignores them, and they are often left over in
  // copied URLs.
  'autoreconnect',
  'characterencoding',
  'servertimezone',
  'useunicode',
]);

const NON_VALIDATING_FACTORY = 'org.postgresql.ssl.NonValidatingFactory';
const SYNTAX = /^(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:(?:\/\/([^/?]*)(?:\/([^?]*))?|([^/?][^?]*))(?:\?(.*))?$/;

/**
 * Parses a JDBC or libpq URL.
 *
 * @throws RangeError with a message for the operator if the URL is invalid
 */
export function parseConnectionUrl(url: string): ConnectionUrl {
  const [matched, authority = '', path, barePath, query = ''] = SYNTAX.exec(url.trim()) ?? [];
  if (matched === undefined) {
    const driver = /^jdbc:(\w+):/.exec(url)?.[1];
    throw new RangeError(
      driver === undefined || driver === 'postgresql'
        ? 'The URL must have the form postgres://host:5432/database or jdbc:postgresql://host:5432/database.'
        : `The URL is for the JDBC driver "${driver}". This connector supports PostgreSQL only.`,
    );
  }
  // Otherwise a part of the password would be taken for the host or the database, which messages quote.
  if (path?.includes('@') === true || /^[^=]*@/.test(query))
    throw new RangeError('The URL has "@" after the host. Percent-encode "/" and "?" in the password.');
  const hostsAt = authority.lastIndexOf('@') + 1;
  const [, user = '', password = ''] = /^([^:]*):?(.*)@$/s.exec(authority.slice(0, hostsAt)) ?? [];
  const parameters = new Parameters(query);
  const target = parameters.take('targetServerType') ?? 'any';
  if (!['any', 'primary', 'master', 'preferPrimary'].includes(target))
    throw new RangeError(
      'The parameter targetServerType must be primary or any, because the connector cannot use a standby.',
    );
  const parsed = {
    servers: authority.slice(hostsAt).split(',').map(parseServer),
    database: decodePart(path ?? barePath ?? '', 'database name'),
    user: parameters.take('user') ?? decodePart(user, 'user name'),
    password: parameters.take('password') ?? decodePart(password, 'password'),
    searchPath: parameters.take('currentSchema') ?? parameters.take('schema'),
    options: parameters.take('options'),
    applicationName:
      parameters.take('ApplicationName') ?? parameters.take('application_name') ?? 'moldau connect',
    connectTimeoutMs: Math.max(
      parameters.takeSecondsAsMs('connectTimeout') ?? parameters.takeSecondsAsMs('connect_timeout') ?? 10_000,
      parameters.takeSecondsAsMs('loginTimeout') ?? 0,
    ),
    socketTimeoutMs: parameters.takeSecondsAsMs('socketTimeout') ?? 120_000,
    keepAlive: parameters.takeBoolean('tcpKeepAlive') ?? true,
    ssl: parseSsl(parameters),
  };
  const unknown = parameters.remaining.find((name) => !DRIVER_TUNING.has(name.toLowerCase()));
  if (unknown !== undefined)
    throw new RangeError(`The parameter ${JSON.stringify(unknown)} is not supported. Remove it.`);
  return { ...parsed, ignored: parameters.remaining };
}

function parseSsl(parameters: Parameters): ConnectionUrl['ssl'] {
  const enabled = parameters.takeBoolean('ssl') ?? false;
  const requestedMode = parameters.take('sslmode')?.toLowerCase() ?? (enabled ? 'verify-full' : 'prefer');
  const mode = SSL_MODES.find((item) => item === requestedMode);
  if (mode === undefined)
    throw new RangeError(`The parameter sslmode must be one of ${SSL_MODES.join(', ')}.`);
  const factory = parameters.take('sslfactory');
  if (
    factory !== undefined &&
    factory !== NON_VALIDATING_FACTORY &&
    !factory.endsWith('.DefaultJavaSSLFactory')
  )
    throw new RangeError('The parameter sslfactory names a Java class. Use sslmode and sslrootcert instead.');
  return {
    mode: factory === NON_VALIDATING_FACTORY && mode.startsWith('verify') ? 'require' : mode,
    rootCertFile: parameters.take('sslrootcert'),
    certFile: parameters.take('sslcert'),
    keyFile: parameters.take('sslkey'),
    keyPassword: parameters.take('sslpassword'),
  };
}

function parseServer(address: string): ConnectionUrl['servers'][number] {
  const [matched, ipv6, name, port = '5432'] =
    /^(?:\[([\da-f:.]+)\]|([\w.-]*))(?::(\d+))?$/i.exec(address) ?? [];
  if (matched === undefined || Number(port) < 1 || Number(port) > 65_535)
    throw new RangeError('Each server must have the form host or host:port.');
  return { host: ipv6 ?? (name || 'localhost'), port: Number(port) };
}

/** Returns undefined for an empty part. */
function decodePart(text: string, name: string): string | undefined {
  try {
    return decodeURIComponent(text) || undefined;
  } catch {
    throw new RangeError(`The ${name} has invalid percent-encoding.`);
  }
}

/** The query parameters that have not been consumed yet. */
class Parameters {
  readonly #values: Map<string, string>;

  constructor(query: string) {
    this.#values = new Map(new URLSearchParams(query));
  }

  get remaining(): readonly string[] {
    return [...this.#values.keys()];
  }

  take(name: string): string | undefined {
    const value = this.#values.get(name);
    this.#values.delete(name);
    return value;
  }

  /** Consumes a boolean parameter. A parameter without a value, as in `?ssl`, is true. */
  takeBoolean(name: string): boolean | undefined {
    const value = this.take(name)?.toLowerCase();
    if (value === undefined) return undefined;
    if (!['', 'true', 'false'].includes(value))
      throw new RangeError(`The parameter ${name} must be true or false.`);
    return value !== 'false';
  }

  /** Consumes a parameter that is given in seconds, and returns its value in milliseconds. */
  takeSecondsAsMs(name: string): number | undefined {
    const value = this.take(name);
    if (value === undefined) return undefined;
    if (!/^\d{1,6}$/.test(value)) throw new RangeError(`The parameter ${name} must be a number of seconds.`);
    return Number(value) * 1000;
  }
}
