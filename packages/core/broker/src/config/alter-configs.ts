// Validates config changes and turns them into metadata changes. This module implements
// IncrementalAlterConfigs (KIP-339) and the older AlterConfigs, which replaces all configs of a resource.
//
// The changes to one resource succeed or fail together, independently of the request's other resources. Error
// codes and messages match Kafka's, including Kafka's inconsistencies. For example, an invalid broker config
// gets INVALID_REQUEST, but an invalid topic config gets INVALID_CONFIG.
//
// Invariants:
// - A limit on the total size of configs never rejects a change that adds nothing to that total, so configs
//   that already exceed a limit can still be changed and removed.
import { ErrorCode } from '@moldau/protocol';
import type { ConfigResource, MetadataChange } from '../metadata-image/change.ts';
import type { ConfigOverrides, MetadataImage } from '../metadata-image/image.ts';
import { validateTopicName } from '../metadata-image/topic-name.ts';
import type { BrokerConfig } from './broker-config.ts';
import { validateClientMetricsConfig } from './client-metrics-config.ts';
import {
  type AlterConfigsResource,
  AlterOperation,
  MAX_CONFIGS_PER_RESOURCE,
  OPERATION_NAMES,
  toConfigResource,
  validateChangeStructure,
} from './config-resource.ts';
import { BROKER_CONFIG_DEFS, GROUP_CONFIG_DEFS, TOPIC_CONFIG_DEFS } from './definitions/all-configs.ts';
import { validateDynamicBrokerConfig } from './dynamic-broker-config.ts';
import { DEAD_LETTER_GRANTOR, validateGroupConfig } from './group-config.ts';
import { errorOutcome, type Outcome, SUCCESS } from './outcome.ts';
import { brokerLayers } from './resolve-config.ts';
import { findMirroredTopicError } from '../metadata-image/mirrored-topic.ts';
import { topicRole } from './topic-role.ts';
import { validateTopicConfigs } from './topic-config.ts';

/**
 * The total length of the regular expressions in all subscriptions' `match` configs is limited. An expression
 * with a counted repetition or a Unicode class is expensive even if it is short, so it counts as at least
 * this many characters.
 */
const EXPENSIVE_PATTERN_COST = 250;

const patternCost = (pattern: string): number =>
  Math.max(pattern.length, /\{|\\p/i.test(pattern) ? EXPENSIVE_PATTERN_COST : 0);

const getList = (configs: ConfigOverrides, name: string): string[] => configs.get(name)?.split(',') ?? [];
const countIfNonEmpty = (configs: ConfigOverrides): number => Math.min(1, configs.size);

const subscriptionLimit = (description: string, max: number, measure: Limit['measure']): Limit => ({
  resource: 'client-metrics',
  description,
  max,
  measure,
  used: (image) => image.clientMetricsConfigs.values().reduce((sum, configs) => sum + measure(configs), 0),
});

/**
 * Limits on the total size of group configs and client metrics subscriptions. A client can create them under
 * arbitrary names, and they cost more than their stored size suggests. A group config of 50 bytes takes 300
 * bytes in memory, and every subscription is matched against each client.
 */
const LIMITS: readonly Limit[] = [
  {
    resource: 'group',
    description: 'groups with config overrides',
    max: 100_000,
    measure: countIfNonEmpty,
    used: (image) => image.groupConfigs.size,
  },
  subscriptionLimit('client metrics subscriptions', 1_000, countIfNonEmpty),
  subscriptionLimit(
    'metric names in all subscriptions',
    1_000,
    (configs) => getList(configs, 'metrics').length,
  ),
  subscriptionLimit(
    'characters of metric names in all subscriptions',
    100_000,
    (configs) => configs.get('metrics')?.length ?? 0,
  ),
  subscriptionLimit(
    `characters of match patterns in all subscriptions (a pattern that contains { or \\p counts as at least ${EXPENSIVE_PATTERN_COST})`,
    5_000,
    (configs) => getList(configs, 'match').reduce((sum, pattern) => sum + patternCost(pattern), 0),
  ),
];

const MAX_CONFIG_VALUE_BYTES = 32_767;
/** These dynamic configs decide who can log in, and override those of `--secure`. */
const AUTHENTICATION_CONFIG = /(?:^|\.)(?:sasl\.|ssl\.truststore\.|ssl\.client\.auth$)/i;

export interface AlterContext {
  readonly config: BrokerConfig;
  /**
   * The ID of the broker that received the request. That broker accepts changes to its own broker configs and
   * to the cluster-wide defaults, but not to the configs of other brokers.
   */
  readonly brokerId: number;
  /**
   * How to treat the configs that the request does not name: `incremental` keeps them, and `replace` removes
   * them.
   */
  readonly mode: 'incremental' | 'replace';
  readonly validateOnly: boolean;
  /** If set, a new value for an authentication config is rejected with this message. */
  readonly exposureLockReason?: string | undefined;
  /**
   * Authorizes a change of a group's dead-letter configs. If the change is allowed, returns the client's
   * encoded identity, which is stored as the group config `DEAD_LETTER_GRANTOR`. Otherwise returns the error.
   * This callback is not set if the broker has no authorizer.
   */
  readonly authorizeDeadLetters?: ((image: MetadataImage, topic: string) => Outcome | string) | undefined;
}

export interface AlterConfigsResult extends Outcome {
  readonly resourceType: number;
  readonly resourceName: string;
}

/** Computes the changes for `MetadataStore.propose`, and one result per resource in request order. */
export function alterConfigs(
  image: MetadataImage,
  resources: readonly AlterConfigsResource[],
  context: AlterContext,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly AlterConfigsResult[] } {
  const changes: MetadataChange[] = [];
  const key = ({ resourceType, resourceName }: AlterConfigsResource): string =>
    `${resourceType}/${resourceName}`;
  const occurrences = Map.groupBy(resources, key);
  const limits = new ConfigLimits(image);
  const response = resources.map((resource): AlterConfigsResult => {
    const { resourceType, resourceName } = resource;
    const identity = { resourceType, resourceName };
    if ((occurrences.get(key(resource)) as unknown[]).length > 1) {
      return {
        ...identity,
        ...errorOutcome(ErrorCode.INVALID_REQUEST, 'Each resource must appear at most once.'),
      };
    }
    const result = alterResource(image, resource, context, limits);
    if ('errorCode' in result) {
      return { ...identity, ...result };
    }
    if (!context.validateOnly && Object.keys(result.configs).length > 0) {
      changes.push({
        kind: 'configs-changed',
        resource: result.resource,
        name: resourceName,
        configs: result.configs,
      });
    }
    return { ...identity, ...SUCCESS };
  });
  return { changes, response };
}

interface Limit {
  readonly resource: ConfigResource;
  readonly description: string;
  readonly max: number;
  readonly measure: (configs: ConfigOverrides) => number;
  readonly used: (image: MetadataImage) => number;
}

/** Checks the changes of one request against `LIMITS`, and tracks their combined usage. */
class ConfigLimits {
  readonly #image: MetadataImage;
  readonly #used = new Map<Limit, number>();

  constructor(image: MetadataImage) {
    this.#image = image;
  }

  /**
   * Counts a change towards the limits, or returns an error if the change would exceed a limit. Call this
   * before `validate`, because `validate` compiles the regular expressions in `match`, which is expensive.
   */
  reserve(resource: ConfigResource, current: ConfigOverrides, next: ConfigOverrides): Outcome | undefined {
    const reservations: [Limit, number][] = [];
    for (const limit of LIMITS) {
      const added = limit.resource === resource ? limit.measure(next) - limit.measure(current) : 0;
      if (added <= 0) continue;
      const used = this.#used.get(limit) ?? limit.used(this.#image);
      this.#used.set(limit, used);
      if (used + added > limit.max)
        return errorOutcome(
          ErrorCode.POLICY_VIOLATION,
          `The change would result in ${used + added} ${limit.description}, but the limit is ${limit.max}.`,
        );
      reservations.push([limit, used + added]);
    }
    for (const [limit, used] of reservations) this.#used.set(limit, used);
    return undefined;
  }
}

interface ResourceChange {
  readonly resource: ConfigResource;
  readonly configs: Readonly<Record<string, string | null>>;
}

function alterResource(
  image: MetadataImage,
  altered: AlterConfigsResource,
  context: AlterContext,
  limits: ConfigLimits,
): ResourceChange | Outcome {
  const resource = toConfigResource(altered.resourceType);
  if (resource === undefined) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, `Unknown resource type ${altered.resourceType}`);
  }
  const malformed = validateRequest(resource, altered, context);
  if (malformed !== undefined) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, malformed);
  }
  const stored: ConfigOverrides = getOverrides(image, resource).get(altered.resourceName) ?? new Map();
  const current = new Map(stored);
  if (resource === 'group') current.delete(DEAD_LETTER_GRANTOR);
  const next =
    context.mode === 'replace' ? replaceConfigs(altered) : applyOperations(resource, altered, current);
  if ('errorCode' in next) {
    return next;
  }
  const invalid =
    checkExposureLock(resource, current, next, context) ??
    limits.reserve(resource, current, next) ??
    validate(image, resource, altered.resourceName, next, context);
  if (invalid !== undefined) return invalid;
  const grantor = resource === 'group' ? deadLetterGrantor(image, altered, stored, next, context) : undefined;
  if (typeof grantor === 'object') return grantor;
  if (grantor !== undefined) next.set(DEAD_LETTER_GRANTOR, grantor);
  return { resource, configs: difference(stored, next) };
}

function checkExposureLock(
  resource: ConfigResource,
  current: ConfigOverrides,
  next: ConfigOverrides,
  { exposureLockReason }: AlterContext,
): Outcome | undefined {
  if (resource !== 'broker' || exposureLockReason === undefined) return undefined;
  const isLocked = [...next].some(
    ([name, value]) => AUTHENTICATION_CONFIG.test(name) && value !== current.get(name),
  );
  return isLocked ? errorOutcome(ErrorCode.POLICY_VIOLATION, exposureLockReason) : undefined;
}

/**
 * Returns the group's dead-letter grantor after the change. The grantor is the client that last changed the
 * group's dead-letter configs. Returns undefined if there is no grantor, or the error if authorization fails.
 */
function deadLetterGrantor(
  image: MetadataImage,
  { configs }: AlterConfigsResource,
  stored: ConfigOverrides,
  next: ConfigOverrides,
  { authorizeDeadLetters }: AlterContext,
): Outcome | string | undefined {
  const topic = next.get('errors.deadletterqueue.topic.name')?.trim() ?? '';
  if (topic === '') return undefined;
  // Setting a dead-letter config to its current value also triggers authorization. This lets an administrator
  // become the grantor without changing any value.
  const names = [...configs.map(({ name }) => name), ...Object.keys(difference(stored, next))];
  return names.some((name) => name.startsWith('errors.deadletterqueue.'))
    ? authorizeDeadLetters?.(image, topic)
    : stored.get(DEAD_LETTER_GRANTOR);
}

/**
 * Validates the parts of a request that do not depend on config definitions. Returns an error message or
 * undefined.
 */
function validateRequest(
  resource: ConfigResource,
  { resourceName, configs }: AlterConfigsResource,
  { brokerId }: AlterContext,
): string | undefined {
  const malformed = validateChangeStructure(configs);
  if (malformed !== undefined) {
    return malformed;
  }
  if (resource === 'broker' && resourceName !== '') {
    if (!/^[+-]?\d+$/.test(resourceName)) {
      return `Node id must be an integer, but it is: ${resourceName}`;
    }
    return Number(resourceName) === brokerId
      ? undefined
      : `Unexpected broker id, expected ${brokerId}, but received ${resourceName}`;
  }
  if (resource === 'client-metrics' && resourceName === '') {
    return "Subscription name can't be empty";
  }
  if (resource !== 'broker' && resourceName === '') {
    return `Default ${resource} resources are not allowed.`;
  }
  return undefined;
}

function replaceConfigs({ configs }: AlterConfigsResource): Map<string, string> {
  return new Map(configs.map(({ name, value }) => [name, value as string]));
}

function applyOperations(
  resource: ConfigResource,
  { configs }: AlterConfigsResource,
  current: ConfigOverrides,
): Map<string, string> | Outcome {
  const next = new Map(current);
  for (const { name, value, configOperation = AlterOperation.SET } of configs) {
    if (configOperation === AlterOperation.SET) {
      next.set(name, value as string);
    } else if (configOperation === AlterOperation.DELETE) {
      next.delete(name);
    } else {
      const definition = getDefinitions(resource).get(name);
      if (definition?.type !== 'LIST') {
        return errorOutcome(
          ErrorCode.INVALID_CONFIG,
          notAListMessage(resource, name, definition !== undefined, configOperation),
        );
      }
      const before = (current.get(name) ?? definition.default ?? '').split(',').filter((item) => item !== '');
      const items = new Set((value as string).split(','));
      const after =
        configOperation === AlterOperation.APPEND
          ? [...new Set([...before, ...items])]
          : before.filter((item) => !items.has(item));
      next.set(name, after.join(','));
    }
  }
  return next;
}

function notAListMessage(resource: ConfigResource, name: string, known: boolean, operation: number): string {
  const verb = OPERATION_NAMES[operation] as string;
  if (resource === 'broker') {
    return known
      ? `Config value ${verb.toLowerCase()} is not allowed for config key: ${name}`
      : `Unknown config name: ${name}`;
  }
  return `Can't ${verb} to key ${name} because its type is not LIST.`;
}

function validate(
  image: MetadataImage,
  resource: ConfigResource,
  name: string,
  next: ConfigOverrides,
  { config, brokerId }: AlterContext,
): Outcome | undefined {
  if ([...next.values()].some((value) => Buffer.byteLength(value) > MAX_CONFIG_VALUE_BYTES)) {
    return errorOutcome(
      ErrorCode.INVALID_CONFIG,
      `The configuration value cannot be added because it exceeds the maximum value size of ${MAX_CONFIG_VALUE_BYTES} bytes.`,
    );
  }
  if (next.size > MAX_CONFIGS_PER_RESOURCE) {
    return errorOutcome(
      ErrorCode.INVALID_CONFIG,
      `A resource can have at most ${MAX_CONFIGS_PER_RESOURCE} configs, but this one would have ${next.size}.`,
    );
  }
  const layers = brokerLayers(image, config, brokerId);
  if (resource === 'broker') {
    const error = validateDynamicBrokerConfig(image, config, name, next);
    return error === undefined ? undefined : errorOutcome(ErrorCode.INVALID_REQUEST, error);
  }
  if (resource === 'group') {
    const [error] = validateGroupConfig(next, layers);
    return error === undefined ? undefined : errorOutcome(ErrorCode.INVALID_CONFIG, error);
  }
  if (resource === 'client-metrics') {
    return validateClientMetricsConfig(next);
  }
  const illegal = validateTopicName(name);
  if (illegal !== undefined) {
    return errorOutcome(ErrorCode.INVALID_TOPIC_EXCEPTION, illegal);
  }
  const [error] = validateTopicConfigs(next, layers, { topic: name, registry: config.schemaRegistry });
  if (error !== undefined) {
    return errorOutcome(ErrorCode.INVALID_CONFIG, error);
  }
  if (!image.topics.has(name))
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `The topic '${name}' does not exist.`);
  const mirroredError = findMirroredTopicError(image, name);
  if (mirroredError !== undefined) return errorOutcome(ErrorCode.POLICY_VIOLATION, mirroredError);
  const roleError = topicRole(config, name)?.findConfigError(next);
  return roleError === undefined ? undefined : errorOutcome(ErrorCode.INVALID_CONFIG, roleError);
}

function difference(
  current: ConfigOverrides,
  next: ConfigOverrides,
): Readonly<Record<string, string | null>> {
  const set = [...next].filter(([name, value]) => current.get(name) !== value);
  const removed = [...current.keys()]
    .filter((name) => !next.has(name))
    .map((name): [string, null] => [name, null]);
  return Object.fromEntries<string | null>([...set, ...removed]);
}

function getOverrides(image: MetadataImage, resource: ConfigResource): ReadonlyMap<string, ConfigOverrides> {
  return {
    topic: image.topicConfigs,
    broker: image.brokerConfigs,
    group: image.groupConfigs,
    'client-metrics': image.clientMetricsConfigs,
  }[resource];
}

function getDefinitions(resource: ConfigResource): typeof TOPIC_CONFIG_DEFS {
  return {
    topic: TOPIC_CONFIG_DEFS,
    broker: BROKER_CONFIG_DEFS,
    group: GROUP_CONFIG_DEFS,
    // As in Kafka, client metrics lists can be replaced, but APPEND and SUBTRACT are rejected. With an empty
    // map, `applyOperations` finds no LIST definition and rejects both operations.
    'client-metrics': new Map(),
  }[resource];
}
