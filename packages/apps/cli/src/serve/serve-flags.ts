// The flags of `moldau serve`, and their translation to the options of @moldau/server.
import type { Address } from '@moldau/runtime';
import type { ServerOptions } from '@moldau/server';
import { CHOICES, DEFAULTS, LIMITS } from '@moldau/server/options';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseBackupLocation, readKeyFile } from '../command/backup-options.ts';
import {
  collectAssignments,
  collectHostNames,
  collectList,
  parseAddress,
  parseDuration,
  readPasswordFile,
  tryParseAddress,
} from '../command/option-values.ts';
import { addCollectorOptions } from '../connect/collector-options.ts';
import { connectUrlOption } from '../console/connect-url-option.ts';

const DAY_MS = 86_400_000;

/** The parsed flags. Those that are not listed here have the name and the value of a server option. */
export interface ServeFlags extends Omit<ServerOptions, 'config' | 'configFile' | 'backupKey' | 'users'> {
  readonly brokers: number;
  readonly logLevel: NonNullable<ServerOptions['logLevel']>;
  /** The path of the config file. */
  readonly config?: string;
  readonly set?: readonly string[];
  readonly configFromEnv?: boolean;
  readonly dryRun?: boolean;
  /** The password that was read from --admin-password-file. */
  readonly adminPasswordFile?: string;
  /** The secret that was read from --backup-key-file. */
  readonly backupKeyFile?: string;
}

export function addServeFlags(command: Command): void {
  command
    .option(
      '--listen <host:port>',
      'listen address; with --brokers or --processes, the other brokers use the next higher ports; port 0 ' +
        'picks free ports (default: the listeners config, or localhost:9092)',
      parseAddress,
    )
    .option('--data <dir>', 'data directory, created if missing (default: log.dirs, or ./data)')
    .option('--brokers <n>', 'number of brokers to run in this process', parseBrokers, 1)
    .option(
      '--secure',
      'enable TLS, SASL authentication and ACLs; creates certificates and an admin user, and prints ' +
        'how to connect',
    )
    .addOption(
      new Option(
        '--admin-password-file <file>',
        'create the SCRAM user "admin" with the password in this file, unless it exists or was removed',
      )
        .argParser(readPasswordFile)
        .conflicts('secure'),
    )
    .option(
      '--reset-admin',
      'after a lockout: give "admin" the password of --secure or --admin-password-file, even if it was removed',
    )
    .option('--config <file>', "a config file in the format of Kafka's server.properties")
    .option('--set <key=value>', 'set one config, overriding the file; may be repeated', collectAssignments)
    .option('--dry-run', 'only validate the flags, the configs and the certificates, and exit')
    .option(
      '--config-from-env',
      "read configs from KAFKA_* variables, and use the defaults of Kafka's container images (env: " +
        'MOLDAU_CONFIG_FROM_ENV=true)',
    )
    .addOption(
      new Option(
        '--durability <mode>',
        'fsync: acknowledge after data is on disk; os: acknowledge once it is in the page cache, as Kafka does',
      )
        .choices(CHOICES.durability)
        .default('fsync'),
    )
    .addOption(
      new Option('--log-level <level>', 'minimum level of the log on stderr')
        .choices(CHOICES.logLevel)
        .default('info'),
    );
  addDeploymentOptions(command);
  addBackupOptions(command);
  addStandbyOptions(command);
  addHttpOptions(command);
  addHttpTlsOptions(command);
  addConsoleOptions(command);
  addRegistryOptions(command);
  addConnectOptions(command);
  addCollectorOptions(command, '--http');
}

function parseBrokers(text: string): number {
  const count = Number(text);
  if (!Number.isInteger(count) || count < 1 || count > LIMITS.maxBrokers)
    throw new InvalidArgumentError(`It must be an integer from 1 to ${LIMITS.maxBrokers}.`);
  return count;
}

function addDeploymentOptions(command: Command): void {
  command
    .option(
      '--advertise <host:port>',
      'the address that clients and other brokers connect to, if it differs from --listen',
      parseAddress,
    )
    .option('--rack <name>', 'the rack or availability zone of this machine')
    .addOption(
      new Option(
        '--cluster <url>',
        'run in cluster mode, coordinated through this PostgreSQL database (postgres://user@host/database)',
      ).env('MOLDAU_CLUSTER'),
    )
    .addOption(
      new Option(
        '--bucket <url>',
        'cluster mode: store the records in this bucket instead of PostgreSQL, s3://name or s3://name/prefix',
      ).env('MOLDAU_BUCKET'),
    )
    .option('--s3-endpoint <url>', 'the endpoint of an S3-compatible object store, for --bucket or --backup')
    .addOption(
      new Option(
        '--lease <duration>',
        'cluster mode: how long a broker may be unresponsive before its partitions fail over; a process ' +
          'that dies fails over sooner',
      )
        .argParser(parseLease)
        .default(DEFAULTS.leaseMs, `${DEFAULTS.leaseMs / 1000}s`),
    )
    .option(
      '--read-only',
      'cluster mode: serve a restored copy of the database, without connectors or new records',
    )
    .addOption(
      new Option(
        '--processes <n>',
        'cluster mode: number of broker processes to run on consecutive ports, or "auto" for one per core, ' +
          'if memory allows',
      )
        .env('MOLDAU_PROCESSES')
        .argParser(parseProcesses)
        .default(1),
    );
}

function parseProcesses(text: string): number | 'auto' {
  if (text === 'auto') return text;
  // Compose passes an undefined ${VARIABLE} as an empty value.
  const count = text === '' ? 1 : Number(text);
  if (!Number.isInteger(count) || count < 1 || count > LIMITS.maxProcesses)
    throw new InvalidArgumentError(`It must be "auto" or an integer from 1 to ${LIMITS.maxProcesses}.`);
  return count;
}

function parseLease(text: string): number {
  const lease = parseDuration(text);
  if (lease < LIMITS.minLeaseMs) throw new InvalidArgumentError('The lease must be at least 1 second.');
  return lease;
}

function addBackupOptions(command: Command): void {
  command
    .option(
      '--backup <location>',
      'single node: back up continuously to s3://name/prefix or a directory, for "moldau restore"',
      parseBackupLocation,
    )
    .option(
      '--backup-retention <duration>',
      `how far back the backup can be restored (default: ${DEFAULTS.backupRetentionMs / DAY_MS}d)`,
      parseBackupRetention,
    )
    .option(
      '--backup-key-file <file>',
      'encrypt the backup with this key, and include the secrets (required with --secure)',
      readKeyFile,
    );
}

function parseBackupRetention(text: string): number {
  const retentionMs = parseDuration(text);
  if (retentionMs < LIMITS.minBackupRetentionMs)
    throw new InvalidArgumentError('It must be at least 1 hour.');
  return retentionMs;
}

function addStandbyOptions(command: Command): void {
  command
    .addOption(
      new Option(
        '--standby-of <host[:port]>',
        'if the data directory is new, wait for this primary and become its standby',
      )
        .env('MOLDAU_STANDBY_OF')
        .argParser((text) => tryParseAddress(`${text}:9092`) ?? parseAddress(text)),
    )
    .option(
      '--join-token-file <file>',
      'with --standby-of and --secure: the output of "moldau standby token"',
    );
}

function addHttpOptions(command: Command): void {
  command
    .addOption(
      new Option(
        '--http <host:port>',
        'address for the console, the schema registry, connectors, health checks and metrics, or "off" ' +
          '(default: localhost:9080, or a free port if that port is in use)',
      )
        .env('MOLDAU_HTTP')
        .argParser(parseHttpAddress),
    )
    .addOption(
      new Option('--http-allow-host <name>', 'a host name that HTTP clients use; may be repeated')
        .env('MOLDAU_HTTP_ALLOW_HOST')
        .argParser(collectHostNames),
    );
}

function parseHttpAddress(text: string): Address | 'off' {
  const address = text === 'off' ? text : tryParseAddress(text);
  if (address === undefined)
    throw new InvalidArgumentError('Expected host:port, such as 127.0.0.1:9080 or 0.0.0.0:9080, or "off".');
  return address;
}

function addHttpTlsOptions(command: Command): void {
  command
    .addOption(
      new Option('--http-tls <mode>', "auto: serve HTTPS if the broker's first listener uses TLS")
        .choices(CHOICES.httpTls)
        .default('auto')
        .env('MOLDAU_HTTP_TLS'),
    )
    .addOption(
      new Option('--http-tls-cert <file>', 'serve HTTPS with this certificate chain (PEM)').env(
        'MOLDAU_HTTP_TLS_CERT',
      ),
    )
    .addOption(
      new Option('--http-tls-key <file>', 'private key for --http-tls-cert (PEM)').env('MOLDAU_HTTP_TLS_KEY'),
    );
}

function addConsoleOptions(command: Command): void {
  command
    .addOption(
      new Option('--console <mode>', 'the web console and the HTTP API')
        .choices(CHOICES.console)
        .default('on')
        .env('MOLDAU_CONSOLE'),
    )
    .addOption(
      new Option(
        '--console-allow <access>',
        'anonymous: serve the console to other machines without a login; host-acls: admit users whose ACLs ' +
          'name a host; may be repeated',
      )
        .env('MOLDAU_CONSOLE_ALLOW')
        .argParser((text, previous?: readonly string[]) => {
          const values = collectList(text, previous);
          if (values.every((value) => CHOICES.consoleAllow.some((choice) => choice === value))) return values;
          throw new InvalidArgumentError(`Allowed choices are ${CHOICES.consoleAllow.join(', ')}.`);
        }),
    )
    .addOption(connectUrlOption());
}

function addRegistryOptions(command: Command): void {
  command.addOption(
    new Option(
      '--schema-registry <host:port>',
      'also serve the schema registry at the root of this address, or "off" (default: only under /schema-registry ' +
        'on the HTTP listener)',
    )
      .env('MOLDAU_SCHEMA_REGISTRY')
      .argParser((text): ServeFlags['schemaRegistry'] => {
        // Compose passes an undefined ${VARIABLE} as an empty value.
        const value = text === 'off' ? text : text === '' || text === 'on' ? 'on' : tryParseAddress(text);
        if (value !== undefined) return value;
        throw new InvalidArgumentError(
          'Expected host:port, such as 127.0.0.1:8081 or 0.0.0.0:8081, or "off".',
        );
      }),
  );
}

function addConnectOptions(command: Command): void {
  for (const flag of ['admin-password-file', 'backup-key-file', 'join-token-file'])
    command.on(`option:${flag}`, (path: string) =>
      command.setOptionValue('secretFiles', [...(command.opts<ServeFlags>().secretFiles ?? []), path]),
    );
  command
    .addOption(
      new Option(
        '--connect <mode>',
        'run connectors in a child process; auto: unless other machines can connect without authentication',
      )
        .choices(CHOICES.connect)
        .default('auto')
        .env('MOLDAU_CONNECT'),
    )
    .addOption(
      new Option(
        '--connect-dir <dir>',
        'the only directory that connectors may use, and the base of their relative paths (default: ' +
          '"connect" in the data directory, and none in cluster mode)',
      ).env('MOLDAU_CONNECT_DIR'),
    )
    .addOption(
      new Option(
        '--connect-memory <MiB>',
        'the memory limit of all connectors together (default: a fifth of the memory, from 320 to 4096)',
      )
        .env('MOLDAU_CONNECT_MEMORY')
        .argParser((text) => {
          if (/^\d{1,7}$/.test(text) && Number(text) >= LIMITS.minConnectMemoryMib) return Number(text);
          throw new InvalidArgumentError(`It must be an integer of at least ${LIMITS.minConnectMemoryMib}.`);
        }),
    );
}

/** @param users the users that the environment lists */
export function toServerOptions(flags: ServeFlags, users: ServerOptions['users'] = []): ServerOptions {
  const { config, set, configFromEnv: _, adminPasswordFile: password, backupKeyFile, ...same } = flags;
  const admin = password === undefined ? [] : [{ name: 'admin', password, replace: flags.resetAdmin }];
  return {
    ...same,
    configFile: config,
    config: set,
    backupKey: backupKeyFile,
    users: [...admin, ...users],
    resetAdmin: flags.secure && flags.resetAdmin,
  };
}
