// Validates config changes and turns them into metadata changes. It implements IncrementalAlterConfigs
// (KIP-339) and the older AlterConfigs, which replaces all configs of a resource.
//
// Each resource succeeds or fails atomically and independently. Error codes and messages match Kafka's,
// including its inconsistencies. For example, an invalid broker config is INVALID_REQUEST, but an invalid
// topic config is INVALID_CONFIG.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ConfigResource, MetadataChange } from '../image/change.ts';
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { topicNameProblem } from '../image/topic-rules.ts';
import { BROKER_SETTINGS, GROUP_SETTINGS, TOPIC_SETTINGS } from './all-settings.ts';
import {
  AlterOperation,
  malformedChange,
  MAX_CONFIGS_PER_RESOURCE,
  OPERATION_NAMES,
  type AlteredResource,
} from './altered-resource.ts';
import { dynamicBrokerConfigProblem } from './broker-config-rules.ts';
import type { BrokerSettings } from './broker-settings.ts';
import { clientMetricsProblem } from './client-metrics-config.ts';
import { configResourceOf } from './config-resource.ts';
import { ConfigRoom } from './config-room.ts';
import { DEAD_LETTER_GRANTOR, groupConfigProblems } from './group-config.ts';
import { refusal, SUCCESS, type Outcome } from './outcome.ts';
import { brokerLayers } from './resolve-config.ts';
import { topicConfigProblems } from './validate-topic-configs.ts';

export const MAX_CONFIG_VALUE_BYTES = 32_767;

export interface AlterContext {
  readonly settings: BrokerSettings;
  /**
   * The broker that received the request. It accepts changes to its own configs and to the cluster-wide
   * defaults.
   */
  readonly brokerId: number;
  /** Configs that the request does not name are kept with `incremental`, and removed with `replace`. */
  readonly mode: 'incremental' | 'replace';
  readonly validateOnly: boolean;
  /**
   * Authorizes a change of a group's dead-letter configs. Returns the error, or the value to store as
   * `DEAD_LETTER_GRANTOR`. Undefined when there is no authorizer.
   */
  readonly authorizeDeadLetters?: ((image: MetadataImage, topic: string) => Outcome | string) | undefined;
}

export interface AlteredOutcome extends Outcome {
  readonly resourceType: number;
  readonly resourceName: string;
}

/** Computes the changes for `MetadataStore.propose`, and one result per resource in request order. */
export function alterConfigs(
  image: MetadataImage,
  resources: readonly AlteredResource[],
  context: AlterContext,
): { readonly changes: readonly MetadataChange[]; readonly answer: readonly AlteredOutcome[] } {
  const changes: MetadataChange[] = [];
  const key = ({ resourceType, resourceName }: AlteredResource): string => `${resourceType}/${resourceName}`;
  const times = Map.groupBy(resources, key);
  const room = new ConfigRoom(image);
  const answer = resources.map((resource): AlteredOutcome => {
    const { resourceType, resourceName } = resource;
    const named = { resourceType, resourceName };
    if ((times.get(key(resource)) as unknown[]).length > 1) {
      return { ...named, ...refusal(ErrorCode.INVALID_REQUEST, 'Each resource must appear at most once.') };
    }
    const decided = alterResource(image, resource, context, room);
    if ('errorCode' in decided) {
      return { ...named, ...decided };
    }
    if (!context.validateOnly && Object.keys(decided.configs).length > 0) {
      changes.push({
        kind: 'configs-changed',
        resource: decided.resource,
        name: resourceName,
        configs: decided.configs,
      });
    }
    return { ...named, ...SUCCESS };
  });
  return { changes, answer };
}

interface Altered {
  readonly resource: ConfigResource;
  readonly configs: Readonly<Record<string, string | null>>;
}

function alterResource(
  image: MetadataImage,
  altered: AlteredResource,
  context: AlterContext,
  room: ConfigRoom,
): Altered | Outcome {
  const resource = configResourceOf(altered.resourceType);
  if (resource === undefined) {
    return refusal(ErrorCode.INVALID_REQUEST, `Unknown resource type ${altered.resourceType}`);
  }
  const malformed = requestProblem(resource, altered, context);
  if (malformed !== undefined) {
    return refusal(ErrorCode.INVALID_REQUEST, malformed);
  }
  const stored: ConfigOverrides = overridesOf(image, resource).get(altered.resourceName) ?? new Map();
  const current = new Map(stored);
  if (resource === 'group') current.delete(DEAD_LETTER_GRANTOR);
  const next = context.mode === 'replace' ? replaced(altered) : operated(resource, altered, current);
  if ('errorCode' in next) {
    return next;
  }
  const invalid =
    room.take(resource, current, next) ?? validate(image, resource, altered.resourceName, next, context);
  if (invalid !== undefined) return invalid;
  const grantor = resource === 'group' ? deadLetterGrantor(image, altered, stored, next, context) : undefined;
  if (typeof grantor === 'object') return grantor;
  if (grantor !== undefined) next.set(DEAD_LETTER_GRANTOR, grantor);
  return { resource, configs: difference(stored, next) };
}

/** Returns the grantor after the change, undefined if there is none, or the authorization error. */
function deadLetterGrantor(
  image: MetadataImage,
  { configs }: AlteredResource,
  stored: ConfigOverrides,
  next: ConfigOverrides,
  { authorizeDeadLetters }: AlterContext,
): Outcome | string | undefined {
  const topic = next.get('errors.deadletterqueue.topic.name')?.trim() ?? '';
  if (topic === '') return undefined;
  // Setting a config to its current value also triggers authorization, so that an administrator can become
  // the grantor.
  const names = [...configs.map(({ name }) => name), ...Object.keys(difference(stored, next))];
  return names.some((name) => name.startsWith('errors.deadletterqueue.'))
    ? authorizeDeadLetters?.(image, topic)
    : stored.get(DEAD_LETTER_GRANTOR);
}

/**
 * Validates the parts of a request that do not depend on config definitions. Returns an error message or
 * undefined.
 */
function requestProblem(
  resource: ConfigResource,
  { resourceName, configs }: AlteredResource,
  { brokerId }: AlterContext,
): string | undefined {
  const malformed = malformedChange(configs);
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

function replaced({ configs }: AlteredResource): Map<string, string> {
  return new Map(configs.map(({ name, value }) => [name, value as string]));
}

function operated(
  resource: ConfigResource,
  { configs }: AlteredResource,
  current: ConfigOverrides,
): Map<string, string> | Outcome {
  const next = new Map(current);
  for (const { name, value, configOperation = AlterOperation.SET } of configs) {
    if (configOperation === AlterOperation.SET) {
      next.set(name, value as string);
    } else if (configOperation === AlterOperation.DELETE) {
      next.delete(name);
    } else {
      const definition = definitionsOf(resource).get(name);
      if (definition?.type !== 'LIST') {
        return refusal(
          ErrorCode.INVALID_CONFIG,
          notAList(resource, name, definition !== undefined, configOperation),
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

function notAList(resource: ConfigResource, name: string, known: boolean, operation: number): string {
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
  { settings, brokerId }: AlterContext,
): Outcome | undefined {
  if ([...next.values()].some((value) => Buffer.byteLength(value) > MAX_CONFIG_VALUE_BYTES)) {
    return refusal(
      ErrorCode.INVALID_CONFIG,
      `The configuration value cannot be added because it exceeds the maximum value size of ${MAX_CONFIG_VALUE_BYTES} bytes.`,
    );
  }
  if (next.size > MAX_CONFIGS_PER_RESOURCE) {
    return refusal(
      ErrorCode.INVALID_CONFIG,
      `A resource can have at most ${MAX_CONFIGS_PER_RESOURCE} configs, but this one would have ${next.size}.`,
    );
  }
  const layers = brokerLayers(image, settings, brokerId);
  if (resource === 'broker') {
    const problem = dynamicBrokerConfigProblem(image, settings, name, next);
    return problem === undefined ? undefined : refusal(ErrorCode.INVALID_REQUEST, problem);
  }
  if (resource === 'group') {
    const [problem] = groupConfigProblems(next, layers);
    return problem === undefined ? undefined : refusal(ErrorCode.INVALID_CONFIG, problem);
  }
  if (resource === 'client-metrics') {
    return clientMetricsProblem(next);
  }
  const illegal = topicNameProblem(name);
  if (illegal !== undefined) {
    return refusal(ErrorCode.INVALID_TOPIC_EXCEPTION, illegal);
  }
  const [problem] = topicConfigProblems(next, layers);
  if (problem !== undefined) {
    return refusal(ErrorCode.INVALID_CONFIG, problem);
  }
  return image.topics.has(name)
    ? undefined
    : refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `The topic '${name}' does not exist.`);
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

function overridesOf(image: MetadataImage, resource: ConfigResource): ReadonlyMap<string, ConfigOverrides> {
  return {
    topic: image.topicConfigs,
    broker: image.brokerConfigs,
    group: image.groupConfigs,
    'client-metrics': image.clientMetricsConfigs,
  }[resource];
}

function definitionsOf(resource: ConfigResource): typeof TOPIC_SETTINGS {
  return {
    topic: TOPIC_SETTINGS,
    broker: BROKER_SETTINGS,
    group: GROUP_SETTINGS,
    // As in Kafka, client metrics lists can be replaced, but APPEND and SUBTRACT are rejected.
    'client-metrics': new Map(),
  }[resource];
}
