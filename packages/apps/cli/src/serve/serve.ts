// `moldau serve`: runs the broker in the foreground until SIGTERM or SIGINT. With --processes, the brokers
// run in child processes, and this process never loads the broker's code.
//
// Exit codes: 0 clean shutdown, 1 failed startup, fatal error or failed shutdown, 2 invalid arguments or
// configs.
import { readFileSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { type BrokerConfig, parseBrokerConfig } from '@moldau/broker/config';
import { LOG_LEVELS, type LogLevel } from '@moldau/broker/log-level';
import { createLogger, type Logger } from '@moldau/broker/logger';
import { type Address, type Clock, formatAddress } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { collect, parseAddress, parseDuration, readPasswordFile } from '../command/option-values.ts';
import type { SecureMode } from '../../../server/src/secure/secure-mode.ts';
import { isBucketUrl, parseBackupLocation, readKeyFile } from '../../../server/src/brokers/backup-location.ts';
import {
  type BrokerHost,
  type BrokerSpec,
  type ConfigSource,
  describeStartupError,
  type HostDeps,
} from '../../../server/src/brokers/broker-host.ts';
import { type ConnectPlan, explainExposureLock, planConnect } from '../../../server/src/connect/connect-plan.ts';
import {
  addHttpOptions,
  httpAddress,
  type HttpOptions,
  type HttpService,
  startHttpService,
} from '../../../server/src/http/http-service.ts';
import { isBrokerExposed, registryAddress, toRegistryConfigs } from '../../../server/src/registry/registry-service.ts';

const DEFAULT_LEASE = '6s';
const MIN_LEASE_MS = 1000;
const MAX_PROCESSES = 128;
const DEFAULT_BACKUP_RETENTION = '7d';
/** The broker makes a full copy once per retention period, and looks for expired data hourly. */
const MIN_BACKUP_RETENTION_MS = 3_600_000;

/** The options for the advertised address, the rack and cluster mode. */
interface DeploymentOptions {
  readonly advertise?: Address;
  readonly secure?: boolean;
  readonly rack?: string;
  readonly cluster?: string;
  readonly bucket?: string;
  readonly s3Endpoint?: string;
  readonly lease: number;
  readonly readOnly?: boolean;
  readonly processes: number | 'auto';
  readonly backup?: string;
  readonly backupRetention?: number;
  /** The secret that was read from --backup-key-file. */
  readonly backupKeyFile?: string;
}

/**
 * How long shutdown may take before the process exits anyway. This is safe because acknowledged data is
 * already durable. A busy broker needs several seconds, and the grace periods in deploy/ are at least 25 s.
 */
const SHUTDOWN_TIMEOUT_MS = 20_000;
const MAX_BROKERS = 100;
const DEFAULT_ADDRESS: Address = { host: '127.0.0.1', port: 9092 };
const WILDCARD_ADDRESS = '0.0.0.0';
const DEFAULT_DATA = './data';

interface ServeOptions extends DeploymentOptions, HttpOptions {
  readonly listen?: { host: string; port: number };
  readonly data?: string;
  readonly brokers: number;
  /** The password that was read from --admin-password-file. */
  readonly adminPasswordFile?: string;
  readonly resetAdmin?: boolean;
  readonly config?: string;
  readonly set?: readonly string[];
  readonly configFromEnv?: boolean;
  readonly durability: 'fsync' | 'os';
  readonly logLevel: LogLevel;
  readonly secure?: boolean;
}

export function addServe(program: Command): void {
  const command = program
    .command('serve')
    .description(
      'run the broker in the foreground; prints "READY host:port" once all brokers accept requests',
    )
    .option(
      '--listen <host:port>',
      'listen address; with --brokers or --processes, the other brokers use the next higher ports; port 0 ' +
        'picks free ports (default: the listeners config, or 127.0.0.1:9092)',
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
    .option('--set <key=value>', 'set one config, overriding the file; may be repeated', collect)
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
        .choices(['fsync', 'os'])
        .default('fsync'),
    )
    .addOption(
      new Option('--log-level <level>', 'minimum level of the log on stderr')
        .choices([...LOG_LEVELS])
        .default('info'),
    )
    .action((options: ServeOptions) => serve(options));
  addDeploymentOptions(command);
  addBackupOptions(command);
  addHttpOptions(command);
}

function parseBrokers(text: string): number {
  const count = Number(text);
  if (!Number.isInteger(count) || count < 1 || count > MAX_BROKERS)
    throw new InvalidArgumentError(`It must be an integer from 1 to ${MAX_BROKERS}.`);
  return count;
}

async function serve(commandLine: ServeOptions): Promise<void> {
  const onStartupFinished = exitOnSignalDuringStartup();
  // While startup waits for PostgreSQL or object storage, a timer can be the only thing that keeps the
  // process alive, so timers need `keepAlive`. Timers do not block shutdown, because shutdown always calls
  // process.exit().
  const clock = new NodeClock({ keepAlive: true });
  const logger = createLogger(commandLine.logLevel, process.stderr.isTTY, clock);
  const fromEnv = process.env['MOLDAU_CONFIG_FROM_ENV'] || 'false';
  if (fromEnv !== 'true' && fromEnv !== 'false') {
    process.stderr.write(`moldau: MOLDAU_CONFIG_FROM_ENV must be true or false, but it is "${fromEnv}".\n`);
    process.exitCode = 2;
    return;
  }
  if (commandLine.resetAdmin && !commandLine.secure && commandLine.adminPasswordFile === undefined) {
    process.stderr.write('moldau: --reset-admin needs a password. Add --secure or --admin-password-file.\n');
    process.exitCode = 2;
    return;
  }
  const readsEnvironment = commandLine.configFromEnv ?? fromEnv === 'true';
  const containerMode = readsEnvironment
    ? (await import('../container/container-mode.ts')).createContainerMode(commandLine, logger)
    : undefined;
  if (readsEnvironment && containerMode === undefined) {
    process.exitCode = 2;
    return;
  }
  const options = containerMode?.options ?? commandLine;
  const userConfig = readConfig(options, logger);
  const location = userConfig && resolveLocation(options, userConfig.config);
  const secureMode =
    options.secure === true &&
    location &&
    (await prepareSecureMode(options, location, userConfig.config, clock, logger));
  const loaded = secureMode ? readConfig(options, logger, secureMode.config) : userConfig;
  if (loaded === undefined || location === undefined || (options.secure === true && !secureMode)) {
    process.exitCode = 2;
    return;
  }
  let start: (defaults: readonly string[]) => Promise<BrokerHost>;
  let connectPlan: ConnectPlan;
  try {
    connectPlan = planConnect(options, loaded.config, location.data);
    const securityDirectory = secureMode ? secureMode.directory : undefined;
    start = await prepareBrokers(options, { ...location, securityDirectory }, loaded, { clock, logger });
  } catch (error) {
    process.stderr.write(`moldau: ${(error as Error).message}\n`);
    process.exitCode = 2;
    return;
  }
  let running: BrokerHost;
  let http: HttpService | undefined;
  try {
    http = await startHttpService(options, loaded.config, { clock, logger });
    running = await start(http?.brokerDefaults ?? []);
    if (secureMode) await secureMode.onStarted(running, options.resetAdmin);
    else await running.recordIdentity();
    if (options.adminPasswordFile !== undefined)
      await running.ensureUser('admin', options.adminPasswordFile, options.resetAdmin);
    await containerMode?.onStarted(running);
    await http?.onStarted(running, connectPlan);
    if (secureMode && http?.registryUrl !== undefined) secureMode.onRegistryStarted(http.registryUrl);
  } catch (error) {
    logger.debug({ event: 'broker.startup_failed', err: error }, 'broker startup failed');
    if (secureMode) secureMode.onStartupFailed();
    process.stderr.write(
      `moldau: the broker could not start: ${describeStartupError(error as NodeJS.ErrnoException)}\n`,
    );
    process.exit(1);
  }
  stopOnSignal(running, http, logger);
  onStartupFinished();
  announce(
    running,
    { ...options, consoleUrl: http?.consoleUrl, registryUrl: http?.registryUrl },
    location,
    logger,
  );
}

/**
 * Returns a function that starts the brokers, in this process or in child processes. It takes further
 * `key=value` defaults of their configs.
 *
 * @throws Error if the options conflict with each other or with the configs
 */
async function prepareBrokers(
  options: ServeOptions,
  location: BrokerLocation & Pick<BrokerSpec, 'securityDirectory'>,
  { config, source }: LoadedConfig,
  deps: HostDeps,
): Promise<(defaults: readonly string[]) => Promise<BrokerHost>> {
  const { brokers, durability, processes, logLevel } = options;
  const backup = toBackupSpec(options, location.data);
  const isExposed = isBrokerExposed(config, [location.listen, httpAddress(options) ?? location.listen]);
  const exposureLockReason = explainExposureLock(options, config, isExposed);
  const spec = {
    ...location,
    brokers,
    durability,
    backup,
    exposureLockReason,
    cluster: toClusterOptions(options),
  };
  const withDefaults = (defaults: readonly string[]): LoadedConfig['source'] => ({
    ...source,
    file: [...defaults, source.file].join('\n'),
  });
  if (processes !== 1) {
    const { describeMachine, planProcesses } = await import('../../../server/src/processes/process-plan.ts');
    const addresses = { http: httpAddress(options), registry: registryAddress(options) };
    const request = { processes, spec, config, source, logLevel, ...addresses };
    const machine = describeMachine();
    if (planProcesses(request, machine).length > 1)
      return async (defaults) => {
        const { startSupervisedBrokers } = await import('../../../server/src/processes/supervised-brokers.ts');
        const plans = planProcesses({ ...request, source: withDefaults(defaults) }, machine);
        return await startSupervisedBrokers(plans, config, deps);
      };
  }
  const { prepareLocalBrokers } = await import('../../../server/src/brokers/local-brokers.ts');
  const start = await prepareLocalBrokers(spec, deps);
  return (defaults) =>
    start(parseBrokerConfig(withDefaults(defaults).file, source.assignments, process.env).config);
}

/**
 * Prepares --secure mode. Prints the reason and returns undefined if the configs conflict with it, or if the
 * security directory is unusable.
 */
async function prepareSecureMode(
  options: ServeOptions,
  location: BrokerLocation,
  userConfig: BrokerConfig,
  clock: Clock,
  logger: Logger,
): Promise<SecureMode | undefined> {
  const { findSecureModeConflict, createSecureMode } = await import('../../../server/src/secure/secure-mode.ts');
  const problem = findSecureModeConflict(userConfig);
  try {
    if (problem !== undefined) throw new Error(problem);
    return createSecureMode({ ...location, advertise: options.advertise, clock, logger });
  } catch (error) {
    process.stderr.write(`moldau: ${(error as Error).message}\n`);
    return undefined;
  }
}

interface LoadedConfig {
  readonly config: BrokerConfig;
  readonly source: ConfigSource;
}

/**
 * Reads the configs from the config file, the command line and the environment. If the file is unreadable or
 * a config is invalid, prints the errors and returns undefined.
 * @param defaults `key=value` entries that the user's configs override
 */
function readConfig(
  options: ServeOptions,
  logger: Logger,
  defaults: readonly string[] = [],
): LoadedConfig | undefined {
  let file = '';
  try {
    if (options.config !== undefined) file = readFileSync(options.config, 'utf8');
  } catch (error) {
    process.stderr.write(`moldau: cannot read the config file: ${(error as Error).message}\n`);
    return undefined;
  }
  const source = {
    file: `${defaults.join('\n').replaceAll('\\', '\\\\')}\n${file}`,
    assignments: [...(options.set ?? []), ...toDeploymentConfigs(options), ...toRegistryConfigs(options)],
  };
  const { config, errors, warnings } = parseBrokerConfig(source.file, source.assignments, process.env);
  for (const reason of warnings) logger.warn({ event: 'config.ignored', reason }, 'config ignored');
  for (const problem of errors) process.stderr.write(`moldau: ${problem}\n`);
  return errors.length > 0 ? undefined : { config, source };
}

interface BrokerLocation {
  readonly listen: Address;
  readonly data: string;
}

/**
 * Returns the listen address and the data directory. Flags override configs, and configs override defaults.
 */
function resolveLocation(options: ServeOptions, config: BrokerConfig): BrokerLocation {
  const address = config.listeners[0]?.address;
  const configured =
    address === undefined
      ? DEFAULT_ADDRESS
      : { ...address, host: address.host === '' ? WILDCARD_ADDRESS : address.host };
  return {
    listen: options.listen ?? configured,
    data: resolve(options.data ?? config.logDir ?? DEFAULT_DATA),
  };
}

/** Logs the addresses and the data directory, and prints the READY line for scripts. */
function announce(
  running: BrokerHost,
  options: ServeOptions & Pick<HttpService, 'consoleUrl' | 'registryUrl'>,
  location: BrokerLocation,
  logger: Logger,
): void {
  const addresses = running.addresses.map(formatAddress).join(',');
  logger.info(
    {
      event: 'broker.ready',
      bootstrapServers: addresses,
      console: options.consoleUrl,
      schemaRegistry: options.registryUrl,
      data: location.data,
      durability: options.durability,
      readyMs: Math.round(performance.now()),
    },
    'broker ready, connect any Kafka client to bootstrapServers',
  );
  // The parent process might close stdout after reading the READY line. Ignore the resulting error.
  process.stdout.on('error', () => {});
  process.stdout.write(`READY ${addresses}\n`);
  // Without a terminal, stderr must contain only JSON lines.
  if ((options.consoleUrl ?? options.registryUrl) === undefined || !process.stderr.isTTY) return;
  const entries = Object.entries({
    Console: options.consoleUrl,
    Schemas: options.registryUrl,
    Brokers: addresses,
  });
  const lines = entries.map(([label, value]) => (value === undefined ? '' : `  ${label}:  ${value}\n`));
  process.stderr.write(`\n${lines.join('')}\n`);
}

/**
 * Makes SIGTERM and SIGINT end a startup that is in progress. Linux does not apply a signal's default action
 * to PID 1, so a container would otherwise ignore them. Returns a function that removes the handlers.
 */
function exitOnSignalDuringStartup(): () => void {
  if (process.pid !== 1) return () => {};
  const exit = (signal: NodeJS.Signals): never => process.exit(signal === 'SIGINT' ? 130 : 143);
  process.on('SIGTERM', exit).on('SIGINT', exit);
  return () => void process.off('SIGTERM', exit).off('SIGINT', exit);
}

function stopOnSignal(running: BrokerHost, http: HttpService | undefined, logger: Logger): void {
  let stopping = false;
  const stop = (signal: NodeJS.Signals): void => {
    if (stopping) return;
    stopping = true;
    setTimeout(() => {
      logger.error(
        { event: 'broker.shutdown_timed_out' },
        'shutdown timed out, no acknowledged data is lost',
      );
      process.exit(1);
    }, SHUTDOWN_TIMEOUT_MS).unref();
    const stopped = Promise.resolve(http?.stopConnectors())
      .then(() => Promise.all([http?.drain(), running.stop()]))
      .then(() => http?.close());
    stopped.then(
      () => {
        logger.info({ event: 'broker.stopped', signal }, 'stopped');
        process.exit(0);
      },
      (error: unknown) => {
        logger.error(
          { event: 'broker.shutdown_failed', err: error },
          'shutdown failed, no acknowledged data is lost',
        );
        process.exit(1);
      },
    );
  };
  process.on('SIGTERM', stop);
  process.on('SIGINT', stop);
  // If a Node.js parent process started this broker with an IPC channel, 'disconnect' fires when the parent
  // exits.
  process.once('disconnect', () => stop('SIGTERM'));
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
        'cluster mode: the bucket that stores the records, s3://name or s3://name/prefix',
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
        .default(parseLease(DEFAULT_LEASE), DEFAULT_LEASE),
    )
    .option('--read-only', 'cluster mode: serve a restored copy of the database without modifying the bucket')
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

function addBackupOptions(command: Command): void {
  command
    .option(
      '--backup <location>',
      'single node: back up continuously to s3://name/prefix or a directory, for "moldau restore"',
      parseBackupLocation,
    )
    .option(
      '--backup-retention <duration>',
      `how far back the backup can be restored (default: ${DEFAULT_BACKUP_RETENTION})`,
      parseBackupRetention,
    )
    .option(
      '--backup-key-file <file>',
      'encrypt the password configs in the backup with this key, instead of leaving them out',
      readKeyFile,
    );
}

function parseBackupRetention(text: string): number {
  const retentionMs = parseDuration(text);
  if (retentionMs < MIN_BACKUP_RETENTION_MS) throw new InvalidArgumentError('It must be at least 1 hour.');
  return retentionMs;
}

function toBackupSpec(options: DeploymentOptions, data: string): BrokerSpec['backup'] {
  const { backup: location, backupRetention, backupKeyFile: secret, s3Endpoint: endpoint } = options;
  if (location === undefined) {
    if (backupRetention === undefined && secret === undefined) return undefined;
    throw new Error('--backup-retention and --backup-key-file require --backup');
  }
  if (options.cluster !== undefined)
    throw new Error('--backup is for a single node. To back up a cluster, back up its PostgreSQL database');
  if (`${location}${sep}`.startsWith(`${data}${sep}`))
    throw new Error(`--backup must be outside the data directory ${data}`);
  return {
    location,
    endpoint,
    secret,
    retentionMs: backupRetention ?? parseDuration(DEFAULT_BACKUP_RETENTION),
  };
}

function parseProcesses(text: string): number | 'auto' {
  if (text === 'auto') return text;
  // Compose passes an undefined ${VARIABLE} as an empty value.
  const count = text === '' ? 1 : Number(text);
  if (!Number.isInteger(count) || count < 1 || count > MAX_PROCESSES)
    throw new InvalidArgumentError(`It must be "auto" or an integer from 1 to ${MAX_PROCESSES}.`);
  return count;
}

function parseLease(text: string): number {
  const lease = parseDuration(text);
  if (lease < MIN_LEASE_MS) throw new InvalidArgumentError('The lease must be at least 1 second.');
  return lease;
}

/** Converts --advertise and --rack to `key=value` broker configs. */
function toDeploymentConfigs({ advertise, rack, secure }: DeploymentOptions): string[] {
  return [
    // With --secure, the listener is named SASL_SSL, and secure-mode.ts sets `advertised.listeners`.
    ...(advertise === undefined || secure === true
      ? []
      : [`advertised.listeners=PLAINTEXT://${formatAddress(advertise)}`]),
    // Kubernetes passes an empty rack on a node that has no zone label.
    ...(rack === undefined || rack === '' ? [] : [`broker.rack=${rack}`]),
  ];
}

/** Returns the options of the cluster engine if --cluster is set, or undefined for the local engine. */
function toClusterOptions(options: DeploymentOptions): BrokerSpec['cluster'] {
  const { cluster, bucket, s3Endpoint, lease, readOnly } = options;
  if (cluster === undefined) {
    if (readOnly === true) throw new Error('--read-only requires --cluster');
    if (options.processes !== 1)
      throw new Error('--processes requires --cluster, because only one process can use the local engine');
    if (bucket !== undefined) throw new Error('--bucket requires --cluster');
    if (s3Endpoint !== undefined && !isBucketUrl(options.backup ?? ''))
      throw new Error('--s3-endpoint requires --cluster, or --backup with a bucket');
    return undefined;
  }
  if (bucket === undefined) throw new Error('--cluster requires --bucket, for example --bucket s3://name');
  return { postgres: cluster, bucket, endpoint: s3Endpoint, leaseMs: lease, readOnly };
}
