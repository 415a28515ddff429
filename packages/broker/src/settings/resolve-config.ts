// Resolves the value of one topic, group or broker config, in this order of precedence:
//
//     resource override -> per-broker dynamic -> cluster-wide dynamic -> static -> default
//
// Invariants: a stored value that does not parse is skipped, and is never an error. It was valid for the
// version that accepted it.
import type { MetadataImage } from '../image/image.ts';
import type { BrokerConfig } from './broker-settings.ts';
import { ConfigSource, type BrokerConfigLayer } from './config-source.ts';
import { findBrokerDefinition } from './setting-values.ts';
import { parseConfigValue, type ParsedConfigValue } from './setting-value.ts';
import type { ConfigDefinition } from './setting.ts';
import type { Synonym } from './topic-synonyms.ts';

export interface ResolvedConfig extends ParsedConfigValue {
  readonly source: ConfigSource;
}

/** Returns the broker config layers, in order of precedence. */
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

/**
 * Resolves a config from the resource's `overrides`, then from its `synonyms` in `layers`, then from its
 * default. Returns undefined if it has no value.
 */
export function resolveConfig(
  definition: ConfigDefinition,
  overrides: { readonly configs: ReadonlyMap<string, string> | undefined; readonly source: ConfigSource },
  synonyms: readonly Synonym[],
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const overridden = parse(definition, overrides.configs?.get(definition.name));
  if (overridden !== undefined) {
    return { ...overridden, source: overrides.source };
  }
  for (const { source, configs } of layers) {
    for (const synonym of synonyms) {
      const found = parseSynonym(synonym, configs.get(synonym.name));
      if (found !== undefined) {
        return { ...found, source };
      }
    }
  }
  const byDefault = parse(definition, definition.default ?? undefined);
  return byDefault === undefined ? undefined : { ...byDefault, source: ConfigSource.DEFAULT_CONFIG };
}

function parse(definition: ConfigDefinition, text: string | undefined): ParsedConfigValue | undefined {
  if (text === undefined) {
    return undefined;
  }
  const parsed = parseConfigValue(definition, text);
  return 'error' in parsed ? undefined : parsed;
}

function parseSynonym({ name, factor }: Synonym, text: string | undefined): ParsedConfigValue | undefined {
  const definition = findBrokerDefinition(name);
  const parsed = definition === undefined ? undefined : parse(definition, text);
  if (parsed === undefined || factor === 1) {
    return parsed;
  }
  // In Kafka, any negative number of hours or minutes means unlimited.
  const value = (parsed.value as number) < 0 ? -1 : (parsed.value as number) * factor;
  return { value, text: String(value) };
}
