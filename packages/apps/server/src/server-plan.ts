// Turns the server's options into a plan: the configs, the directories, and where the brokers run.
//
// The configs come from three layers. Each overrides the one before it:
//
//   defaults      of `secure`, of a move and of the HTTP listener, each added as soon as it is known
//   the file      `configFile`
//   assignments   `config`, and the options that stand for configs, such as `rack`
//
// Invariants:
// - Whatever `checkPlan()` rejects is rejected before a file is written.
// - Planning binds no port and opens no storage. It writes only the files of `secure` and `moveFrom`.
// - With several processes, this process never loads the broker's code.
import { readFileSync } from 'node:fs';
import { resolve, sep } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { type BrokerConfig, defaultMemoryLimit, parseBrokerConfig } from '@moldau/broker/config';
import type { LogLevel } from '@moldau/broker/log-level';
import { type Address, formatAddress } from '@moldau/runtime';
import { NodeRandom } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { availableMemoryBytes } from '@moldau/runtime/node/memory';
import { isBucketUrl } from './brokers/backup-location.ts';
import type { BrokerDeps, BrokerHost, BrokerSpec, ConfigSource, HostDeps } from './brokers/broker-host.ts';
import { type ConnectPlan, explainExposureLock, planConnect } from './connect/connect-plan.ts';
import { httpAddress } from './http/http-service.ts';
import { type MemoryPlan, type MemoryRequest, planMemory } from './memory-plan.ts';
import type { ProcessRequest } from './processes/process-plan.ts';
import { isBrokerExposed, registryAddress, toRegistryConfigs } from './registry/registry-service.ts';
import type { SecureMode } from './secure/secure-mode.ts';
import { SERVE_FLAGS } from './serve-flags.ts';
import type { ServerOptions } from './server-options.ts';

const DEFAULT_ADDRESS: Address = { host: 'localhost', port: 9092 };
const WILDCARD_ADDRESS = '0.0.0.0';
const DEFAULT_DATA = './data';
const MIB = 2 ** 20;

export interface ServerPlan {
  /** The absolute path of the data directory. */
  readonly data: string;
  readonly config: BrokerConfig;
  readonly secureMode: SecureMode | undefined;
  readonly connect: ConnectPlan;
  readonly memory: MemoryPlan;
  /** Starts the brokers, in this process or in child processes. It takes further `key=value` defaults. */
  readonly startBrokers: (defaults: readonly string[]) => Promise<BrokerHost>;
}

/** What follows from the options and the config file alone. */
interface CheckedPlan extends Pick<BrokerSpec, 'listen' | 'data' | 'backup'> {
  readonly source: ConfigSource;
  readonly config: BrokerConfig;
}

type BrokersRequest = Pick<ProcessRequest, 'spec' | 'source' | 'config' | 'count' | 'memoryBytes'>;

interface PlanDeps extends BrokerDeps {
  /** The level of `logger`, for the loggers of child processes. */
  readonly logLevel: LogLevel;
}

/**
 * @throws Error if a config is invalid or conflicts with the options, or if the security directory is
 *   unusable. The message has one line for each problem.
 * @throws DataDirectoryError `UNSUPPORTED_FORMAT`
 */
export async function planServer(options: ServerOptions, deps: PlanDeps): Promise<ServerPlan> {
  const { backup, source: userSource, config: userConfig, ...location } = await checkPlan(options, deps);
  if (backup !== undefined) {
    const { checkEmptyDisk } = await import('./brokers/empty-disk.ts');
    const runtime = { clock: deps.clock, random: new NodeRandom(), disk: new NodeDisk() };
    await checkEmptyDisk(location.data, backup, runtime, options.moveFrom !== undefined);
  }
  const joining = options.moveFrom && (await import('./secure/join-source.ts'));
  const moveFrom = await joining?.joinSource(options, { ...location, config: userConfig }, deps);
  let secureMode: SecureMode | undefined;
  if (options.secure === true) {
    const { createSecureMode } = await import('./secure/secure-mode.ts');
    // The broker checks this too, but only after the security directory has been written.
    const { checkDataFormat } = await import('@moldau/broker/data-directory');
    await checkDataFormat(new NodeDisk(), location.data);
    secureMode = createSecureMode({ ...location, ...deps, advertise: options.advertise });
  }
  const defaults = [...(secureMode?.config ?? [])];
  if (typeof moveFrom === 'object') defaults.push(`moldau.cluster.id=${moveFrom.clusterId}`);
  const source = withDefaults(userSource, defaults);
  const config = parseConfig(source);
  const connect = planConnect(options, config, location.data);
  const isExposed = isBrokerExposed(config, [location.listen, httpAddress(options) ?? location.listen]);
  const spec: BrokerSpec = {
    ...location,
    moveFrom,
    connectDirectory: connect.directory,
    securityDirectory: secureMode?.directory,
    resetSecurity: options.resetSecurity,
    startupUsers: [...(secureMode?.users ?? []), ...(options.users ?? []).map(({ name }) => name)],
    brokers: options.brokers ?? SERVE_FLAGS.brokers.default,
    durability: options.durability ?? SERVE_FLAGS.durability.default,
    backup,
    exposureLockReason: explainExposureLock(options, config, isExposed),
    cluster: toClusterOptions(options),
  };
  const hasHttp = httpAddress(options) !== undefined;
  const count = await countBrokerProcesses(options, config);
  const memory = allocateMemory(deps, {
    limitBytes: availableMemoryBytes(),
    config,
    isCluster: connect.isCluster,
    processes: count,
    hasWorker: hasHttp && connect.mode !== 'off',
    hasConsole: hasHttp && options.console !== 'off',
    workerBytes: options.connectMemory && options.connectMemory * MIB,
  });
  const request = { spec, source, config, count, memoryBytes: memory.brokerBytes };
  const start = await (count > 1
    ? prepareProcesses(options, request, deps)
    : prepareThisProcess(request, deps));
  const startBrokers: typeof start = async (httpDefaults) => {
    const host = await start(httpDefaults);
    joining?.finishJoin(location.data);
    return host;
  };
  return { data: location.data, config, secureMode, connect, memory, startBrokers };
}

async function countBrokerProcesses({ processes = 1 }: ServerOptions, config: BrokerConfig): Promise<number> {
  if (processes === 1) return 1;
  const { countProcesses, describeMachine } = await import('./processes/process-plan.ts');
  return countProcesses(processes, config, describeMachine());
}

function allocateMemory({ logger }: HostDeps, request: MemoryRequest): MemoryPlan {
  const memory = planMemory(request);
  const { limitBytes } = request;
  if (memory.shortfallBytes > 0)
    logger.warn(
      { event: 'broker.memory_too_small', limitBytes, ...memory },
      'memory limit is too small for the broker and its child processes',
    );
  return memory;
}

/**
 * Runs the steps of `planServer()` that need neither the data directory nor another machine.
 *
 * @throws Error if a config is invalid or conflicts with the options
 */
export async function checkPlan(options: ServerOptions, { logger }: HostDeps): Promise<CheckedPlan> {
  const source = readConfigSource(options);
  const config = parseConfig(source, (reason) =>
    logger.warn({ event: 'config.ignored', reason }, 'config ignored'),
  );
  const location = resolveLocation(options, config);
  const backup = toBackupSpec(options, location.data);
  if (options.secure === true) {
    const conflict = (await import('./secure/secure-mode.ts')).findSecureModeConflict(config);
    if (conflict !== undefined) throw new Error(conflict);
  }
  planConnect(options, config, location.data);
  return { ...location, backup, source, config };
}

async function prepareProcesses(
  options: ServerOptions,
  brokers: BrokersRequest,
  deps: PlanDeps,
): Promise<ServerPlan['startBrokers']> {
  const { planProcesses } = await import('./processes/process-plan.ts');
  const request = {
    ...brokers,
    heapBytes: getHeapStatistics().heap_size_limit,
    logLevel: deps.logLevel,
    http: httpAddress(options),
    registry: registryAddress(options),
    collector: options.collector,
  };
  // A conflict of ports is reported before the HTTP listener is bound.
  planProcesses(request);
  return async (defaults) => {
    const { startSupervisedBrokers } = await import('./processes/supervised-brokers.ts');
    const plans = planProcesses({ ...request, source: withDefaults(request.source, defaults) });
    return await startSupervisedBrokers(plans, request.config, deps);
  };
}

async function prepareThisProcess(
  { spec, source, config, memoryBytes }: BrokersRequest,
  deps: PlanDeps,
): Promise<ServerPlan['startBrokers']> {
  // By itself, the broker would derive its budget from all of the memory, including that of the children.
  const budget =
    config.memoryMaxBytes > 0
      ? config.memoryMaxBytes
      : defaultMemoryLimit(memoryBytes, getHeapStatistics().heap_size_limit);
  const assignments = [...source.assignments, `moldau.memory.max.bytes=${budget}`];
  const { prepareLocalBrokers } = await import('./brokers/local-brokers.ts');
  const start = await prepareLocalBrokers(spec, deps);
  return (defaults) => start(parseConfig(withDefaults({ ...source, assignments }, defaults)));
}

function readConfigSource(options: ServerOptions): ConfigSource {
  const assignments = [
    ...toAssignments(options),
    ...toDeploymentConfigs(options),
    ...toRegistryConfigs(options),
  ];
  try {
    return {
      file: options.configFile === undefined ? '' : readFileSync(options.configFile, 'utf8'),
      assignments,
    };
  } catch (error) {
    throw new Error(`cannot read the config file: ${(error as Error).message}`, { cause: error });
  }
}

/** Puts `key=value` entries before the file, whose entries then override them. */
function withDefaults(source: ConfigSource, defaults: readonly string[]): ConfigSource {
  // A backslash, as in a path on Windows, is an escape character in the file.
  const lines = defaults.map((entry) => entry.replaceAll('\\', '\\\\'));
  return { ...source, file: [...lines, source.file].join('\n') };
}

/** @throws Error with one line for each invalid config */
function parseConfig({ file, assignments }: ConfigSource, warn?: (reason: string) => void): BrokerConfig {
  const { config, errors, warnings } = parseBrokerConfig(file, assignments, process.env);
  for (const reason of warnings) warn?.(reason);
  if (errors.length > 0) throw new Error(errors.join('\n'));
  return config;
}

function toAssignments({ config = [] }: ServerOptions): readonly string[] {
  return Array.isArray(config) ? config : Object.entries(config).map(([key, value]) => `${key}=${value}`);
}

/** Converts `advertise` and `rack` to `key=value` broker configs. */
function toDeploymentConfigs({ advertise, rack, secure }: ServerOptions): string[] {
  return [
    // With `secure`, the listener is named SASL_SSL, and secure-mode.ts sets `advertised.listeners`.
    ...(advertise === undefined || secure === true
      ? []
      : [`advertised.listeners=PLAINTEXT://${formatAddress(advertise)}`]),
    // Kubernetes passes an empty rack on a node that has no zone label.
    ...(rack === undefined || rack === '' ? [] : [`broker.rack=${rack}`]),
  ];
}

/** Options override configs, and configs override defaults. */
function resolveLocation(options: ServerOptions, config: BrokerConfig): Pick<BrokerSpec, 'listen' | 'data'> {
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

function toBackupSpec(options: ServerOptions, data: string): BrokerSpec['backup'] {
  const { backup, backupRetention = SERVE_FLAGS.backupRetention.default } = options;
  if (backup === undefined) return undefined;
  const location = isBucketUrl(backup) ? backup : resolve(backup);
  if (`${location}${sep}`.startsWith(`${data}${sep}`))
    throw new Error(`--backup must be outside the data directory ${data}`);
  return { location, endpoint: options.s3Endpoint, secret: options.backupKey, retentionMs: backupRetention };
}

/** Returns undefined for the local engine. */
function toClusterOptions(options: ServerOptions): BrokerSpec['cluster'] {
  const { cluster, bucket, s3Endpoint, lease = SERVE_FLAGS.lease.default, readOnly } = options;
  if (cluster === undefined) return undefined;
  return { postgres: cluster, bucket, endpoint: s3Endpoint, leaseMs: lease, readOnly };
}
