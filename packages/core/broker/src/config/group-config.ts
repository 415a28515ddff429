// Resolves and validates the configs of one group (KIP-848, KIP-932, KIP-1071). Like topic configs, group
// configs fall back to broker configs. Some group configs must also be within bounds that are set by broker
// configs.
import type { ConfigOverrides, MetadataImage } from '../metadata-image/image.ts';
import type { BrokerConfig } from './broker-config.ts';
import {
  type ConfigDefinition,
  type ConfigLookup,
  type ConfigOf,
  type ConfigTable,
  readTable,
} from './config-definition.ts';
import { type BrokerConfigLayer, ConfigSource } from './config-resource.ts';
import { parseConfigValue } from './config-value.ts';
import { GROUP_CONFIG_DEFS } from './definitions/all-configs.ts';
import {
  CONSUMER_GROUP_CONFIGS,
  OTHER_GROUP_CONFIGS,
  SHARE_GROUP_CONFIGS,
  STICKY_ASSIGNOR,
  STREAMS_GROUP_CONFIGS,
} from './definitions/group-configs.ts';
import { brokerLayers, resolveBrokerConfig, resolveConfig, type ResolvedConfig } from './resolve-config.ts';

/**
 * The name of a hidden group config. Its value identifies the client that last changed the group's
 * dead-letter configs (see security/acls/dead-letter-access.ts). Clients can neither set nor describe this
 * config.
 */
export const DEAD_LETTER_GRANTOR = 'moldau.deadletterqueue.grantor';

export function resolveGroupConfig(
  definition: ConfigDefinition,
  overrides: ConfigOverrides | undefined,
  layers: readonly BrokerConfigLayer[],
): ResolvedConfig | undefined {
  return resolveConfig(definition, { configs: overrides, source: ConfigSource.GROUP_CONFIG }, layers);
}

const GROUP_TYPES = [CONSUMER_GROUP_CONFIGS, SHARE_GROUP_CONFIGS, STREAMS_GROUP_CONFIGS];

/** The configs that have bounds, in the order in which their errors are reported. */
const BOUNDED_CONFIGS = [
  ...GROUP_TYPES.flatMap((keys) => [
    keys.sessionTimeoutMs,
    keys.heartbeatIntervalMs,
    keys.assignmentIntervalMs,
  ]),
  SHARE_GROUP_CONFIGS.recordLockDurationMs,
  SHARE_GROUP_CONFIGS.deliveryCountLimit,
  SHARE_GROUP_CONFIGS.maxRecordLocks,
  SHARE_GROUP_CONFIGS.releaseBackoff.maxMs,
  STREAMS_GROUP_CONFIGS.standbyReplicas,
  OTHER_GROUP_CONFIGS.streamsNumWarmupReplicas,
  STREAMS_GROUP_CONFIGS.taskOffsetIntervalMs,
];

/**
 * Validates a group's configs and returns the errors, with Kafka's messages. Bounds and combinations are
 * checked only if every value parses. Kafka reports the first error as INVALID_CONFIG.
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
  const lookup: ConfigLookup = (definition) => resolveGroupConfig(definition, configs, layers)?.value;
  for (const key of BOUNDED_CONFIGS.filter(({ name }) => configs.has(name))) {
    const { name, min, max } = key.definition;
    const lowest = min === undefined ? -Infinity : (resolveBrokerConfig(min, layers)?.value as number);
    const highest = max === undefined ? Infinity : (resolveBrokerConfig(max, layers)?.value as number);
    const value = lookup(key.definition) as number;
    if (value >= lowest && value <= highest) continue;
    if (min === undefined) errors.push(`${name} must be less than or equal to ${highest}`);
    else if (max === undefined) errors.push(`${name} must be greater than or equal to ${lowest}`);
    else errors.push(`${name} must be in the range ${lowest} to ${highest} inclusive.`);
  }
  errors.push(...validateStringConfigs(configs));
  const { initialMs, maxMs } = SHARE_GROUP_CONFIGS.releaseBackoff;
  if (configs.has(initialMs.name) && initialMs.read(lookup) > maxMs.read(lookup))
    errors.push(`${initialMs.name} must not exceed ${maxMs.name}, which is ${maxMs.read(lookup)}`);
  for (const { sessionTimeoutMs: session, heartbeatIntervalMs: heartbeat } of GROUP_TYPES) {
    const isSet = configs.has(session.name) || configs.has(heartbeat.name);
    if (isSet && session.read(lookup) <= heartbeat.read(lookup)) {
      errors.push(`${session.name} must be greater than ${heartbeat.name}`);
    }
  }
  return errors;
}

function validateStringConfigs(configs: ConfigOverrides): string[] {
  const errors: string[] = [];
  const tags =
    configs
      .get(STREAMS_GROUP_CONFIGS.rackAwareTags.name)
      ?.trim()
      .split(/\s*,\s*/) ?? [];
  if (new Set(tags).size < tags.length)
    errors.push('streams.rack.aware.assignment.tags must not contain duplicate tag keys.');
  const assignor = configs.get(OTHER_GROUP_CONFIGS.streamsAssignorName.name)?.trim() ?? STICKY_ASSIGNOR;
  if (assignor !== STICKY_ASSIGNOR)
    errors.push(
      `streams.assignor.name '${assignor}' is not a registered task assignor. Registered assignors are: [${STICKY_ASSIGNOR}].`,
    );
  if (configs.get(SHARE_GROUP_CONFIGS.deadLetterTopic.name)?.trim().startsWith('__') === true)
    errors.push("errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'");
  return errors;
}

const NO_OVERRIDES: ConfigOverrides = new Map();

/**
 * Caches the typed config of each group, for one group type. Every group request reads its group's config, so
 * the config is recomputed only after the group's overrides or the dynamic broker configs have changed.
 */
export class GroupConfigs<Table extends ConfigTable> {
  readonly #image: () => MetadataImage;
  readonly #brokerConfig: BrokerConfig;
  readonly #brokerId: number;
  readonly #table: Table;
  #cache = new WeakMap<ConfigOverrides, ConfigOf<Table>>();
  #brokerConfigs: MetadataImage['brokerConfigs'] | undefined;

  /** @param image returns the current metadata image */
  constructor(image: () => MetadataImage, brokerConfig: BrokerConfig, brokerId: number, table: Table) {
    this.#image = image;
    this.#brokerConfig = brokerConfig;
    this.#brokerId = brokerId;
    this.#table = table;
  }

  get(groupId: string): ConfigOf<Table> {
    const image = this.#image();
    if (image.brokerConfigs !== this.#brokerConfigs) this.#cache = new WeakMap();
    this.#brokerConfigs = image.brokerConfigs;
    const overrides = image.groupConfigs.get(groupId) ?? NO_OVERRIDES;
    const cached = this.#cache.get(overrides);
    if (cached !== undefined) return cached;
    const layers = brokerLayers(image, this.#brokerConfig, this.#brokerId);
    const config = readTable(
      this.#table,
      (definition) => resolveGroupConfig(definition, overrides, layers)?.value,
    );
    this.#cache.set(overrides, config);
    return config;
  }
}
