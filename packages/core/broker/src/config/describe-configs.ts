// Implements DescribeConfigs for every resource type, and describes a new topic's configs for the
// CreateTopics response.
//
// A config's synonyms are all sources that could provide its value, in order of precedence. As in Kafka, the
// list omits synonyms that rank above the described config itself. For example, the synonyms of
// `log.retention.hours` omit `log.retention.ms`, although `log.retention.ms` takes precedence.
import { hasPlaceholder } from '@moldau/primitives/config';
import { ErrorCode } from '@moldau/protocol';
import type { ConfigOverrides, MetadataImage } from '../metadata-image/image.ts';
import { validateTopicName } from '../metadata-image/topic-name.ts';
import type { BrokerConfig } from './broker-config.ts';
import { describeBrokerLogger } from './broker-logger-config.ts';
import { type ConfigDefinition, type ConfigType, isSensitive } from './config-definition.ts';
import { findBrokerDefinition, unprefixedName } from './config-lookup.ts';
import {
  type BrokerConfigLayer,
  ConfigResourceType,
  ConfigSource,
  type DescribedConfig,
  type DescribedSynonym,
  toConfigResource,
} from './config-resource.ts';
import {
  BROKER_CONFIG_DEFS,
  CLIENT_METRICS_CONFIG_DEFS,
  GROUP_CONFIG_DEFS,
  TOPIC_CONFIG_DEFS,
} from './definitions/all-configs.ts';
import { NODE_CONFIGS } from './definitions/broker-configs.ts';
import { resolveGroupConfig } from './group-config.ts';
import { errorOutcome, type Outcome, SUCCESS } from './outcome.ts';
import {
  brokerLayers,
  brokerSynonyms,
  resolveBrokerConfig,
  resolveConfig,
  type ResolvedConfig,
} from './resolve-config.ts';
import { resolveTopicConfig } from './topic-config.ts';

const TYPE_CODES: Readonly<Record<ConfigType, number>> = {
  BOOLEAN: 1,
  STRING: 2,
  INT: 3,
  SHORT: 4,
  LONG: 5,
  DOUBLE: 6,
  LIST: 7,
  CLASS: 8,
  PASSWORD: 9,
};
const UNKNOWN_TYPE = 0;

/** Appended to the documentation of configs that are accepted but ignored. */
const IGNORED_NOTE = 'Moldau validates, stores and describes this config, but it has no effect.';

export interface DescribeContext {
  readonly config: BrokerConfig;
  /**
   * The ID of the broker that received the request. That broker describes its own configs and the
   * cluster-wide defaults, but not the configs of other brokers.
   */
  readonly brokerId: number;
  /** The logger's level in lower case. Needed only to describe BROKER_LOGGER resources. */
  readonly logLevel?: string;
  /**
   * Values derived from CLI flags and bound ports, such as `listeners`. They are reported as static configs.
   */
  readonly derivedConfigs?: ReadonlyMap<string, string>;
}

export interface DescribedResource extends Outcome {
  readonly configs: readonly DescribedConfig[];
}

/** Describes all configs of a resource, or only those in `names`, sorted by name. */
export function describeConfigs(
  image: MetadataImage,
  resource: {
    readonly resourceType: number;
    readonly resourceName: string;
    readonly names: readonly string[] | null;
  },
  context: DescribeContext,
): DescribedResource {
  const { resourceName: name } = resource;
  const layers = () => buildLayers(image, context);
  const wanted = resource.names === null || resource.names.length === 0 ? undefined : new Set(resource.names);
  const successResponse = (configs: readonly DescribedConfig[]): DescribedResource => ({
    ...SUCCESS,
    configs: wanted === undefined ? configs : configs.filter((config) => wanted.has(config.name)),
  });
  if (resource.resourceType === ConfigResourceType.BROKER_LOGGER) {
    const loggers = describeBrokerLogger(name, context.brokerId, context.logLevel ?? '');
    return 'errorCode' in loggers ? { ...loggers, configs: [] } : successResponse(loggers);
  }
  switch (toConfigResource(resource.resourceType)) {
    case 'topic': {
      const illegal = validateTopicName(name);
      if (illegal !== undefined) {
        return errorResponse(ErrorCode.INVALID_TOPIC_EXCEPTION, illegal);
      }
      return image.topics.has(name)
        ? successResponse(describeTopic(image.topicConfigs.get(name), layers()))
        : errorResponse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, null);
    }
    case 'group':
      return name === ''
        ? errorResponse(ErrorCode.INVALID_REQUEST, 'Group name must not be empty')
        : successResponse(describeGroup(image.groupConfigs.get(name), layers()));
    case 'client-metrics':
      return name === ''
        ? errorResponse(ErrorCode.INVALID_REQUEST, 'Client metrics subscription name must not be empty')
        : successResponse(describeClientMetrics(image.clientMetricsConfigs.get(name)));
    case 'broker':
      if (name === '') {
        const defaults = layers().find(({ source }) => source === ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG);
        return successResponse(
          redactResolved(describeClusterDefaults(defaults?.configs), image, context.brokerId),
        );
      }
      if (!/^[+-]?\d+$/.test(name)) {
        return errorResponse(ErrorCode.INVALID_REQUEST, `Broker id must be an integer, but it is: ${name}`);
      }
      if (Number(name) !== context.brokerId) {
        return errorResponse(
          ErrorCode.INVALID_REQUEST,
          `Unexpected broker id, expected ${context.brokerId} or empty string, but received ${name}`,
        );
      }
      return successResponse(redactResolved(describeBroker(layers()), image, context.brokerId));
    default:
      return errorResponse(ErrorCode.INVALID_REQUEST, `Unsupported resource type: ${resource.resourceType}`);
  }
}

/** Describes the configs that a topic has with the given overrides. The topic does not need to exist yet. */
export function describeTopic(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): DescribedConfig[] {
  return visibleDefinitions(TOPIC_CONFIG_DEFS.values(), overrides).map((definition) => {
    const resolved = resolveTopicConfig(definition, overrides, layers);
    const overrideSynonyms: DescribedSynonym[] = overrideSynonym(
      definition,
      overrides,
      ConfigSource.DYNAMIC_TOPIC_CONFIG,
    );
    return describe(definition, resolved, [...overrideSynonyms, ...topicSynonyms(definition, layers)], false);
  });
}

function describeGroup(
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): DescribedConfig[] {
  return visibleDefinitions(GROUP_CONFIG_DEFS.values(), overrides).map((definition) => {
    const synonym = definition.synonyms?.[0]?.name;
    const overrideSynonyms = overrideSynonym(definition, overrides, ConfigSource.GROUP_CONFIG);
    const others =
      synonym === undefined
        ? [{ name: definition.name, value: definition.default, source: ConfigSource.DEFAULT_CONFIG }]
        : listSynonyms(synonym, layers);
    return describe(
      definition,
      resolveGroupConfig(definition, overrides, layers),
      [...overrideSynonyms, ...others],
      false,
    );
  });
}

/**
 * Describes the configs of a client metrics subscription. They have no broker-level fallback, so the only
 * synonym is the subscription's own value.
 */
function describeClientMetrics(overrides: ConfigOverrides | undefined): DescribedConfig[] {
  return [...CLIENT_METRICS_CONFIG_DEFS.values()].map((definition) => {
    const subscription = { configs: overrides, source: ConfigSource.CLIENT_METRICS_CONFIG };
    const resolved = resolveConfig(definition, subscription, []);
    const isOverridden = resolved?.source === subscription.source;
    const synonyms = isOverridden
      ? [{ name: definition.name, value: resolved.text, source: subscription.source }]
      : [];
    return describe(definition, resolved, synonyms, false);
  });
}

function describeBroker(layers: readonly BrokerConfigLayer[]): DescribedConfig[] {
  const configured = new Map(layers.toReversed().flatMap(({ configs }) => [...configs]));
  const others = [...configured.keys()].filter((name) => !BROKER_CONFIG_DEFS.has(name));
  const prefixed = others.flatMap((name) => findBrokerDefinition(name) ?? []);
  const known = [...visibleDefinitions(BROKER_CONFIG_DEFS.values(), configured), ...prefixed].map(
    (definition) => {
      return describe(
        definition,
        resolveBrokerConfig(definition, layers),
        listSynonyms(definition.name, layers),
        // Kafka reports `sasl.jaas.config` as read-only if the name has a listener prefix.
        definition.dynamic === 'read-only' || definition.name.endsWith('.sasl.jaas.config'),
      );
    },
  );
  const unknown = others
    .filter((name) => findBrokerDefinition(name) === undefined)
    .map((name) => describeUnknown(name, listSynonyms(name, layers)));
  return [...known, ...unknown].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Hides the values of dynamic configs that contain a config provider placeholder. Otherwise a client could
 * use placeholders to read the broker's files and environment. Also hides a URL with user info or a query.
 */
function redactResolved(
  configs: readonly DescribedConfig[],
  { brokerConfigs }: MetadataImage,
  brokerId: number,
): DescribedConfig[] {
  const usesPlaceholder = ({ name }: { readonly name: string }): boolean =>
    ['', String(brokerId)].some((broker) => hasPlaceholder(brokerConfigs.get(broker)?.get(name) ?? ''));
  const isHidden = (config: Pick<DescribedConfig, 'name' | 'value'>): boolean =>
    usesPlaceholder(config) || /^https?:\/\/(?:[^/]*@|.*\?)/is.test(config.value ?? '');
  return configs.map((config) => ({
    ...config,
    ...(isHidden(config) ? { value: null, isSensitive: true } : {}),
    synonyms: config.synonyms.map((synonym) => (isHidden(synonym) ? { ...synonym, value: null } : synonym)),
  }));
}

/** Describes only the configs that have a cluster-wide dynamic default. */
function describeClusterDefaults(overrides: ConfigOverrides | undefined): DescribedConfig[] {
  const layers: BrokerConfigLayer[] = [
    { source: ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG, configs: overrides ?? new Map() },
  ];
  return describeBroker(layers)
    .filter(({ name }) => overrides?.has(name))
    .map((config) => ({
      ...config,
      synonyms: config.synonyms.filter(({ source }) => source === ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
    }));
}

function describe(
  definition: ConfigDefinition,
  resolved: ResolvedConfig | undefined,
  synonyms: readonly DescribedSynonym[],
  readOnly: boolean,
): DescribedConfig {
  const sensitive = isSensitive(definition);
  return {
    name: definition.name,
    value: sensitive ? null : (resolved?.text ?? null),
    readOnly,
    configSource: resolved?.source ?? ConfigSource.DEFAULT_CONFIG,
    isSensitive: sensitive,
    synonyms: sensitive ? synonyms.map((synonym) => ({ ...synonym, value: null })) : synonyms,
    configType: TYPE_CODES[definition.type],
    documentation: getDocumentation(definition),
  };
}

function getDocumentation({ documentation, supported }: ConfigDefinition): string {
  return supported ? documentation : `${documentation} ${IGNORED_NOTE}`.trimStart();
}

/** Describes a config that has no definition. Its value is hidden, because it might be a secret. */
function describeUnknown(name: string, synonyms: readonly DescribedSynonym[]): DescribedConfig {
  return {
    name,
    value: null,
    readOnly: true,
    configSource: synonyms[0]?.source ?? ConfigSource.DEFAULT_CONFIG,
    isSensitive: true,
    synonyms: synonyms.map((synonym) => ({ ...synonym, value: null })),
    configType: UNKNOWN_TYPE,
    documentation: '',
  };
}

function overrideSynonym(
  { name }: ConfigDefinition,
  overrides: ConfigOverrides | undefined,
  source: ConfigSource,
): DescribedSynonym[] {
  const value = overrides?.get(name);
  return value === undefined ? [] : [{ name, value, source }];
}

/**
 * Returns the broker configs that DescribeConfigs lists as synonyms of a topic config. If only a broker
 * config in another unit is set, such as `log.retention.hours` for `retention.ms`, Kafka lists no synonyms.
 * Moldau lists that broker config, so that the source of the value is visible.
 */
function topicSynonyms(
  { synonyms = [] }: ConfigDefinition,
  layers: readonly BrokerConfigLayer[],
): DescribedSynonym[] {
  const [first] = synonyms;
  if (first === undefined) {
    return [];
  }
  const listed = listSynonyms(first.name, layers);
  return listed.length > 0 ? listed : configuredSynonyms(brokerSynonyms(first.name), layers);
}

function listSynonyms(name: string, layers: readonly BrokerConfigLayer[]): DescribedSynonym[] {
  const baseName = unprefixedName(name);
  const names = baseName === undefined ? brokerSynonyms(name) : [name, baseName];
  const defaults = names.flatMap((synonym) => {
    const value = BROKER_CONFIG_DEFS.get(synonym)?.default ?? null;
    return value === null ? [] : [{ name: synonym, value, source: ConfigSource.DEFAULT_CONFIG }];
  });
  const all = [...configuredSynonyms(names, layers), ...defaults];
  const from = all.findIndex((synonym) => synonym.name === name);
  return from < 0 ? [] : all.slice(from);
}

function configuredSynonyms(
  names: readonly string[],
  layers: readonly BrokerConfigLayer[],
): DescribedSynonym[] {
  return layers.flatMap(({ source, configs }) =>
    names.flatMap((name) => {
      const value = configs.get(name);
      return value === undefined ? [] : [{ name, value, source }];
    }),
  );
}

function visibleDefinitions(
  definitions: Iterable<ConfigDefinition>,
  configured: ConfigOverrides | undefined,
): ConfigDefinition[] {
  return [...definitions].filter(
    ({ name, internal, extension = false }) => !(internal || extension) || configured?.has(name) === true,
  );
}

function buildLayers(
  image: MetadataImage,
  { config, brokerId, derivedConfigs }: DescribeContext,
): readonly BrokerConfigLayer[] {
  const originals = new Map([
    ...config.originals,
    [NODE_CONFIGS.nodeId.name, String(brokerId)],
    [NODE_CONFIGS.brokerId.name, String(brokerId)],
    ...(derivedConfigs ?? []),
  ] as [string, string][]);
  return brokerLayers(image, { ...config, originals }, brokerId);
}

function errorResponse(errorCode: ErrorCode, errorMessage: string | null): DescribedResource {
  return { ...errorOutcome(errorCode, errorMessage), configs: [] };
}
