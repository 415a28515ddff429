// The resolved, typed config of one topic, which partitions, logs and produce validation use.
import type { ConfigOverrides, MetadataImage } from '../metadata/image/image.ts';
import type { LogConfig } from '../storage/partition-log.ts';
import type { BrokerConfig } from './broker-config.ts';
import type { ConfigDefinition, ConfigValue } from './config-definition.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { parseConfigValue } from './config-value.ts';
import { TOPIC_CONFIG_DEFS } from './definitions/all-configs.ts';
import { INTERNAL_TOPICS, SHARE_STATE_TOPIC } from './internal-topics.ts';
import { brokerLayers, resolveConfig, type ResolvedConfig, TOPIC_SYNONYMS } from './resolve-config.ts';

// Forces safe values for the configs of internal topics, regardless of topic and broker configs. These topics
// hold the state of all groups and transactions. A wrong `retention.ms` would lose offsets, and a wrong
// `max.message.bytes` would block commits. Other configs apply as usual.

/** Kafka's default for `message.max.bytes`. The coordinators are tested with batches of this size. */
const MIN_BATCH_BYTES = 1_048_588;

/**
 * @param compacts false for a topic whose records depend on earlier ones. Its coordinator deletes obsolete
 *   records.
 */
export function internalTopicConfig(config: TopicConfig, compacts: boolean): TopicConfig {
  return {
    ...config,
    log: { ...config.log, deletes: false, compacts },
    cleanupPolicy: new Set([compacts ? 'compact' : 'delete']),
    maxMessageBytes: Math.max(config.maxMessageBytes, MIN_BATCH_BYTES),
  };
}

export interface TopicConfig {
  /** The configs that the log storage needs. */
  readonly log: LogConfig;
  readonly maxMessageBytes: number;
  /** Limit on one record of a compressed batch, after decompression. */
  readonly maxDecompressedMessageBytes: number;
  readonly messageTimestampType: 'CreateTime' | 'LogAppendTime';
  /** `Number.MAX_SAFE_INTEGER` means unlimited. */
  readonly messageTimestampBeforeMaxMs: number;
  /** `Number.MAX_SAFE_INTEGER` means unlimited. */
  readonly messageTimestampAfterMaxMs: number;
  readonly minInsyncReplicas: number;
  readonly compressionType: 'producer' | 'uncompressed' | 'gzip' | 'snappy' | 'lz4' | 'zstd';
  readonly compressionGzipLevel: number;
  readonly compressionLz4Level: number;
  readonly compressionZstdLevel: number;
  readonly cleanupPolicy: ReadonlySet<'delete' | 'compact'>;
  readonly uncleanLeaderElectionEnable: boolean;
  readonly acceptsDeadLetters: boolean;
}

/**
 * Returns the config of `topic` in `image`. A topic that does not exist gets the defaults.
 *
 * @param brokerId the broker whose dynamic configs apply. Default: the first broker of the process.
 */
export function getTopicConfig(
  image: MetadataImage,
  brokerConfig: BrokerConfig,
  topic: string,
  brokerId?: number,
): TopicConfig {
  const config = buildTopicConfig(image.topicConfigs.get(topic), brokerLayers(image, brokerConfig, brokerId));
  return INTERNAL_TOPICS.has(topic) ? internalTopicConfig(config, topic !== SHARE_STATE_TOPIC) : config;
}

/**
 * Returns a cached version of `getTopicConfig` for many topics. Topics with equal overrides share one result.
 */
export function createTopicConfigLookup(
  image: MetadataImage,
  brokerConfig: BrokerConfig,
): (topic: string) => TopicConfig {
  const cache = new Map<string, TopicConfig>();
  return (topic) => {
    if (INTERNAL_TOPICS.has(topic)) return getTopicConfig(image, brokerConfig, topic);
    const key = JSON.stringify([...(image.topicConfigs.get(topic) ?? [])]);
    const config = cache.get(key) ?? getTopicConfig(image, brokerConfig, topic);
    cache.set(key, config);
    return config;
  };
}

export function buildTopicConfig(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): TopicConfig {
  const value = (name: string): ConfigValue => getTopicConfigValue(name, overrides, layers);
  const number = (name: string): number => value(name) as number;
  const policy = new Set(value('cleanup.policy') as readonly ('delete' | 'compact')[]);
  return {
    log: {
      segmentBytes: segmentBytes(overrides, layers, number('segment.bytes')),
      segmentMs: number('segment.ms'),
      segmentJitterMs: number('segment.jitter.ms'),
      segmentIndexBytes: number('segment.index.bytes'),
      indexIntervalBytes: number('index.interval.bytes'),
      // In the broker configs, any negative number means unlimited.
      retentionMs: Math.max(-1, number('retention.ms')),
      retentionBytes: Math.max(-1, number('retention.bytes')),
      fileDeleteDelayMs: number('file.delete.delay.ms'),
      deletes: policy.has('delete'),
      compacts: policy.has('compact'),
      deleteRetentionMs: number('delete.retention.ms'),
      minCompactionLagMs: number('min.compaction.lag.ms'),
      maxCompactionLagMs: number('max.compaction.lag.ms'),
      minCleanableDirtyRatio: number('min.cleanable.dirty.ratio'),
    },
    maxMessageBytes: number('max.message.bytes'),
    maxDecompressedMessageBytes: number('max.decompressed.message.bytes'),
    messageTimestampType: value('message.timestamp.type') as TopicConfig['messageTimestampType'],
    messageTimestampBeforeMaxMs: number('message.timestamp.before.max.ms'),
    messageTimestampAfterMaxMs: number('message.timestamp.after.max.ms'),
    minInsyncReplicas: number('min.insync.replicas'),
    compressionType: value('compression.type') as TopicConfig['compressionType'],
    compressionGzipLevel: number('compression.gzip.level'),
    compressionLz4Level: number('compression.lz4.level'),
    compressionZstdLevel: number('compression.zstd.level'),
    cleanupPolicy: policy,
    uncleanLeaderElectionEnable: value('unclean.leader.election.enable') as boolean,
    acceptsDeadLetters: value('errors.deadletterqueue.group.enable') as boolean,
  };
}

/** Resolves a single topic config, which is cheaper than resolving all of them. */
export function getTopicConfigValue(
  name: string,
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): ConfigValue {
  const definition = TOPIC_CONFIG_DEFS.get(name) as ConfigDefinition;
  return (resolveTopicConfig(definition, overrides, layers) as ResolvedConfig).value;
}

export function resolveTopicConfig(
  definition: ConfigDefinition,
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const topicOverrides = { configs: overrides, source: ConfigSource.DYNAMIC_TOPIC_CONFIG };
  return resolveConfig(definition, topicOverrides, TOPIC_SYNONYMS.get(definition.name) ?? [], layers);
}

/**
 * As in Kafka, `internal.segment.bytes` overrides `segment.bytes` and has a lower minimum. Tests use it to
 * roll segments quickly.
 */
function segmentBytes(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
  fallback: number,
): number {
  const internal = resolveTopicConfig(
    TOPIC_CONFIG_DEFS.get('internal.segment.bytes') as ConfigDefinition,
    overrides,
    layers,
  );
  return internal === undefined ? fallback : (internal.value as number);
}

/**
 * Validates a topic's configs, individually and in combination, and returns all errors with Kafka's messages.
 * Kafka reports the first as INVALID_CONFIG.
 *
 * @param layers the broker configs, which provide the values that the topic does not override
 */
export function validateTopicConfigs(
  configs: ConfigOverrides,
  layers: readonly BrokerConfigLayer[],
): string[] {
  const errors: string[] = [];
  for (const [name, text] of configs) {
    const definition = TOPIC_CONFIG_DEFS.get(name);
    if (definition === undefined) {
      errors.push(`Unknown topic config name: ${name}`);
      continue;
    }
    const parsed = parseConfigValue(definition, text);
    if ('error' in parsed) {
      errors.push(parsed.error);
    } else if (name === 'remote.storage.enable' && parsed.value === true) {
      errors.push(
        'Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.',
      );
    }
  }
  if (errors.length === 0) {
    const minCompactionLagMs = getTopicConfigValue('min.compaction.lag.ms', configs, layers) as number;
    const maxCompactionLagMs = getTopicConfigValue('max.compaction.lag.ms', configs, layers) as number;
    if (minCompactionLagMs > maxCompactionLagMs) {
      errors.push(
        `conflict topic config setting min.compaction.lag.ms (${minCompactionLagMs}) > max.compaction.lag.ms (${maxCompactionLagMs})`,
      );
    }
  }
  return errors;
}
