// Builds and validates the resolved, typed config of one topic. Partitions, logs and produce validation read
// this config.
//
// Internal topics hold the state of all groups and transactions, so some topic and broker configs must not
// affect them. Their cleanup policy is fixed and retention never deletes their records, because a wrong
// `retention.ms` would lose offsets. Their `max.message.bytes` has a lower bound, because a small value would
// block commits. Other configs apply as usual.
import { closestName } from '@moldau/primitives';
import type { SchemaRules } from '@moldau/protocol/records/schema-validator';
import type { ConfigOverrides, MetadataImage } from '../metadata-image/image.ts';
import { compactionPeriodMs, retentionPeriodMs, retentionRollBytes } from '../storage/deadlines.ts';
import type { LogConfig } from '../storage/partition-log.ts';
import type { BrokerConfig } from './broker-config.ts';
import { type ConfigDefinition, type ConfigLookup, type ConfigOf, readTable } from './config-definition.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { parseConfigValue } from './config-value.ts';
import { TOPIC_CONFIG_DEFS } from './definitions/all-configs.ts';
import { OTHER_TOPIC_CONFIGS, TOPIC_CONFIGS } from './definitions/topic-configs.ts';
import { INTERNAL_TOPICS, SHARE_STATE_TOPIC } from './internal-topics.ts';
import { brokerLayers, resolveConfig, type ResolvedConfig } from './resolve-config.ts';
import { findSchemaRulesError, readSchemaRules, type RulesTarget } from './schema-rules.ts';

/**
 * The lowest `max.message.bytes` of an internal topic. It is Kafka's default, and the coordinators are tested
 * with batches of this size.
 */
const MIN_BATCH_BYTES = 1_048_588;

export interface TopicConfig extends ConfigOf<typeof TOPIC_CONFIGS> {
  /** The configs of the storage layer. */
  readonly log: LogConfig;
  /** Undefined if the topic validates no schemas. */
  readonly schemaRules: SchemaRules | undefined;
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
  const overrides = image.topicConfigs.get(topic);
  const layers = brokerLayers(image, brokerConfig, brokerId);
  return INTERNAL_TOPICS.has(topic)
    ? buildInternalTopicConfig(overrides, layers, topic !== SHARE_STATE_TOPIC)
    : buildTopicConfig(overrides, layers);
}

/**
 * Returns a function that works like `getTopicConfig` but caches its results. Non-internal topics with equal
 * overrides share one config object.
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

/** @param policy replaces `cleanup.policy` for the log */
export function buildTopicConfig(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
  policy?: Pick<LogConfig, 'deletes' | 'compacts'>,
): TopicConfig {
  const lookup: ConfigLookup = (definition) => resolveTopicConfig(definition, overrides, layers)?.value;
  const config = readTable(TOPIC_CONFIGS, lookup);
  const isSet = ({ definition }: { readonly definition: ConfigDefinition }): boolean =>
    (resolveTopicConfig(definition, overrides, layers)?.source ?? ConfigSource.DEFAULT_CONFIG) !==
    ConfigSource.DEFAULT_CONFIG;
  const log = {
    ...config.log,
    segmentBytes: OTHER_TOPIC_CONFIGS.internalSegmentBytes.read(lookup) ?? config.log.segmentBytes,
    deletes: config.cleanupPolicy.has('delete'),
    compacts: config.cleanupPolicy.has('compact'),
    ...policy,
  };
  // A segment config that someone has set keeps Kafka's meaning. Only the defaults follow the retention.
  const hasSegmentBytes =
    isSet(TOPIC_CONFIGS.log.segmentBytes) || log.segmentBytes !== config.log.segmentBytes;
  return {
    ...config,
    log: {
      ...log,
      isDefaultRetention: !isSet(TOPIC_CONFIGS.log.retentionMs),
      rollBytes: hasSegmentBytes ? Infinity : retentionRollBytes(log),
      segmentMs: isSet(TOPIC_CONFIGS.log.segmentMs)
        ? log.segmentMs
        : Math.min(log.segmentMs, retentionPeriodMs(log), compactionPeriodMs(log)),
    },
    schemaRules: readSchemaRules(lookup),
  };
}

export function resolveTopicConfig(
  definition: ConfigDefinition,
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const topicOverrides = { configs: overrides, source: ConfigSource.DYNAMIC_TOPIC_CONFIG };
  return resolveConfig(definition, topicOverrides, layers);
}

/**
 * Validates a topic's configs and returns the errors, with Kafka's messages. Combinations of configs are
 * checked only if each config is valid by itself. Kafka reports the first error as INVALID_CONFIG.
 * @param layers the broker configs, which provide the values that the topic does not override
 * @param target the topic and the broker's schema registry. Offline tools omit it.
 */
export function validateTopicConfigs(
  configs: ConfigOverrides,
  layers: readonly BrokerConfigLayer[],
  target?: RulesTarget,
): string[] {
  const errors: string[] = [];
  for (const [name, text] of configs) {
    const definition = TOPIC_CONFIG_DEFS.get(name);
    if (definition === undefined) {
      const intended = closestName(name, [...TOPIC_CONFIG_DEFS.keys()]);
      errors.push(`Unknown topic config name: ${name}${intended ? `. Did you mean ${intended}?` : ''}`);
      continue;
    }
    const parsed = parseConfigValue(definition, text);
    if ('error' in parsed) {
      errors.push(parsed.error);
    } else if (name === OTHER_TOPIC_CONFIGS.remoteStorageEnable.name && parsed.value === true) {
      errors.push(
        'Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.',
      );
    }
  }
  if (errors.length === 0) {
    const { minCompactionLagMs, maxCompactionLagMs } = buildTopicConfig(configs, layers).log;
    if (minCompactionLagMs > maxCompactionLagMs) {
      errors.push(
        `conflict topic config setting min.compaction.lag.ms (${minCompactionLagMs}) > max.compaction.lag.ms (${maxCompactionLagMs})`,
      );
    }
    const lookup: ConfigLookup = (definition) => resolveTopicConfig(definition, configs, layers)?.value;
    const rulesError = findSchemaRulesError(lookup, target);
    if (rulesError !== undefined) errors.push(rulesError);
  }
  return errors;
}

/**
 * Like `buildTopicConfig`, but with the values that are enforced for an internal topic.
 *
 * @param compacts whether the topic is compacted. Pass false if a record of the topic can depend on earlier
 *   records. The topic's coordinator then deletes obsolete records itself.
 */
function buildInternalTopicConfig(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
  compacts: boolean,
): TopicConfig {
  const config = buildTopicConfig(overrides, layers, { deletes: false, compacts });
  return {
    ...config,
    cleanupPolicy: new Set([compacts ? 'compact' : 'delete']),
    maxMessageBytes: Math.max(config.maxMessageBytes, MIN_BATCH_BYTES),
  };
}
