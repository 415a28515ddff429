// Resolves and validates the configs of one group (KIP-848, KIP-932, KIP-1071). They fall back to broker
// configs as topic configs do, and must be within the bounds that the broker config sets.
import type { ConfigOverrides, MetadataImage } from '../metadata/image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import type { ConfigDefinition, ConfigValue } from './config-definition.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { parseConfigValue } from './config-value.ts';
import { BROKER_CONFIG_DEFS, GROUP_CONFIG_DEFS } from './definitions/all-configs.ts';
import { brokerLayers, resolveConfig, type ResolvedConfig, type Synonym } from './resolve-config.ts';
import { STICKY_ASSIGNOR } from './streams-group-config.ts';

/**
 * Names the client that last changed the dead-letter configs (security/acls/dead-letter-access.ts). It is
 * stored with a group's configs, but clients can neither set nor describe it.
 */
export const DEAD_LETTER_GRANTOR = 'moldau.deadletterqueue.grantor';

/** Returns the broker config that a group config falls back to, or undefined if there is none. */
export function groupSynonym(name: string): string | undefined {
  if (name === 'streams.assignor.name') return 'group.streams.assignors';
  return BROKER_CONFIG_DEFS.has(`group.${name}`) ? `group.${name}` : undefined;
}

export function resolveGroupConfig(
  definition: ConfigDefinition,
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  const synonym = groupSynonym(definition.name);
  const synonyms: Synonym[] = synonym === undefined ? [] : [{ name: synonym, factor: 1 }];
  return resolveConfig(
    definition,
    { configs: overrides, source: ConfigSource.GROUP_CONFIG },
    synonyms,
    layers,
  );
}

/** Each group config, with the broker configs that give its lower and upper bounds. */
const BOUNDS: readonly (readonly [name: string, min: string | undefined, max: string | undefined])[] = [
  ...['consumer', 'share', 'streams'].flatMap((kind) =>
    ['session.timeout.ms', 'heartbeat.interval.ms', 'assignment.interval.ms'].map(
      (name) => [`${kind}.${name}`, `group.${kind}.min.${name}`, `group.${kind}.max.${name}`] as const,
    ),
  ),
  [
    'share.record.lock.duration.ms',
    'group.share.min.record.lock.duration.ms',
    'group.share.max.record.lock.duration.ms',
  ],
  [
    'share.delivery.count.limit',
    'group.share.min.delivery.count.limit',
    'group.share.max.delivery.count.limit',
  ],
  [
    'share.partition.max.record.locks',
    'group.share.min.partition.max.record.locks',
    'group.share.max.partition.max.record.locks',
  ],
  ['streams.num.standby.replicas', undefined, 'group.streams.max.standby.replicas'],
  ['streams.num.warmup.replicas', undefined, 'group.streams.max.warmup.replicas'],
  ['streams.task.offset.interval.ms', 'group.streams.min.task.offset.interval.ms', undefined],
];

/**
 * Returns all validation errors of a group's configs, with Kafka's messages. Kafka reports the first as
 * INVALID_CONFIG.
 */
export function validateGroupConfig(
  configs: ConfigOverrides,
  layers: readonly BrokerConfigLayer[],
): string[] {
  const errors: string[] = [];
  for (const [name, text] of configs) {
    const definition = GROUP_CONFIG_DEFS.get(name);
    const parsed =
      definition === undefined
        ? { error: `Unknown group config name: ${name}` }
        : parseConfigValue(definition, text);
    if ('error' in parsed) {
      errors.push(parsed.error);
    }
  }
  if (errors.length > 0) {
    return errors;
  }
  const value = (name: string): number =>
    resolveGroupConfig(GROUP_CONFIG_DEFS.get(name) as ConfigDefinition, configs, layers)?.value as number;
  for (const [name, min, max] of BOUNDS.filter(([name]) => configs.has(name))) {
    const lowest = min === undefined ? -Infinity : brokerNumber(min, layers);
    const highest = max === undefined ? Infinity : brokerNumber(max, layers);
    if (value(name) >= lowest && value(name) <= highest) continue;
    if (min === undefined) errors.push(`${name} must be less than or equal to ${highest}`);
    else if (max === undefined) errors.push(`${name} must be greater than or equal to ${lowest}`);
    else errors.push(`${name} must be in the range ${lowest} to ${highest} inclusive.`);
  }
  errors.push(...validateStringConfigs(configs));
  for (const kind of ['consumer', 'share', 'streams']) {
    const [session, heartbeat] = [`${kind}.session.timeout.ms`, `${kind}.heartbeat.interval.ms`];
    if ((configs.has(session) || configs.has(heartbeat)) && value(session) <= value(heartbeat)) {
      errors.push(`${session} must be greater than ${heartbeat}`);
    }
  }
  return errors;
}

function validateStringConfigs(configs: ConfigOverrides): string[] {
  const errors: string[] = [];
  const tags =
    configs
      .get('streams.rack.aware.assignment.tags')
      ?.trim()
      .split(/\s*,\s*/) ?? [];
  if (new Set(tags).size < tags.length)
    errors.push('streams.rack.aware.assignment.tags must not contain duplicate tag keys.');
  const assignor = configs.get('streams.assignor.name')?.trim() ?? STICKY_ASSIGNOR;
  if (assignor !== STICKY_ASSIGNOR)
    errors.push(
      `streams.assignor.name '${assignor}' is not a registered task assignor. Registered assignors are: [${STICKY_ASSIGNOR}].`,
    );
  if (configs.get('errors.deadletterqueue.topic.name')?.trim().startsWith('__') === true)
    errors.push("errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'");
  return errors;
}

function brokerNumber(name: string, layers: readonly BrokerConfigLayer[]): number {
  const definition = BROKER_CONFIG_DEFS.get(name) as ConfigDefinition;
  const none = { configs: undefined, source: ConfigSource.UNKNOWN };
  return resolveConfig(definition, none, [{ name, factor: 1 }], layers)?.value as number;
}

// Caches the typed config of each group of one type. A group's overrides take precedence over the broker
// config. Every request reads the config, so it is recomputed only after a change.

/** Returns the resolved value of one group config. */
export type GroupConfigLookup = (name: string) => ConfigValue | undefined;

const NO_OVERRIDES: ConfigOverrides = new Map();

export class GroupConfigs<Config> {
  readonly #image: () => MetadataImage;
  readonly #brokerConfig: BrokerConfig;
  readonly #brokerId: number;
  readonly #toTypedConfig: (value: GroupConfigLookup) => Config;
  #cache = new WeakMap<ConfigOverrides, { readonly config: Config }>();
  #brokerConfigs: MetadataImage['brokerConfigs'] | undefined;

  /** @param image returns the current metadata image */
  constructor(
    image: () => MetadataImage,
    brokerConfig: BrokerConfig,
    brokerId: number,
    toTypedConfig: (value: GroupConfigLookup) => Config,
  ) {
    this.#image = image;
    this.#brokerConfig = brokerConfig;
    this.#brokerId = brokerId;
    this.#toTypedConfig = toTypedConfig;
  }

  get(groupId: string): Config {
    const image = this.#image();
    if (image.brokerConfigs !== this.#brokerConfigs) this.#cache = new WeakMap();
    this.#brokerConfigs = image.brokerConfigs;
    const overrides = image.groupConfigs.get(groupId) ?? NO_OVERRIDES;
    const cached = this.#cache.get(overrides);
    if (cached !== undefined) return cached.config;
    const layers = brokerLayers(image, this.#brokerConfig, this.#brokerId);
    const config = this.#toTypedConfig(
      (name) => resolveGroupConfig(GROUP_CONFIG_DEFS.get(name) as ConfigDefinition, overrides, layers)?.value,
    );
    this.#cache.set(overrides, { config });
    return config;
  }
}
