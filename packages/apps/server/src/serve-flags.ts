// The flags of `moldau serve`, as one table. A row's key is the option of `startServer()` that the flag sets.
//
//                  ┌─> the CLI: parsing, environment variables and help
//   SERVE_FLAGS ───┼─> check-server-options.ts: validation, for the command and for `startServer()`
//                  └─> docs/reference/configuration.md, through `npm run gen`
//
// To add a flag, add its field to `ServerOptions`. The compiler then requires its row.
import { LOG_LEVELS } from '@moldau/broker/log-level';
import { abbreviateDuration } from '@moldau/primitives/config';
import type { ServerOptions } from './server-options.ts';

const HOUR_MS = 3_600_000;

export interface Flag<Value = unknown> {
  /** The flag as the help shows it, such as `--data <dir>`. */
  readonly usage: string;
  /** Selects the parser and the validation. A `list`, `hostNames` or `assignments` may be repeated. */
  readonly kind:
    | 'switch'
    | 'choice'
    | 'text'
    | 'path'
    | 'address'
    | 'httpUrl'
    | 'integer'
    | 'duration'
    | 'list'
    | 'hostNames'
    | 'assignments'
    | 'backupLocation'
    | 'keyFile'
    | 'passwordFile';
  readonly help: string;
  /** The only values of a `choice` or a `list`. An `address` or an `integer` accepts them in addition. */
  readonly words?: readonly string[];
  readonly min?: number;
  readonly max?: number;
  /** The port of an `address` that has none. Without it, the port is required. */
  readonly defaultPort?: number;
  readonly default?: Value;
  /** Describes a default that depends on the configs or on the machine. */
  readonly defaultText?: string;
  /** The environment variable that applies if the flag is absent. */
  readonly env?: string;
  /** The options that must be set too. */
  readonly requires?: readonly (keyof FlagValues)[];
  /** True if the argument is the path of a secret, which the connectors must not be able to read. */
  readonly isSecretFile?: true;
}

/** The options that only a program can set. */
export type OptionWithoutFlag = 'users' | 'secretFiles' | 'tuneHeap' | 'onFatal' | 'signal';

/** The flags that the command applies by itself. `startServer()` does not have them. */
export const COMMAND_FLAGS = ['adminPassword', 'configFromEnv', 'dryRun'] as const;

/** The parsed flags. A flag that is absent has no value here, even if it has a default. */
export interface FlagValues extends Omit<ServerOptions, OptionWithoutFlag | 'config'> {
  readonly config?: readonly string[] | undefined;
  readonly adminPassword?: string | undefined;
  readonly configFromEnv?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

export const SERVE_FLAGS = {
  listen: {
    usage: '--listen <host:port>',
    kind: 'address',
    help: 'address of the first broker; the others use the next higher ports, and port 0 picks free ports',
    defaultText: 'the listeners config, or localhost:9092',
  },
  advertise: {
    usage: '--advertise <host:port>',
    kind: 'address',
    help: 'the address that clients and other brokers connect to',
    defaultText: 'advertised.listeners, or the address of --listen',
  },
  data: {
    usage: '--data <dir>',
    kind: 'path',
    help: 'data directory, created if missing',
    defaultText: 'log.dirs, or ./data',
  },
  brokers: {
    usage: '--brokers <n>',
    kind: 'integer',
    help: 'number of brokers in each process',
    min: 1,
    max: 100,
    default: 1,
  },
  rack: {
    usage: '--rack <name>',
    kind: 'text',
    help: 'the rack or availability zone of this machine',
    defaultText: 'broker.rack',
  },
  durability: {
    usage: '--durability <mode>',
    kind: 'choice',
    help: 'fsync: acknowledge after data is on disk; os: acknowledge once it is in the page cache, as Kafka does',
    words: ['fsync', 'os'],
    default: 'fsync',
  },
  logLevel: {
    usage: '--log-level <level>',
    kind: 'choice',
    help: 'minimum level of the log on stderr',
    words: LOG_LEVELS,
    default: 'info',
  },

  configFile: {
    usage: '--config <file>',
    kind: 'path',
    help: "a config file in the format of Kafka's server.properties",
  },
  config: {
    usage: '--set <key=value>',
    kind: 'assignments',
    help: 'set one config, overriding the file; may be repeated',
  },
  configFromEnv: {
    usage: '--config-from-env',
    kind: 'switch',
    help: "read configs from KAFKA_* variables, and use the defaults of Kafka's container images",
    env: 'MOLDAU_CONFIG_FROM_ENV',
  },
  dryRun: {
    usage: '--dry-run',
    kind: 'switch',
    help: 'only validate the flags, the configs and the certificates, and exit',
  },

  secure: {
    usage: '--secure',
    kind: 'switch',
    help: 'enable TLS, SASL authentication and ACLs; creates certificates and an admin user, and prints how to connect',
  },
  adminPassword: {
    usage: '--admin-password-file <file>',
    kind: 'passwordFile',
    help: 'create the SCRAM user "admin" with the password in this file, unless it exists or was removed',
    isSecretFile: true,
  },
  resetAdmin: {
    usage: '--reset-admin',
    kind: 'switch',
    help: 'after a lockout: give "admin" the password of --secure or --admin-password-file, even if it was removed',
    requires: ['secure'],
  },
  resetSecurity: {
    usage: '--reset-security',
    kind: 'switch',
    help: 'pass once to give up the TLS, authentication or ACLs that the data has had and this start lacks',
  },

  cluster: {
    usage: '--cluster <url>',
    kind: 'text',
    help: 'run in cluster mode, coordinated through this PostgreSQL database (postgres://user@host/database)',
    env: 'MOLDAU_CLUSTER',
  },
  bucket: {
    usage: '--bucket <url>',
    kind: 'text',
    help: 'cluster mode: store the records in this bucket instead of PostgreSQL, s3://name/prefix (or gs://, az://)',
    env: 'MOLDAU_BUCKET',
    requires: ['cluster'],
  },
  s3Endpoint: {
    usage: '--s3-endpoint <url>',
    kind: 'text',
    help: 'the endpoint of an S3-compatible object store, for --bucket or --backup',
  },
  lease: {
    usage: '--lease <duration>',
    kind: 'duration',
    help:
      'cluster mode: how long a broker may be unresponsive before its partitions fail over; a process that ' +
      'dies fails over sooner',
    min: 1000,
    default: 6000,
    requires: ['cluster'],
  },
  readOnly: {
    usage: '--read-only',
    kind: 'switch',
    help: 'cluster mode: serve a restored copy of the database, without connectors or new records',
    requires: ['cluster'],
  },
  processes: {
    usage: '--processes <n>',
    kind: 'integer',
    help:
      'cluster mode: number of broker processes to run on consecutive ports, or "auto" for one per core, if ' +
      'memory allows',
    words: ['auto'],
    min: 1,
    max: 128,
    default: 1,
    env: 'MOLDAU_PROCESSES',
  },

  backup: {
    usage: '--backup <location>',
    kind: 'backupLocation',
    help: 'single node: back up continuously to s3://name/prefix (or gs://, az://) or a directory, for "moldau restore"',
  },
  backupRetention: {
    usage: '--backup-retention <duration>',
    kind: 'duration',
    help: 'how far back the backup can be restored',
    // The broker makes a full copy once per retention period, and looks for expired data hourly.
    min: HOUR_MS,
    default: 7 * 24 * HOUR_MS,
    requires: ['backup'],
  },
  backupKey: {
    usage: '--backup-key-file <file>',
    kind: 'keyFile',
    help: 'encrypt the backup with this key, and include the secrets (required with --secure)',
    requires: ['backup'],
    isSecretFile: true,
  },

  moveFrom: {
    usage: '--move-from <host[:port]>',
    kind: 'address',
    help: 'if the data directory is new, wait for this node, and copy it for "moldau move switch"',
    defaultPort: 9092,
    env: 'MOLDAU_MOVE_FROM',
  },
  moveTokenFile: {
    usage: '--move-token-file <file>',
    kind: 'path',
    help: 'with --move-from and --secure: the output of "moldau move token"',
    requires: ['moveFrom', 'secure'],
    isSecretFile: true,
  },

  http: {
    usage: '--http <host:port>',
    kind: 'address',
    help: 'address for the console, the schema registry, connectors, health checks and metrics, or "off"',
    words: ['off'],
    defaultText: 'localhost:9080, or a free port if that port is in use',
    env: 'MOLDAU_HTTP',
  },
  httpAllowHost: {
    usage: '--http-allow-host <name>',
    kind: 'hostNames',
    help: 'a host name that HTTP clients use; may be repeated or comma-separated',
    env: 'MOLDAU_HTTP_ALLOW_HOST',
  },
  httpTls: {
    usage: '--http-tls <mode>',
    kind: 'choice',
    help: "auto: serve HTTPS if the broker's first listener uses TLS",
    words: ['auto', 'off'],
    default: 'auto',
    env: 'MOLDAU_HTTP_TLS',
  },
  httpTlsCert: {
    usage: '--http-tls-cert <file>',
    kind: 'text',
    help: 'serve HTTPS with this certificate chain (PEM)',
    env: 'MOLDAU_HTTP_TLS_CERT',
    requires: ['httpTlsKey'],
  },
  httpTlsKey: {
    usage: '--http-tls-key <file>',
    kind: 'text',
    help: 'private key for --http-tls-cert (PEM)',
    env: 'MOLDAU_HTTP_TLS_KEY',
    requires: ['httpTlsCert'],
  },
  schemaRegistry: {
    usage: '--schema-registry <host:port>',
    kind: 'address',
    help:
      'also serve the schema registry at the root of this address; "on" serves it only under ' +
      '/schema-registry on the HTTP listener, and "off" nowhere',
    words: ['on', 'off'],
    default: 'on',
    env: 'MOLDAU_SCHEMA_REGISTRY',
  },

  console: {
    usage: '--console <mode>',
    kind: 'choice',
    help: 'the web console and the HTTP API',
    words: ['on', 'read-only', 'off'],
    default: 'on',
    env: 'MOLDAU_CONSOLE',
  },
  consoleAllow: {
    usage: '--console-allow <access>',
    kind: 'list',
    help:
      'anonymous: serve the console to other machines without a login; host-acls: admit users whose ACLs ' +
      'name a host; may be repeated',
    words: ['anonymous', 'host-acls'],
    env: 'MOLDAU_CONSOLE_ALLOW',
  },
  connectUrl: {
    usage: '--connect-url <url>',
    kind: 'httpUrl',
    help: "manage this Connect worker's connectors in the console: http[s]://[user:password@]host:port",
    env: 'MOLDAU_CONNECT_URL',
  },

  connect: {
    usage: '--connect <mode>',
    kind: 'choice',
    help: 'run connectors in a child process; auto: unless other machines can connect without authentication',
    words: ['auto', 'on', 'off'],
    default: 'auto',
    env: 'MOLDAU_CONNECT',
  },
  connectDir: {
    usage: '--connect-dir <dir>',
    kind: 'text',
    help: 'the only directory that connectors may use, and the base of their relative paths',
    defaultText: '"connect" in the data directory, and none in cluster mode',
    env: 'MOLDAU_CONNECT_DIR',
  },
  connectMemory: {
    usage: '--connect-memory <MiB>',
    kind: 'integer',
    help: 'the memory limit of all connectors together',
    min: 256,
    defaultText: 'a fifth of the memory, from 320 to 4096',
    env: 'MOLDAU_CONNECT_MEMORY',
  },
  allowCredentialsFor: {
    usage: '--allow-credentials-for <url>',
    kind: 'list',
    help: 'the NameNodes at which connectors may log in with the Kerberos keytab in KRB5_CLIENT_KTNAME',
    env: 'MOLDAU_ALLOW_CREDENTIALS_FOR',
  },
  collector: {
    usage: '--collector <host:port>',
    kind: 'address',
    help: 'address at which http sources receive events from anyone',
    defaultText: 'port 9070 on the host of the HTTP listener',
    env: 'MOLDAU_COLLECTOR',
  },
  collectorTrustedProxies: {
    usage: '--collector-trusted-proxies <list>',
    kind: 'list',
    help: 'the proxies whose X-Forwarded-For header names the visitor: addresses, CIDR ranges or "private"',
    env: 'MOLDAU_COLLECTOR_TRUSTED_PROXIES',
  },
} as const satisfies { readonly [Name in keyof FlagValues]-?: Flag<FlagValues[Name]> };

/** Returns the rows, in the order of the help. */
export function listFlags(): [keyof FlagValues, Flag][] {
  return Object.entries(SERVE_FLAGS) as [keyof FlagValues, Flag][];
}

/** Returns the flag without its argument, such as `--data`. */
export function flagName({ usage }: Flag): string {
  return usage.split(' ')[0]!;
}

/** Returns the default as a user would write or read it, or undefined if the flag has none. */
export function describeDefault({ kind, default: value, defaultText }: Flag): string | undefined {
  if (value === undefined) return defaultText;
  return kind === 'duration' ? abbreviateDuration(value as number) : `${value as string | number}`;
}

/** Checks an `integer` or a `duration` against the row's `min` and `max`. */
export function isInRange({ kind, min = 0, max = Infinity }: Flag, value: number): boolean {
  return (kind === 'duration' || Number.isSafeInteger(value)) && value >= min && value <= max;
}

/** Describes the range of an `integer` or a `duration`, such as "an integer from 1 to 100". */
export function describeRange({ kind, min = 0, max }: Flag): string {
  if (kind === 'duration') return `at least ${abbreviateDuration(min)}`;
  return max === undefined ? `an integer of at least ${min}` : `an integer from ${min} to ${max}`;
}
