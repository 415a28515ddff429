// The options of `startServer()`, with their defaults and limits. `moldau serve` has a flag for most of them.
//
// Invariant: a message quotes no value, because options contain passwords.
import { LOG_LEVELS, type LogLevel } from '@moldau/broker/log-level';
import { checkOptions, MoldauError } from '@moldau/primitives';
import type { Address } from '@moldau/runtime';
import { isBackupLocation, isBucketUrl, MIN_BACKUP_KEY_LENGTH } from './brokers/backup-location.ts';

export const DEFAULTS = { leaseMs: 6000, backupRetentionMs: 7 * 86_400_000 } as const;

export const LIMITS = {
  maxBrokers: 100,
  maxProcesses: 128,
  minLeaseMs: 1000,
  /** The broker makes a full copy once per retention period, and looks for expired data hourly. */
  minBackupRetentionMs: 3_600_000,
  minConnectMemoryMib: 256,
} as const;

export const CHOICES = {
  durability: ['fsync', 'os'],
  logLevel: LOG_LEVELS,
  httpTls: ['auto', 'off'],
  console: ['on', 'read-only', 'off'],
  consoleAllow: ['anonymous', 'host-acls'],
  connect: ['auto', 'on', 'off'],
} as const;

const MAX_PORT = 65_535;

/**
 * An option has the meaning of the flag of `moldau serve` with the same name: `connectDir` is --connect-dir.
 * Error messages name the flags.
 */
export interface ServerOptions {
  /** The data directory, which is created if it is missing. Default: the config `log.dirs`, or ./data. */
  readonly data?: string | undefined;
  /**
   * The address of the first broker. Other brokers use the next higher ports, and port 0 picks free ports.
   * Default: the config `listeners`, or localhost:9092.
   */
  readonly listen?: Address | undefined;
  /** The address that clients and other brokers connect to, if it differs from `listen`. */
  readonly advertise?: Address | undefined;
  /** The rack or availability zone of this machine. */
  readonly rack?: string | undefined;
  /** The number of brokers in each process. Default: 1. */
  readonly brokers?: number | undefined;
  /** Whether records are acknowledged once they are on disk, or in the page cache. Default: `fsync`. */
  readonly durability?: 'fsync' | 'os' | undefined;
  /** The path of a file in the format of Kafka's server.properties. The flag is --config. */
  readonly configFile?: string | undefined;
  /** Broker configs that override `configFile`, by key or as `key=value` strings. The flag is --set. */
  readonly config?: Readonly<Record<string, string | number | boolean>> | readonly string[] | undefined;

  /** Enables TLS, SASL authentication and ACLs, and creates the user "admin". See `Server.security`. */
  readonly secure?: boolean | undefined;
  /** With `secure`, gives "admin" the password in the security directory, even if the user was removed. */
  readonly resetAdmin?: boolean | undefined;
  /** SCRAM users to create before the server is ready. */
  readonly users?: readonly StartupUser[] | undefined;

  /** The URL of the PostgreSQL database that coordinates a cluster. Default: the local engine. */
  readonly cluster?: string | undefined;
  /** The bucket for a cluster's records: s3://name or s3://name/prefix. Default: they stay in PostgreSQL. */
  readonly bucket?: string | undefined;
  /** The endpoint of an S3-compatible object store, for `bucket` or `backup`. */
  readonly s3Endpoint?: string | undefined;
  /** How long a cluster's broker may be unresponsive before failover, in ms. Default: 6000. */
  readonly lease?: number | undefined;
  /** Serves a restored copy of a cluster's database, without running connectors or modifying the bucket. */
  readonly readOnly?: boolean | undefined;
  /** The number of broker processes of a cluster. With more than one, all are child processes. Default: 1. */
  readonly processes?: number | 'auto' | undefined;

  /** The location of a single node's continuous backup: s3://name/prefix or a directory. */
  readonly backup?: string | undefined;
  /** How far back the backup can be restored, in ms. Default: 7 days. */
  readonly backupRetention?: number | undefined;
  /** The key that encrypts the backup, which otherwise omits all secrets. `secure` requires it. */
  readonly backupKey?: string | undefined;

  /**
   * Makes a new node or cluster the standby of this primary. The startup waits for the primary. A data
   * directory that has joined keeps its role, also after a takeover.
   */
  readonly standbyOf?: Address | undefined;
  /** With `secure`, the path of the output of "moldau standby token". Only a new standby reads it. */
  readonly joinTokenFile?: string | undefined;

  /**
   * The address for the console, the schema registry, connectors, health checks and metrics. Default:
   * localhost:9080, or a free port if that port is in use.
   */
  readonly http?: Address | 'off' | undefined;
  /** The host names that HTTP clients use. */
  readonly httpAllowHost?: readonly string[] | undefined;
  /** With `auto`, the HTTP listener uses TLS if the broker's first listener does. Default: `auto`. */
  readonly httpTls?: 'auto' | 'off' | undefined;
  /** The path of a certificate chain (PEM) for HTTPS. */
  readonly httpTlsCert?: string | undefined;
  /** The path of the private key (PEM) for `httpTlsCert`. */
  readonly httpTlsKey?: string | undefined;
  /** With an address, the schema registry is also served at its root. Default: `on`. */
  readonly schemaRegistry?: Address | 'on' | 'off' | undefined;

  /** The web console and the HTTP API, which run in a child process. Default: `on`. */
  readonly console?: 'on' | 'read-only' | 'off' | undefined;
  /** `anonymous` serves other machines without a login. `host-acls` admits users whose ACLs name a host. */
  readonly consoleAllow?: readonly ('anonymous' | 'host-acls')[] | undefined;
  /** The URL of a Connect worker that the console manages instead of the built-in one. */
  readonly connectUrl?: string | undefined;

  /**
   * Runs connectors in a child process. With `auto`, they do not run if other machines can connect without
   * authentication. Default: `auto`.
   */
  readonly connect?: 'auto' | 'on' | 'off' | undefined;
  /** The only directory that connectors may use. Default: "connect" in `data`, and none in a cluster. */
  readonly connectDir?: string | undefined;
  /** The memory limit of all connectors, in MiB. Default: a fifth of the memory, from 320 to 4096. */
  readonly connectMemory?: number | undefined;
  /**
   * The address that the collectors (`connector.class: http`) share. It is bound only while there is one.
   * Default: port 9070 on the host of `http`.
   */
  readonly collector?: Address | undefined;
  /** The proxies whose X-Forwarded-For the collectors use: addresses, ranges or `private`. Default: none. */
  readonly collectorTrustedProxies?: readonly string[] | undefined;
  /** The paths of further files that `connectDir` must not contain. */
  readonly secretFiles?: readonly string[] | undefined;

  /** The minimum level of the log on stderr. Default: `warn`. */
  readonly logLevel?: LogLevel | undefined;
  /**
   * Tunes V8's garbage collector for a broker. This affects the whole process, and `close()` does not undo
   * it. Default: false.
   */
  readonly tuneGarbageCollector?: boolean | undefined;
  /**
   * Called at once if the brokers cannot go on, for example after a failed fsync. The server then closes, and
   * `stopped` rejects. `moldau serve` exits here.
   */
  readonly onFatal?: ((error: Error) => void) | undefined;
  /** Closes the server when it is aborted. A startup in progress finishes first. */
  readonly signal?: AbortSignal | undefined;
}

/** A SCRAM user. By default, the password is not stored if the user exists or was removed. */
export interface StartupUser {
  readonly name: string;
  readonly password: string;
  /**
   * If true, a user that was removed or has another password gets this password. With `unless-overridden`,
   * that excludes a user whose configured password an operator has overridden.
   */
  readonly replace?: boolean | 'unless-overridden' | undefined;
}

/** What the option `secure` has set up. */
export interface ServerSecurity {
  /** Has ca.pem, admin.password and client configs. Its client.mjs exports options for `connect()`. */
  readonly directory: string;
  /** The address in those client configs, as `host:port`. */
  readonly broker: string;
  /** True if this startup has created the CA. */
  readonly isNewCa: boolean;
}

/** @throws MoldauError INVALID_ARGUMENT if an option is unknown or invalid, or conflicts with another */
export function checkServerOptions(options: ServerOptions): void {
  const address = { host: true, port: true } as const;
  checkOptions('startServer()', options, {
    data: true,
    listen: address,
    advertise: address,
    rack: true,
    brokers: true,
    durability: true,
    configFile: true,
    config: true,
    secure: 'boolean',
    resetAdmin: 'boolean',
    users: { name: true, password: true, replace: true },
    cluster: true,
    bucket: true,
    s3Endpoint: true,
    lease: 'duration',
    readOnly: 'boolean',
    processes: true,
    backup: true,
    backupRetention: 'duration',
    backupKey: true,
    standbyOf: address,
    joinTokenFile: true,
    http: address,
    httpAllowHost: true,
    httpTls: true,
    httpTlsCert: true,
    httpTlsKey: true,
    schemaRegistry: address,
    console: true,
    consoleAllow: true,
    connectUrl: true,
    connect: true,
    connectDir: true,
    connectMemory: true,
    collector: address,
    collectorTrustedProxies: true,
    secretFiles: true,
    logLevel: true,
    tuneGarbageCollector: 'boolean',
    onFatal: true,
    signal: true,
  });
  checkValues(options);
  const conflict = findConflict(options);
  if (conflict !== undefined) throw new MoldauError('INVALID_ARGUMENT', conflict);
}

function checkValues(options: ServerOptions): void {
  const check = <Name extends keyof ServerOptions>(
    name: Name,
    expected: string,
    isValid: (value: NonNullable<ServerOptions[Name]>) => boolean,
  ): void => {
    const value = options[name];
    if (value === undefined || (value !== null && isValid(value))) return;
    throw new MoldauError('INVALID_ARGUMENT', `\`${name}\` of startServer() must be ${expected}.`);
  };
  const { maxBrokers, maxProcesses, minLeaseMs, minBackupRetentionMs, minConnectMemoryMib } = LIMITS;
  for (const name of ['durability', 'logLevel', 'httpTls', 'console', 'connect'] as const)
    check(name, `one of ${CHOICES[name].join(', ')}`, (value) => isOneOf(CHOICES[name], value));
  check('consoleAllow', `an array of ${CHOICES.consoleAllow.join(' or ')}`, (values) =>
    isArrayOf(values, (value) => isOneOf(CHOICES.consoleAllow, value)),
  );
  // An empty `data`, as from an unset variable, would fill the working directory.
  for (const name of ['data', 'configFile', 'joinTokenFile'] as const)
    check(name, 'a path, as a string that is not empty', isText);
  check('onFatal', 'a function', (value) => typeof value === 'function');
  for (const name of ['httpAllowHost', 'secretFiles', 'collectorTrustedProxies'] as const)
    check(name, 'an array of strings', (values) => isArrayOf(values, isText));
  for (const name of ['listen', 'advertise', 'collector', 'standbyOf'] as const)
    check(name, '{ host, port }', isAddress);
  check('http', "{ host, port } or 'off'", (value) => value === 'off' || isAddress(value));
  check(
    'schemaRegistry',
    "{ host, port }, 'on' or 'off'",
    (value) => isOneOf(['on', 'off'], value) || isAddress(value),
  );
  check('config', 'a plain object, or an array of strings', (value) =>
    Array.isArray(value)
      ? value.every((item) => typeof item === 'string')
      : Object.prototype.toString.call(value) === '[object Object]',
  );
  check('users', 'an array of { name, password }, with neither empty', (users) =>
    isArrayOf(users, (user) => isText(user.name) && isText(user.password)),
  );
  check('brokers', `an integer from 1 to ${maxBrokers}`, (count) => isInRange(count, 1, maxBrokers));
  check(
    'processes',
    `'auto' or an integer from 1 to ${maxProcesses}`,
    (count) => count === 'auto' || isInRange(count, 1, maxProcesses),
  );
  check('lease', `at least ${minLeaseMs} ms`, (ms) => ms >= minLeaseMs);
  check('backup', 's3://name/prefix or a directory', isBackupLocation);
  check('backupRetention', `at least ${minBackupRetentionMs} ms`, (ms) => ms >= minBackupRetentionMs);
  check(
    'backupKey',
    `at least ${MIN_BACKUP_KEY_LENGTH} characters long`,
    (key) => key.length >= MIN_BACKUP_KEY_LENGTH,
  );
  check('connectUrl', 'an HTTP or HTTPS URL', (url) => /^https?:$/.test(URL.parse(url)?.protocol ?? ''));
  check('connectMemory', `an integer of at least ${minConnectMemoryMib}`, (mib) =>
    isInRange(mib, minConnectMemoryMib, Infinity),
  );
}

function findConflict(options: ServerOptions): string | undefined {
  const { cluster, bucket, backup, httpTlsCert, processes = 1 } = options;
  if (options.resetAdmin === true && options.secure !== true) return '--reset-admin requires --secure';
  if ((httpTlsCert === undefined) !== (options.httpTlsKey === undefined))
    return '--http-tls-cert and --http-tls-key must be used together.';
  if (httpTlsCert !== undefined && options.httpTls === 'off')
    return '--http-tls-cert cannot be used with --http-tls off.';
  if (options.connect === 'on' && options.http === 'off')
    return '--connect on cannot be used with --http off';
  const hasWorker = options.connect !== 'off' && options.http !== 'off';
  if (!hasWorker && (options.collector ?? options.collectorTrustedProxies) !== undefined)
    return '--collector and --collector-trusted-proxies cannot be used with --connect off or --http off';
  if (backup === undefined && (options.backupRetention ?? options.backupKey) !== undefined)
    return '--backup-retention and --backup-key-file require --backup';
  if (options.joinTokenFile !== undefined && (options.standbyOf === undefined || options.secure !== true))
    return '--join-token-file requires --standby-of and --secure';
  if (cluster !== undefined) {
    if (backup !== undefined)
      return '--backup is for a single node. To back up a cluster, back up its PostgreSQL database';
    return bucket === undefined && options.s3Endpoint !== undefined
      ? '--s3-endpoint requires --bucket'
      : undefined;
  }
  if (options.readOnly === true) return '--read-only requires --cluster';
  if (processes !== 1)
    return '--processes requires --cluster, because only one process can use the local engine';
  if (bucket !== undefined) return '--bucket requires --cluster';
  if (backup !== undefined && options.secure === true && options.backupKey === undefined)
    return (
      '--secure with --backup requires --backup-key-file, because anyone who can write to the store could ' +
      'otherwise forge the backup. Create a key with "openssl rand -hex 32", and keep a copy elsewhere'
    );
  if (options.s3Endpoint !== undefined && !isBucketUrl(backup ?? ''))
    return '--s3-endpoint requires --bucket, or --backup with a bucket';
  return undefined;
}

function isAddress(value: Address | string): boolean {
  return typeof value === 'object' && typeof value.host === 'string' && isInRange(value.port, 0, MAX_PORT);
}

function isArrayOf<Item>(values: readonly Item[], isValid: (item: Item) => boolean): boolean {
  return Array.isArray(values) && values.every(isValid);
}

const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';

const isOneOf = (choices: readonly unknown[], value: unknown): boolean => choices.includes(value);

const isInRange = (value: number, min: number, max: number): boolean =>
  Number.isInteger(value) && value >= min && value <= max;
