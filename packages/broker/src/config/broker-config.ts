// Parses server.properties and `--set` into the broker's typed config, and reports all errors together.
//
//     file text, key=value ... -> originals (text by name) -> validated -> BrokerConfig
//
// `withDynamicConfigs` applies dynamic broker configs (KIP-226) on top of it. topic-config.ts applies topic
// overrides.
import type { Environment } from '@moldau/primitives/config-providers.ts';
import { parseProperties } from '@moldau/primitives/properties.ts';
import type { ConfigOverrides } from '../metadata/image/image.ts';
import type { CleanerConfig } from '../storage/compaction/compactor.ts';
import type { JumpLimits } from '../storage/time/jump-guard.ts';
import type { ConfigValue } from './config-definition.ts';
import { ConfigValues, findBrokerDefinition } from './config-lookup.ts';
import { ConfigPlaceholders, isProviderConfig } from './config-placeholders.ts';
import { parseConfigValue } from './config-value.ts';
import { consumerBrokerConfig, type ConsumerBrokerConfig } from './consumer-group-config.ts';
import { type ListenerConfig, parseListeners, selectInterBrokerListener } from './listeners.ts';
import { streamsBrokerConfig, type StreamsBrokerConfig } from './streams-group-config.ts';

// The broker-wide share group configs (KIP-932), which a group cannot override.

export interface ShareBrokerConfig {
  /** `group.share.max.share.sessions` */
  readonly maxSessions: number;
  /** `group.share.max.size`: the maximum number of members per group. */
  readonly maxGroupSize: number;
  readonly updatesPerSnapshot: number;
  readonly pruneIntervalMs: number;
  readonly topicNumPartitions: number;
  readonly topicReplicationFactor: number;
  readonly topicMinIsr: number;
  readonly topicSegmentBytes: number;
  /** `errors.deadletterqueue.topic.name.prefix` */
  readonly deadLetterPrefix: string;
  /** `errors.deadletterqueue.auto.create.topics.enable` */
  readonly createsDeadLetterTopics: boolean;
}

export const shareBrokerConfig = (values: ConfigValues): ShareBrokerConfig => ({
  maxSessions: values.number('group.share.max.share.sessions'),
  maxGroupSize: values.number('group.share.max.size'),
  updatesPerSnapshot: values.number('share.coordinator.snapshot.update.records.per.snapshot'),
  pruneIntervalMs: values.number('share.coordinator.state.topic.prune.interval.ms'),
  topicNumPartitions: values.number('share.coordinator.state.topic.num.partitions'),
  topicReplicationFactor: values.number('share.coordinator.state.topic.replication.factor'),
  topicMinIsr: values.number('share.coordinator.state.topic.min.isr'),
  topicSegmentBytes: values.number('share.coordinator.state.topic.segment.bytes'),
  deadLetterPrefix: values.text('errors.deadletterqueue.topic.name.prefix') ?? '',
  createsDeadLetterTopics: values.boolean('errors.deadletterqueue.auto.create.topics.enable'),
});

// The configs of delegation tokens (KIP-48).

export interface DelegationTokenConfig {
  /** `delegation.token.secret.key`. Undefined disables delegation tokens. */
  readonly secretKey: string | undefined;
  /** The maximum lifetime of a token, regardless of renewals. */
  readonly maxLifetimeMs: number;
  /** The time after which a token expires unless it is renewed. */
  readonly expiryMs: number;
}

export const delegationTokenConfig = (values: ConfigValues): DelegationTokenConfig => ({
  secretKey: values.text('delegation.token.secret.key') ?? undefined,
  maxLifetimeMs: values.number('delegation.token.max.lifetime.ms'),
  expiryMs: values.number('delegation.token.expiry.time.ms'),
});

export interface BrokerConfig {
  /** The static configs as text, with placeholders resolved. */
  readonly originals: ReadonlyMap<string, string>;
  /** Resolves placeholders in dynamic configs. */
  readonly placeholders: ConfigPlaceholders;

  readonly nodeId: number;
  /** True if the operator set the id. Cluster mode then does not assign a different one. */
  readonly nodeIdIsSet: boolean;
  readonly brokerRack: string | null;
  /** The client and inter-broker listeners, in the order of `listeners`. Never empty. */
  readonly listeners: readonly ListenerConfig[];
  /** The inter-broker listener. */
  readonly peerListener: ListenerConfig;
  /** The value of `log.dirs` or `log.dir`, or undefined if neither is set. */
  readonly logDir: string | undefined;

  readonly autoCreateTopicsEnable: boolean;
  readonly autoLeaderRebalanceEnable: boolean;
  readonly deleteTopicEnable: boolean;
  readonly numPartitions: number;
  readonly defaultReplicationFactor: number;
  readonly maxPartitions: number;
  readonly maxPartitionsPerRequest: number;

  readonly logRetentionCheckIntervalMs: number;
  readonly cleaner: CleanerConfig;
  readonly producerIdExpirationMs: number;
  readonly transactionPartitionVerification: boolean;
  readonly producerIdExpirationCheckIntervalMs: number;
  readonly metadataSnapshotAfterBytes: number;
  readonly clockJump: JumpLimits;
  readonly replicaReplaceDelayMs: number;
  readonly clusterDeletionGraceMs: number;
  readonly clusterGcIntervalMs: number;

  readonly quotaWindowNum: number;
  readonly quotaWindowSizeSeconds: number;
  readonly controllerQuotaWindowNum: number;
  readonly controllerQuotaWindowSizeSeconds: number;

  readonly maxConnections: number;
  readonly maxConnectionsPerIp: number;
  /** Overrides `maxConnectionsPerIp` for individual addresses. */
  readonly maxConnectionsPerIpOverrides: ReadonlyMap<string, number>;
  readonly maxConnectionsPerUser: number;
  /** New connections per second. */
  readonly maxConnectionCreationRate: number;
  /** -1 disables the idle timeout. */
  readonly connectionsMaxIdleMs: number;
  readonly socketRequestMaxBytes: number;
  /** The maximum request size before the client has authenticated. */
  readonly saslServerMaxReceiveSize: number;
  readonly connectionFailedAuthenticationDelayMs: number;
  readonly telemetryMaxBytes: number;
  /** -1 derives the limit from `memoryMaxBytes`. */
  readonly queuedMaxRequestBytes: number;
  /** -1 derives the limit from the machine's memory. See resources/memory-budget.ts. */
  readonly memoryMaxBytes: number;
  readonly maxArrayLength: number;
  readonly maxDescribedConfigBytes: number;

  readonly fetchMaxBytes: number;
  readonly maxIncrementalFetchSessionCacheSlots: number;
  readonly maxWaitingFetches: number;
  readonly maxRequestPartitionSizeLimit: number;

  readonly groupInitialRebalanceDelayMs: number;
  readonly groupMinSessionTimeoutMs: number;
  readonly groupMaxSessionTimeoutMs: number;
  readonly groupMaxSize: number;
  readonly groupRebalanceProtocols: readonly string[];
  readonly groupMaxGroupsPerPartition: number;
  readonly groupMaxMemberMetadataBytes: number;
  readonly groupMaxPendingMembers: number;
  readonly groupMaxPendingRequests: number;

  readonly offsetMetadataMaxBytes: number;
  readonly offsetsRetentionMs: number;
  readonly offsetsRetentionCheckIntervalMs: number;
  readonly offsetsTopicNumPartitions: number;
  readonly offsetsTopicReplicationFactor: number;
  readonly offsetsTopicSegmentBytes: number;

  /** True if an authorizer is configured, so that ACLs are enforced. */
  readonly authorizerEnabled: boolean;
  /** Principals in the form `User:name`. */
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;

  readonly tokens: DelegationTokenConfig;

  readonly transactionMaxTimeoutMs: number;
  readonly transactionAbortTimedOutIntervalMs: number;
  readonly transactionalIdExpirationMs: number;
  readonly transactionRemoveExpiredIntervalMs: number;
  readonly transactionTwoPhaseCommitEnable: boolean;
  readonly transactionTopicNumPartitions: number;
  readonly transactionTopicReplicationFactor: number;
  readonly transactionTopicMinIsr: number;
  readonly transactionTopicSegmentBytes: number;
  readonly transactionMaxIdsPerPartition: number;
  readonly transactionMaxPendingRequests: number;

  readonly share: ShareBrokerConfig;
  readonly consumer: ConsumerBrokerConfig;
  readonly streams: StreamsBrokerConfig;
}

export interface BrokerConfigResult {
  /** Valid only if there are no errors. An invalid value is replaced by its default. */
  readonly config: BrokerConfig;
  /** One message per invalid config. */
  readonly errors: readonly string[];
  /** One message per unknown or ignored config. */
  readonly warnings: readonly string[];
}

/**
 * Parses the static broker config.
 *
 * @param file the text of server.properties, or '' if there is none
 * @param sets `key=value` overrides, which take precedence over the file
 * @param environment the variables that an `env` config provider reads
 */
export function parseBrokerConfig(
  file: string,
  sets: readonly string[],
  environment: Environment = {},
): BrokerConfigResult {
  const properties = parseProperties(file);
  const errors = properties.errors.map((message) => `Invalid config file, ${message}.`);
  const originals = new Map(properties.entries.map(({ key, value }) => [key, value]));
  for (const set of sets) {
    const equals = set.indexOf('=');
    if (equals <= 0) {
      errors.push(`--set ${set}: expected the form key=value.`);
    } else {
      originals.set(set.slice(0, equals).trim(), set.slice(equals + 1));
    }
  }
  originals.delete('');
  const placeholders = new ConfigPlaceholders(originals, environment);
  const resolved = placeholders.resolve(originals);
  errors.push(...placeholders.errors, ...resolved.errors);
  return brokerConfigFromMap(resolved.configs, errors, placeholders);
}

/** Like `parseBrokerConfig`, for a map of configs whose placeholders are already resolved. */
export function brokerConfigFromMap(
  originals: ReadonlyMap<string, string>,
  earlierErrors: readonly string[] = [],
  placeholders = new ConfigPlaceholders(new Map(), {}),
): BrokerConfigResult {
  const errors = [...earlierErrors];
  const warnings: string[] = [];
  const values = new Map<string, ConfigValue>();
  for (const [name, text] of originals) {
    const definition = findBrokerDefinition(name);
    if (definition === undefined) {
      if (isProviderConfig(name)) continue;
      warnings.push(`The config ${name} is unknown and has no effect.`);
      continue;
    }
    const parsed = parseConfigValue(definition, text);
    if ('error' in parsed) {
      errors.push(parsed.error);
      continue;
    }
    values.set(name, parsed.value);
    if (!definition.supported) {
      warnings.push(`The config ${name} is accepted for compatibility with Kafka, but has no effect.`);
    }
  }
  return {
    config: { ...toTypedConfig(new ConfigValues(values, errors)), originals, placeholders },
    errors,
    warnings,
  };
}

/**
 * Returns the config with dynamic broker configs applied.
 *
 * @param overrides in increasing precedence: the cluster-wide defaults (`image.brokerConfigs.get('')`), then
 *   the broker's own
 */
export function withDynamicConfigs(
  config: BrokerConfig,
  ...overrides: readonly (ConfigOverrides | undefined)[]
): BrokerConfig {
  return overrides.some((configs) => configs !== undefined)
    ? applyDynamicConfigs(config, overrides).config
    : config;
}

/** Like `withDynamicConfigs`, but also returns the errors of the resulting configuration. */
export function applyDynamicConfigs(
  { originals, placeholders }: BrokerConfig,
  overrides: readonly (ConfigOverrides | undefined)[],
): Omit<BrokerConfigResult, 'warnings'> {
  const resolved = overrides
    .filter((configs) => configs !== undefined)
    .map((configs) => placeholders.resolve(configs));
  const dynamic = resolved
    .flatMap(({ configs }) => [...configs])
    .filter(([name]) => (findBrokerDefinition(name)?.dynamic ?? 'read-only') !== 'read-only');
  const unresolved = resolved.flatMap(({ errors }) => errors);
  const { config, errors } = brokerConfigFromMap(
    new Map([...originals, ...dynamic]),
    unresolved,
    placeholders,
  );
  return { config: { ...config, originals }, errors };
}

function toTypedConfig(values: ConfigValues): Omit<BrokerConfig, 'originals' | 'placeholders'> {
  validateCombinations(values);
  return {
    ...identityAndListeners(values),
    autoCreateTopicsEnable: values.boolean('auto.create.topics.enable'),
    autoLeaderRebalanceEnable: values.boolean('auto.leader.rebalance.enable'),
    deleteTopicEnable: values.boolean('delete.topic.enable'),
    numPartitions: values.number('num.partitions'),
    defaultReplicationFactor: values.number('default.replication.factor'),
    maxPartitions: values.number('moldau.max.partitions'),
    maxPartitionsPerRequest: values.number('moldau.max.partitions.per.request'),
    logRetentionCheckIntervalMs: values.number('log.retention.check.interval.ms'),
    cleaner: {
      enabled: values.boolean('log.cleaner.enable'),
      dedupeBufferBytes: values.number('log.cleaner.dedupe.buffer.size'),
      dedupeLoadFactor: values.number('log.cleaner.io.buffer.load.factor'),
      ioBytesPerSecond: values.number('log.cleaner.io.max.bytes.per.second'),
      backoffMs: values.number('log.cleaner.backoff.ms'),
    },
    producerIdExpirationMs: values.number('producer.id.expiration.ms'),
    transactionPartitionVerification: values.boolean('transaction.partition.verification.enable'),
    producerIdExpirationCheckIntervalMs: values.number('producer.id.expiration.check.interval.ms'),
    metadataSnapshotAfterBytes: values.number('moldau.metadata.snapshot.after.bytes'),
    clockJump: {
      thresholdMs: values.number('moldau.clock.jump.threshold.ms'),
      delayMs: values.number('moldau.clock.jump.delay.ms'),
    },
    replicaReplaceDelayMs: values.number('moldau.replica.replace.delay.ms'),
    clusterDeletionGraceMs: values.number('moldau.cluster.deletion.grace.ms'),
    clusterGcIntervalMs: values.number('moldau.cluster.gc.interval.ms'),
    quotaWindowNum: values.number('quota.window.num'),
    quotaWindowSizeSeconds: values.number('quota.window.size.seconds'),
    controllerQuotaWindowNum: values.number('controller.quota.window.num'),
    controllerQuotaWindowSizeSeconds: values.number('controller.quota.window.size.seconds'),
    maxConnections: values.number('max.connections'),
    maxConnectionsPerIp: values.number('max.connections.per.ip'),
    maxConnectionsPerIpOverrides: connectionOverrides(values),
    maxConnectionsPerUser: values.number('moldau.max.connections.per.user'),
    maxConnectionCreationRate: values.number('max.connection.creation.rate'),
    connectionsMaxIdleMs: values.number('connections.max.idle.ms'),
    socketRequestMaxBytes: values.number('socket.request.max.bytes'),
    saslServerMaxReceiveSize: values.number('sasl.server.max.receive.size'),
    connectionFailedAuthenticationDelayMs: values.number('connection.failed.authentication.delay.ms'),
    telemetryMaxBytes: values.number('telemetry.max.bytes'),
    queuedMaxRequestBytes: values.number('queued.max.request.bytes'),
    memoryMaxBytes: values.number('moldau.memory.max.bytes'),
    maxArrayLength: values.number('moldau.max.array.length'),
    maxDescribedConfigBytes: values.number('moldau.max.described.config.bytes'),
    fetchMaxBytes: values.number('fetch.max.bytes'),
    maxIncrementalFetchSessionCacheSlots: values.number('max.incremental.fetch.session.cache.slots'),
    maxWaitingFetches: values.number('moldau.max.waiting.fetches'),
    maxRequestPartitionSizeLimit: values.number('max.request.partition.size.limit'),
    groupInitialRebalanceDelayMs: values.number('group.initial.rebalance.delay.ms'),
    groupMinSessionTimeoutMs: values.number('group.min.session.timeout.ms'),
    groupMaxSessionTimeoutMs: values.number('group.max.session.timeout.ms'),
    groupRebalanceProtocols: values.list('group.coordinator.rebalance.protocols'),
    groupMaxSize: values.number('group.max.size'),
    groupMaxGroupsPerPartition: values.number('moldau.group.max.groups.per.partition'),
    groupMaxMemberMetadataBytes: values.number('moldau.group.max.member.metadata.bytes'),
    groupMaxPendingMembers: values.number('moldau.group.max.pending.members'),
    groupMaxPendingRequests: values.number('moldau.group.max.pending.requests'),
    offsetMetadataMaxBytes: values.number('offset.metadata.max.bytes'),
    offsetsRetentionMs: values.number('offsets.retention.minutes') * 60_000,
    offsetsRetentionCheckIntervalMs: values.number('offsets.retention.check.interval.ms'),
    offsetsTopicNumPartitions: values.number('offsets.topic.num.partitions'),
    offsetsTopicReplicationFactor: values.number('offsets.topic.replication.factor'),
    offsetsTopicSegmentBytes: values.number('offsets.topic.segment.bytes'),
    share: shareBrokerConfig(values),
    consumer: consumerBrokerConfig(values),
    tokens: delegationTokenConfig(values),
    streams: streamsBrokerConfig(values),
    ...authorization(values),
    ...transactions(values),
  };
}

/** Parses comma-separated ADDRESS:NUMBER pairs. */
function connectionOverrides(values: ConfigValues): ReadonlyMap<string, number> {
  const pairs = (values.text('max.connections.per.ip.overrides') ?? '')
    .split(',')
    .filter((pair) => pair.trim() !== '');
  return new Map(
    pairs.map((pair) => {
      const [, address = '', count = ''] = /^\s*(.+):\s*(\d+)\s*$/.exec(pair) ?? [];
      values.require(
        address !== '',
        `max.connections.per.ip.overrides: ${pair.trim()} must have the form address:number, separated by commas.`,
      );
      return [address.trim(), Number(count)];
    }),
  );
}

/** Kafka's built-in authorizers for KRaft and for ZooKeeper. */
const AUTHORIZERS: readonly string[] = [
  'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'kafka.security.authorizer.AclAuthorizer',
];

function authorization(values: ConfigValues) {
  const name = values.text('authorizer.class.name') ?? '';
  values.require(
    name === '' || AUTHORIZERS.includes(name),
    `authorizer.class.name ${name} is not supported. Set it to ${AUTHORIZERS[0]}, or leave it ` +
      'empty to disable authorization.',
  );
  const superUsers = (values.text('super.users') ?? '')
    .split(';')
    .map((user) => user.trim())
    .filter((user) => user !== '');
  for (const user of superUsers)
    values.require(
      user.includes(':'),
      `super.users: ${user} must have the form User:name, separated by semicolons.`,
    );
  return {
    authorizerEnabled: name !== '',
    superUsers: new Set(superUsers),
    allowEveryoneIfNoAclFound: values.boolean('allow.everyone.if.no.acl.found'),
  };
}

function transactions(values: ConfigValues) {
  return {
    transactionMaxTimeoutMs: values.number('transaction.max.timeout.ms'),
    transactionAbortTimedOutIntervalMs: values.number(
      'transaction.abort.timed.out.transaction.cleanup.interval.ms',
    ),
    transactionalIdExpirationMs: values.number('transactional.id.expiration.ms'),
    transactionRemoveExpiredIntervalMs: values.number(
      'transaction.remove.expired.transaction.cleanup.interval.ms',
    ),
    transactionTwoPhaseCommitEnable: values.boolean('transaction.two.phase.commit.enable'),
    transactionTopicNumPartitions: values.number('transaction.state.log.num.partitions'),
    transactionTopicReplicationFactor: values.number('transaction.state.log.replication.factor'),
    transactionTopicMinIsr: values.number('transaction.state.log.min.isr'),
    transactionTopicSegmentBytes: values.number('transaction.state.log.segment.bytes'),
    transactionMaxIdsPerPartition: values.number('moldau.transaction.max.ids.per.partition'),
    transactionMaxPendingRequests: values.number('moldau.transaction.max.pending.requests'),
  };
}

/** Parses the broker's id, rack, listeners and log dir. */
function identityAndListeners(
  values: ConfigValues,
): Pick<BrokerConfig, 'nodeId' | 'nodeIdIsSet' | 'brokerRack' | 'listeners' | 'peerListener' | 'logDir'> {
  const listeners = parseListeners(values);
  const logDirs = values.list(values.isSet('log.dirs') ? 'log.dirs' : 'log.dir');
  values.require(
    logDirs.length === 1,
    `log.dirs lists ${logDirs.length} directories, but only one is supported.`,
  );
  const usesBrokerId = values.isSet('broker.id') && !values.isSet('node.id');
  return {
    nodeId: values.number(usesBrokerId ? 'broker.id' : 'node.id'),
    nodeIdIsSet: values.isSet('node.id') || values.isSet('broker.id'),
    brokerRack: values.text('broker.rack'),
    listeners,
    peerListener: selectInterBrokerListener(listeners, values),
    logDir: values.isSet('log.dirs') || values.isSet('log.dir') ? logDirs[0] : undefined,
  };
}

/** Applies Kafka's checks of config combinations. */
function validateCombinations(values: ConfigValues): void {
  const number = (name: string): number => values.number(name);
  if (values.isSet('broker.id') && values.isSet('node.id')) {
    values.require(number('broker.id') === number('node.id'), 'broker.id and node.id must be the same.');
  } else if (values.isSet('broker.id')) {
    values.require(
      number('broker.id') >= 0,
      'Invalid value for configuration broker.id: Value must be at least 0',
    );
  }
  for (const name of ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours']) {
    values.require(number(name) !== 0, `${name} must be unlimited (-1) or, equal or greater than 1`);
  }
  values.require(
    number('log.cleaner.min.compaction.lag.ms') <= number('log.cleaner.max.compaction.lag.ms'),
    `conflict topic config setting log.cleaner.min.compaction.lag.ms (${number('log.cleaner.min.compaction.lag.ms')}) > log.cleaner.max.compaction.lag.ms (${number('log.cleaner.max.compaction.lag.ms')})`,
  );
  values.require(
    number('group.min.session.timeout.ms') <= number('group.max.session.timeout.ms'),
    'group.min.session.timeout.ms must be less than or equal to group.max.session.timeout.ms',
  );
  values.require(
    values.list('group.coordinator.rebalance.protocols').includes('classic'),
    "group.coordinator.rebalance.protocols must include 'classic'. Disabling the classic protocol is not supported.",
  );
  const queued = number('queued.max.request.bytes');
  values.require(
    queued <= 0 || queued >= number('socket.request.max.bytes'),
    'queued.max.request.bytes must be larger or equal to socket.request.max.bytes',
  );
  values.require(
    number('max.connections.per.ip') > 0 || values.text('max.connections.per.ip.overrides') !== '',
    'max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.',
  );
  values.require(number('default.replication.factor') >= 1, 'default.replication.factor must be at least 1');
}
