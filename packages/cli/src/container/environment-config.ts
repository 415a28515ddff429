// `moldau serve --config-from-env`: reads broker configs from the environment variables of the apache/kafka,
// Bitnami and Confluent images.
//
//   config file < KAFKA_X_Y < KAFKA_CFG_X_Y < --set  ->  the images' defaults  ->  topology check
//
// Invariants:
// - A KAFKA_* variable is applied or reported, unless it is meant for the JVM or injected by Kubernetes.
// - No message contains a password.
import { findBrokerDefinition, isProviderConfig, parseListener } from '@moldau/broker/config';
import { type Environment, parseProperties } from '@moldau/primitives/config';
import { applyCredentials, CREDENTIAL_VARIABLES, type ReadFile } from './credentials.ts';
import { findTopologyError } from './topology.ts';

/** What the process can see of its container. */
export interface Container {
  readonly environment: Environment;
  readonly hostname: string;
  readonly readFile: ReadFile;
}

/** The options of `moldau serve` that affect the result. */
export interface CommandLine {
  /** The text of the --config file. Undefined if the option is not set. */
  readonly file: string | undefined;
  /** The `key=value` configs from --set and other options. */
  readonly overrides: readonly string[];
  /** True if --listen, --advertise or --secure defines the listener. */
  readonly definesListener: boolean;
  readonly isCluster: boolean;
  /** The number of brokers in this process. */
  readonly brokers: number;
}

export interface EnvironmentConfig {
  /** The configs from all sources, including the file and the overrides. */
  readonly configs: ReadonlyMap<string, string>;
  /** The SCRAM users to create at startup, with their passwords. */
  readonly users: ReadonlyMap<string, string>;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

const MOUNTED_CONFIG_FILE = '/mnt/shared/config/server.properties';
const DATA_DIRECTORY = '/var/lib/kafka/data';
const BITNAMI_DATA_DIRECTORY = '/bitnami/kafka/data';
/** Matches a line of /proc/self/mountinfo whose mount point holds Bitnami's data directory. */
const BITNAMI_MOUNT = /^(?:\S+ ){4}\/bitnami(?:\/kafka(?:\/data)?)? /m;
export const DEFAULT_PORT = 9092;
const WILDCARD_HOSTS: readonly string[] = ['', '0.0.0.0', '::'];

/** Variables whose config does not follow from their name. They have the lowest precedence. */
const ALIASES: Readonly<Record<string, string>> = {
  KAFKA_CLUSTER_ID: 'moldau.cluster.id',
  KAFKA_KRAFT_CLUSTER_ID: 'moldau.cluster.id',
  CLUSTER_ID: 'moldau.cluster.id',
  KAFKA_TLS_CLIENT_AUTH: 'ssl.client.auth',
};

/** Bitnami's variable for `ssl.client.auth` of one listener. Captures the name of the listener. */
const BITNAMI_CLIENT_AUTH = /^KAFKA_TLS_(\w+)_CLIENT_AUTH$/;

/** Variables for the JVM, for Log4j and for the start scripts of Kafka's images. */
const JVM_VARIABLE =
  /^KAFKA_(?:(?:\w+_)?OPTS|(?:JMX|LOG4J|TOOLS_LOG4J)_\w+|VERSION|HOME|DEBUG|ENABLE_KRAFT|KRAFT_MODE)$/;
/** The variables that Kubernetes sets for a Service whose name starts with "kafka". */
const SERVICE_LINK = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_[A-Z]+)?$/;
const SERVICE_URL = /^(?:tcp|udp|sctp):\/\//;

/** Combines the environment with the config file and the command line. */
export function readEnvironmentConfig(container: Container, commandLine: CommandLine): EnvironmentConfig {
  const { environment, readFile } = container;
  const file = parseProperties(commandLine.file ?? readFile(MOUNTED_CONFIG_FILE) ?? '');
  const configs = new Map(file.entries.map(({ key, value }) => [key, value]));
  // The caller reports the errors of a --config file.
  const errors =
    commandLine.file === undefined
      ? file.errors.map((error) => `Invalid ${MOUNTED_CONFIG_FILE}, ${error}.`)
      : [];
  const warnings = applyVariables(configs, environment, errors);
  for (const override of commandLine.overrides) {
    const equals = override.indexOf('=');
    if (equals > 0) configs.set(override.slice(0, equals).trim(), override.slice(equals + 1));
  }
  const credentials = applyCredentials(configs, environment, readFile);
  errors.push(...credentials.errors);
  applyListenerDefaults(configs, container.hostname, commandLine);
  if (!configs.has('log.dirs') && !configs.has('log.dir')) {
    // Without this check, the data of a Bitnami compose file would be stored outside its volume.
    const isBitnami = BITNAMI_MOUNT.test(readFile('/proc/self/mountinfo') ?? '');
    configs.set('log.dirs', isBitnami ? BITNAMI_DATA_DIRECTORY : DATA_DIRECTORY);
  }
  // With ZooKeeper, -1 requests a generated id.
  if (configs.get('broker.id') === '-1') configs.delete('broker.id');
  const topologyError = findTopologyError(configs, environment, commandLine.isCluster);
  if (topologyError !== undefined) errors.push(topologyError);
  if (!commandLine.isCluster) warnings.push(...capMinInsyncReplicas(configs, commandLine.brokers));
  return { configs, users: credentials.users, errors, warnings };
}

/** Converts the part of a variable name after its prefix: `_` is `.`, `__` is `_` and `___` is `-`. */
function toConfigName(suffix: string): string {
  return suffix.toLowerCase().replaceAll(/_{1,3}/g, ({ length }) => '._-'[length - 1]!);
}

/**
 * Sets the config of each variable. Returns a warning for each variable that names no config. If ignoring
 * such a variable would admit more clients, it is added to `errors` instead.
 */
function applyVariables(configs: Map<string, string>, environment: Environment, errors: string[]): string[] {
  for (const [variable, name] of Object.entries(ALIASES)) {
    const value = environment[variable];
    if (value !== undefined && value !== '') configs.set(name, value);
  }
  const variables = Object.keys(environment)
    .filter((variable) => variable.startsWith('KAFKA_') && !Object.hasOwn(ALIASES, variable))
    .filter((variable) => !CREDENTIAL_VARIABLES.includes(variable) && !JVM_VARIABLE.test(variable))
    .sort((a, b) => Number(isBitnamiVariable(a)) - Number(isBitnamiVariable(b)));
  const warnings: string[] = [];
  for (const variable of variables) {
    const value = environment[variable] ?? '';
    const listener = BITNAMI_CLIENT_AUTH.exec(variable)?.[1]?.toLowerCase();
    const name =
      listener === undefined
        ? toConfigName(variable.replace(/^KAFKA_(?:CFG_)?/, ''))
        : `listener.name.${listener}.ssl.client.auth`;
    // The topology check reads zookeeper.connect. The config parser then reports it as unknown.
    if (findBrokerDefinition(name) !== undefined || isProviderConfig(name) || name === 'zookeeper.connect') {
      // Compose passes an undefined ${VARIABLE} as an empty value.
      if (value !== '') configs.set(name, value);
    } else if (variable.includes('_CLIENT_AUTH') && value.toLowerCase() === 'required') {
      errors.push(
        `The variable ${variable} requires client certificates, but ${name} is not a broker config. Set ` +
          'KAFKA_SSL_CLIENT_AUTH or KAFKA_LISTENER_NAME_<NAME>_SSL_CLIENT_AUTH, with __ for each _ in the name.',
      );
    } else if (!SERVICE_LINK.test(variable) && !SERVICE_URL.test(value)) {
      warnings.push(`The variable ${variable} has no effect, because ${name} is not a broker config.`);
    }
  }
  return warnings;
}

const isBitnamiVariable = (variable: string): boolean => variable.startsWith('KAFKA_CFG_');

/** Clients reach a single container through a published port. Cluster members must reach each other. */
export function defaultAdvertisedHost(hostname: string, isCluster: boolean): string {
  return isCluster ? hostname : 'localhost';
}

/**
 * Completes `listeners` and `advertised.listeners` as Kafka and its images do. Invalid entries are kept, so
 * that the config parser reports them.
 */
function applyListenerDefaults(
  configs: Map<string, string>,
  hostname: string,
  { definesListener, isCluster }: CommandLine,
): void {
  const entries = (name: string): string[] =>
    (configs.get(name) ?? '')
      .split(',')
      .map((entry) => entry.trim())
      .filter((entry) => entry !== '');
  const nameOf = (entry: string): string | undefined => parseListener(entry)?.name;
  const withHost = (entry: string, host: string): string => entry.replace(/:\/\/.*:/, () => `://${host}:`);
  let listeners = entries('listeners');
  let advertised = entries('advertised.listeners');
  if (listeners.length === 0) {
    if (definesListener) return;
    if (advertised.length === 0)
      advertised = [`PLAINTEXT://${defaultAdvertisedHost(hostname, isCluster)}:${DEFAULT_PORT}`];
    listeners = advertised.map((entry) => withHost(entry, ''));
  }
  if (!configs.has('controller.listener.names') && listeners.some((entry) => nameOf(entry) === 'CONTROLLER'))
    configs.set('controller.listener.names', 'CONTROLLER');
  advertised = advertised.map((entry) =>
    parseListener(entry)?.host === '' ? withHost(entry, hostname) : entry,
  );
  for (const entry of definesListener ? [] : listeners) {
    const listener = parseListener(entry);
    if (listener === undefined || listener.port === 0) continue;
    if (advertised.some((other) => nameOf(other) === listener.name)) continue;
    advertised.push(WILDCARD_HOSTS.includes(listener.host) ? withHost(entry, hostname) : entry);
  }
  configs.set('listeners', listeners.join(','));
  if (advertised.length > 0) configs.set('advertised.listeners', advertised.join(','));
}

/**
 * Lowers `min.insync.replicas` to the number of brokers, because every write with acks=all would otherwise
 * fail. The broker itself caps the default replication factors. Returns a warning if the config was lowered.
 */
function capMinInsyncReplicas(configs: Map<string, string>, brokers: number): string[] {
  const configured = Number(configs.get('min.insync.replicas'));
  if (!(configured > brokers)) return [];
  configs.set('min.insync.replicas', String(brokers));
  return [`min.insync.replicas is lowered from ${configured} to ${brokers}, the number of brokers.`];
}
