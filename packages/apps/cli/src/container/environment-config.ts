// `moldau serve --config-from-env`: reads broker configs from the environment variables of the apache/kafka,
// Bitnami and Confluent images.
//
//   config file < KAFKA_X_Y or KAFKA_CFG_X_Y < --set  ->  the images' defaults  ->  checks
//
// Invariants:
// - A KAFKA_* variable is applied or reported, unless it is meant for the JVM or injected by Kubernetes.
// - Whatever restricts access or protects data in one of those images is applied, or is an error.
// - No message contains a password.
import {
  type BrokerConfig,
  findBrokerDefinition,
  isProviderConfig,
  parseBrokerConfig,
  parseListener,
} from '@moldau/broker/config';
import { type Environment, parseProperties } from '@moldau/primitives/config';
import { applyBitnamiTls, BITNAMI_VARIABLES, resolveFileVariables, toMountedPath } from './bitnami.ts';
import { findConfigFile } from './config-file.ts';
import type { Container } from './container.ts';
import {
  applyBitnamiUsers,
  applyCredentials,
  CREDENTIAL_VARIABLES,
  readBitnamiUsers,
} from './credentials.ts';
import { chooseDataDirectory } from './data-path.ts';
import { findTopologyError } from './topology.ts';
import { findUnsupportedSetup } from './unsupported-setup.ts';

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

export const DEFAULT_PORT = 9092;
const WILDCARD_HOSTS: readonly string[] = ['', '0.0.0.0', '::'];

/** Variables whose config does not follow from their name. */
const ALIASES: Readonly<Record<string, string>> = {
  KAFKA_CLUSTER_ID: 'moldau.cluster.id',
  KAFKA_KRAFT_CLUSTER_ID: 'moldau.cluster.id',
  CLUSTER_ID: 'moldau.cluster.id',
  KAFKA_TLS_CLIENT_AUTH: 'ssl.client.auth',
  KAFKA_LOGS_DIRS: 'log.dirs',
  KAFKA_SEGMENT_BYTES: 'log.segment.bytes',
  KAFKA_MAX_MESSAGE_BYTES: 'message.max.bytes',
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
export function readEnvironmentConfig(given: Container, commandLine: CommandLine): EnvironmentConfig {
  const errors: string[] = [];
  const environment = resolveFileVariables(given, errors);
  const container = { ...given, environment };
  const mounted = commandLine.file === undefined ? findConfigFile(container, errors) : undefined;
  const file = parseProperties(commandLine.file ?? mounted?.text ?? '');
  const configs = new Map(file.entries.map(({ key, value }) => [key, value]));
  // The caller reports the errors of a --config file.
  if (mounted !== undefined) errors.push(...file.errors.map((error) => `Invalid ${mounted.path}, ${error}.`));
  const { variables, warnings } = readVariables(environment, errors);
  const usesVariables = mounted?.replacesVariables !== true;
  for (const [name, { variable, value }] of variables) {
    if (usesVariables || name.startsWith('moldau.')) configs.set(name, value);
    else warnings.push(`The variable ${variable} has no effect, because ${mounted.path} is mounted.`);
  }
  for (const override of commandLine.overrides) {
    const equals = override.indexOf('=');
    if (equals > 0) configs.set(override.slice(0, equals).trim(), override.slice(equals + 1));
  }
  applyCredentials(configs, container, errors);
  applyListenerDefaults(configs, container.hostname, commandLine);
  const parse = (): BrokerConfig => parseBrokerConfig('', toAssignments(configs), environment).config;
  let users: ReadonlyMap<string, string> = new Map();
  if (usesVariables) {
    if (parse().listeners.some(({ tls }) => tls !== undefined)) applyBitnamiTls(configs, container);
    const clients = readBitnamiUsers(environment, errors);
    if (clients.size > 0 && !configs.has('sasl.enabled.mechanisms'))
      configs.set('sasl.enabled.mechanisms', 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512');
    users = applyBitnamiUsers(configs, clients, environment, parse());
    // The SCRAM listener of --secure is not in `configs` yet.
    if (commandLine.definesListener) users = new Map([...clients, ...users]);
  } else if (environment['KAFKA_CLIENT_USERS']) {
    warnings.push(`The variable KAFKA_CLIENT_USERS has no effect, because ${mounted.path} is mounted.`);
  }
  for (const [name, value] of configs)
    if (name.endsWith('.location')) configs.set(name, toMountedPath(container, value));
  if (!configs.has('log.dirs'))
    configs.set('log.dirs', chooseDataDirectory(container, configs.get('log.dir'), errors));
  errors.push(...findUnsupportedSetup(container, parse()));
  // With ZooKeeper, -1 requests a generated id.
  if (configs.get('broker.id') === '-1') configs.delete('broker.id');
  const topologyError = findTopologyError(configs, environment, commandLine.isCluster);
  if (topologyError !== undefined) errors.push(topologyError);
  if (!commandLine.isCluster) warnings.push(...capMinInsyncReplicas(configs, commandLine.brokers));
  return { configs, users, errors, warnings };
}

/** Returns the configs in the form of `--set`. */
export function toAssignments(configs: ReadonlyMap<string, string>): string[] {
  return [...configs].map(([name, value]) => `${name}=${value}`);
}

/** Returns the config that a variable names: `_` is `.`, `__` is `_` and `___` is `-`. */
function toConfigName(variable: string): string {
  const listener = BITNAMI_CLIENT_AUTH.exec(variable)?.[1]?.toLowerCase();
  if (listener !== undefined) return `listener.name.${listener}.ssl.client.auth`;
  const name = variable
    .replace(/^KAFKA_(?:CFG_)?/, '')
    .toLowerCase()
    .replaceAll(/_{1,3}/g, ({ length }) => '._-'[length - 1]!);
  // Bitnami's image keeps the underscore in these two listener names.
  return variable.startsWith('KAFKA_CFG_') ? name.replace(/\bsasl\.(ssl|plaintext)\./, 'sasl_$1.') : name;
}

/**
 * Returns the value of each config that a variable sets, and a warning for each variable that names no
 * config. If ignoring such a variable would admit more clients, it is added to `errors` instead.
 */
function readVariables(environment: Environment, errors: string[]) {
  const variables = new Map<string, { readonly variable: string; readonly value: string }>();
  for (const [variable, name] of Object.entries(ALIASES)) {
    const value = environment[variable];
    if (value) variables.set(name, { variable, value });
  }
  const appliedElsewhere = [...Object.keys(ALIASES), ...CREDENTIAL_VARIABLES, ...BITNAMI_VARIABLES];
  const warnings: string[] = [];
  for (const [variable, value = ''] of Object.entries(environment)) {
    if (!variable.startsWith('KAFKA_') || appliedElsewhere.includes(variable) || JVM_VARIABLE.test(variable))
      continue;
    const name = toConfigName(variable);
    // The topology check reads zookeeper.connect. The config parser then reports it as unknown.
    if (findBrokerDefinition(name) !== undefined || isProviderConfig(name) || name === 'zookeeper.connect') {
      // Compose passes an undefined ${VARIABLE} as an empty value.
      if (value === '') continue;
      const other = variables.get(name);
      // Which of the two applies depends on the image, so neither is a safe choice.
      if (other !== undefined && other.value !== value && findBrokerDefinition(name)?.supported === true)
        errors.push(`${other.variable} and ${variable} set ${name} to different values. Remove one of them.`);
      variables.set(name, { variable, value });
    } else if (variable.includes('_CLIENT_AUTH') && value.toLowerCase() === 'required') {
      errors.push(
        `The variable ${variable} requires client certificates, but ${name} is not a broker config. Set ` +
          'KAFKA_SSL_CLIENT_AUTH or KAFKA_LISTENER_NAME_<NAME>_SSL_CLIENT_AUTH, with __ for each _ in the name.',
      );
    } else if (!SERVICE_LINK.test(variable) && !SERVICE_URL.test(value)) {
      warnings.push(`The variable ${variable} has no effect, because ${name} is not a broker config.`);
    }
  }
  return { variables, warnings };
}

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
