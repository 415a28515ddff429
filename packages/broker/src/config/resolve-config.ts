// Resolves the value of one topic, group or broker config, in this order of precedence:
//
//     resource override -> per-broker dynamic -> cluster-wide dynamic -> static -> default
//
// Invariants: a stored value that does not parse is skipped, and is never an error. It was valid for the
// version that accepted it.
import type { MetadataImage } from '../metadata/image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import type { ConfigDefinition } from './config-definition.ts';
import { findBrokerDefinition } from './config-lookup.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { parseConfigValue, type ParsedConfigValue } from './config-value.ts';

// Maps each topic config to the broker configs that it falls back to, in order of precedence. A topic config
// that is not listed falls back to its default.

export interface Synonym {
  readonly name: string;
  /** Converts the broker config's unit to the topic config's unit. */
  readonly factor: number;
}

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

const IRREGULAR_SYNONYMS: Readonly<Record<string, readonly Synonym[]>> = {
  'segment.ms': [sameUnit('log.roll.ms'), { name: 'log.roll.hours', factor: HOUR_MS }],
  'segment.jitter.ms': [sameUnit('log.roll.jitter.ms'), { name: 'log.roll.jitter.hours', factor: HOUR_MS }],
  'segment.index.bytes': [sameUnit('log.index.size.max.bytes')],
  'flush.messages': [sameUnit('log.flush.interval.messages')],
  'flush.ms': [sameUnit('log.flush.interval.ms'), sameUnit('log.flush.scheduler.interval.ms')],
  'retention.ms': [
    sameUnit('log.retention.ms'),
    { name: 'log.retention.minutes', factor: MINUTE_MS },
    { name: 'log.retention.hours', factor: HOUR_MS },
  ],
  'max.message.bytes': [sameUnit('message.max.bytes')],
  'file.delete.delay.ms': [sameUnit('log.segment.delete.delay.ms')],
  'min.cleanable.dirty.ratio': [sameUnit('log.cleaner.min.cleanable.ratio')],
};

const LOG_PREFIXED = [
  'segment.bytes',
  'retention.bytes',
  'index.interval.bytes',
  'cleanup.policy',
  'preallocate',
  'message.timestamp.type',
  'message.timestamp.before.max.ms',
  'message.timestamp.after.max.ms',
  'local.retention.ms',
  'local.retention.bytes',
  'remote.copy.lag.ms',
  'remote.copy.lag.bytes',
];
const LOG_CLEANER_PREFIXED = ['delete.retention.ms', 'min.compaction.lag.ms', 'max.compaction.lag.ms'];
const SAME_NAME = [
  'unclean.leader.election.enable',
  'min.insync.replicas',
  'max.decompressed.message.bytes',
  'compression.type',
  'compression.gzip.level',
  'compression.lz4.level',
  'compression.zstd.level',
];

/** Keyed by the name of the topic config. */
export const TOPIC_SYNONYMS: ReadonlyMap<string, readonly Synonym[]> = new Map([
  ...Object.entries(IRREGULAR_SYNONYMS),
  ...LOG_PREFIXED.map((name): [string, readonly Synonym[]] => [name, [sameUnit(`log.${name}`)]]),
  ...LOG_CLEANER_PREFIXED.map((name): [string, readonly Synonym[]] => [
    name,
    [sameUnit(`log.cleaner.${name}`)],
  ]),
  ...SAME_NAME.map((name): [string, readonly Synonym[]] => [name, [sameUnit(name)]]),
]);

function sameUnit(name: string): Synonym {
  return { name, factor: 1 };
}

/** Groups of broker configs that express one value in different units, in order of precedence. */
const BROKER_FAMILIES: readonly (readonly string[])[] = [
  ['log.roll.ms', 'log.roll.hours'],
  ['log.roll.jitter.ms', 'log.roll.jitter.hours'],
  ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
  ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'],
];

/** Returns the synonyms that DescribeConfigs lists for the broker config `name`. */
export function brokerSynonyms(name: string): readonly string[] {
  const family = BROKER_FAMILIES.find((names) => names.includes(name));
  // log.flush.scheduler.interval.ms is only a fallback, so it has no synonyms itself.
  return family === undefined || name === 'log.flush.scheduler.interval.ms' ? [name] : family;
}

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
