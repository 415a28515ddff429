// Resolves the value of one topic, group or broker config, in this order of precedence:
//
//     resource override -> per-broker dynamic -> cluster-wide dynamic -> static -> default
//
// Invariants: a stored value that does not parse is skipped and never causes an error, because another Moldau
// version may have accepted and stored that value.
import type { MetadataImage } from '../metadata-image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import type { ConfigDefinition, Synonym } from './config-definition.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { type ParsedConfigValue, parseIfValid } from './config-value.ts';
import { TOPIC_CONFIG_DEFS } from './definitions/all-configs.ts';

/**
 * Lists of broker configs that are fallbacks for the same topic config, such as `log.retention.ms` and
 * `log.retention.hours`. Each list is in order of precedence.
 */
const SYNONYM_GROUPS = [...TOPIC_CONFIG_DEFS.values()]
  .map(({ synonyms = [] }) => synonyms.map(({ name }) => name))
  .filter((names) => names.length > 1);

export interface ResolvedConfig extends ParsedConfigValue {
  readonly source: ConfigSource;
}

/**
 * Resolves a config from the resource's `overrides`, then from its synonyms in `layers`, then from its
 * default. Returns undefined if it has no value.
 */
export function resolveConfig(
  definition: ConfigDefinition,
  overrides: { readonly configs: ReadonlyMap<string, string> | undefined; readonly source: ConfigSource },
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const overridden = parseIfValid(definition, overrides.configs?.get(definition.name));
  if (overridden !== undefined) {
    return { ...overridden, source: overrides.source };
  }
  for (const { source, configs } of layers) {
    for (const synonym of definition.synonyms ?? []) {
      const found = parseSynonym(synonym, configs.get(synonym.name));
      if (found !== undefined) {
        return { ...found, source };
      }
    }
  }
  const byDefault = parseIfValid(definition, definition.default);
  return byDefault === undefined ? undefined : { ...byDefault, source: ConfigSource.DEFAULT_CONFIG };
}

/** Resolves a broker config from `layers`, then from its default. */
export function resolveBrokerConfig(
  definition: ConfigDefinition,
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const none = { configs: undefined, source: ConfigSource.UNKNOWN };
  return resolveConfig({ ...definition, synonyms: [{ ...definition, factor: 1 }] }, none, layers);
}

/** Returns the synonyms that DescribeConfigs lists for the broker config `name`. */
export function brokerSynonyms(name: string): readonly string[] {
  const group = SYNONYM_GROUPS.find((names) => names.includes(name));
  // log.flush.scheduler.interval.ms is listed as a synonym of other configs, but its own list contains only
  // itself.
  return group === undefined || name === 'log.flush.scheduler.interval.ms' ? [name] : group;
}

/**
 * Returns the sources of broker configs in order of precedence: per-broker dynamic, cluster-wide dynamic,
 * static.
 */
export function brokerLayers(
  image: MetadataImage,
  config: BrokerConfig,
  brokerId: number = config.nodeId,
): readonly BrokerConfigLayer[] {
  const dynamic = (resourceName: string): ReadonlyMap<string, string> => {
    const configs = image.brokerConfigs.get(resourceName);
    return configs === undefined ? new Map() : config.placeholders.resolve(configs).configs;
  };
  return [
    {
      source: ConfigSource.DYNAMIC_BROKER_CONFIG,
      configs: dynamic(String(brokerId)),
    },
    { source: ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG, configs: dynamic('') },
    { source: ConfigSource.STATIC_BROKER_CONFIG, configs: config.originals },
  ];
}

function parseSynonym(synonym: Synonym, text: string | undefined): ParsedConfigValue | undefined {
  const { factor = 1 } = synonym;
  const parsed = parseIfValid(synonym, text);
  if (parsed === undefined || factor === 1) {
    return parsed;
  }
  // In Kafka, any negative number of hours or minutes means unlimited.
  const value = (parsed.value as number) < 0 ? -1 : (parsed.value as number) * factor;
  return { value, text: String(value) };
}
