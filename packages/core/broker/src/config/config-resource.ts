// The protocol types of the config APIs: resource types, config sources and alter operations.
import type { ConfigResource } from '../metadata-image/change.ts';

export const ConfigResourceType = {
  UNKNOWN: 0,
  TOPIC: 2,
  BROKER: 4,
  BROKER_LOGGER: 8,
  CLIENT_METRICS: 16,
  GROUP: 32,
} as const;

/**
 * Converts a `ConfigResourceType` code to the resource type that the metadata uses. Returns undefined for a
 * resource type whose configs are not stored in the metadata.
 */
export function toConfigResource(type: number): ConfigResource | undefined {
  switch (type) {
    case ConfigResourceType.TOPIC:
      return 'topic';
    case ConfigResourceType.BROKER:
      return 'broker';
    case ConfigResourceType.CLIENT_METRICS:
      return 'client-metrics';
    case ConfigResourceType.GROUP:
      return 'group';
    default:
      return undefined;
  }
}

/** The source of a config value, as DescribeConfigs and CreateTopics report it. */
export const ConfigSource = {
  UNKNOWN: 0,
  DYNAMIC_TOPIC_CONFIG: 1,
  DYNAMIC_BROKER_CONFIG: 2,
  DYNAMIC_DEFAULT_BROKER_CONFIG: 3,
  STATIC_BROKER_CONFIG: 4,
  DEFAULT_CONFIG: 5,
  DYNAMIC_BROKER_LOGGER_CONFIG: 6,
  CLIENT_METRICS_CONFIG: 7,
  GROUP_CONFIG: 8,
} as const;
export type ConfigSource = (typeof ConfigSource)[keyof typeof ConfigSource];

export interface DescribedSynonym {
  readonly name: string;
  readonly value: string | null;
  readonly source: ConfigSource;
}

/** One config, with the field names of the protocol. */
export interface DescribedConfig {
  readonly name: string;
  /** Null if the config has no value or is sensitive. */
  readonly value: string | null;
  readonly readOnly: boolean;
  readonly configSource: ConfigSource;
  readonly isSensitive: boolean;
  readonly synonyms: readonly DescribedSynonym[];
  /** The protocol's type code, or 0 for an unknown config. */
  readonly configType: number;
  readonly documentation: string;
}

/** One level in the precedence order of broker configs. */
export interface BrokerConfigLayer {
  readonly source: ConfigSource;
  readonly configs: ReadonlyMap<string, string>;
}

export const AlterOperation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const;
/** The names of the operations, indexed by operation code. */
export const OPERATION_NAMES = ['SET', 'DELETE', 'APPEND', 'SUBTRACT'];

/** One resource of an AlterConfigs or IncrementalAlterConfigs request. */
export interface AlterConfigsResource {
  /** A `ConfigResourceType` code. */
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly {
    readonly name: string;
    readonly value: string | null;
    /** An `AlterOperation` code. Defaults to SET, because AlterConfigs has no operations. */
    readonly configOperation?: number;
  }[];
}

/**
 * The maximum number of configs that a resource can have. It also limits how many configs one request can
 * name for a resource. Broker resources accept unknown config names, so the number would otherwise be
 * unbounded.
 */
export const MAX_CONFIGS_PER_RESOURCE = 1_000;

/**
 * Runs the checks that apply to every resource type. Returns an error message if the changes are malformed,
 * and undefined otherwise.
 */
export function validateChangeStructure(configs: AlterConfigsResource['configs']): string | undefined {
  // Check the number of configs first, because validating a huge list would block the event loop.
  if (configs.length > MAX_CONFIGS_PER_RESOURCE) {
    return (
      `A request can name at most ${MAX_CONFIGS_PER_RESOURCE} configs of a resource, but this one ` +
      `names ${configs.length}.`
    );
  }
  if (new Set(configs.map(({ name }) => name)).size < configs.length) {
    return 'Error due to duplicate config keys';
  }
  const nulls = configs.filter(
    ({ value, configOperation }) => value === null && configOperation !== AlterOperation.DELETE,
  );
  if (nulls.length > 0) {
    return `Null value not supported for : ${nulls.map(({ name }) => name).join(', ')}`;
  }
  const unknown = configs.find(({ configOperation = 0 }) => OPERATION_NAMES[configOperation] === undefined);
  if (unknown !== undefined) {
    return `Unknown operations type ${unknown.configOperation}`;
  }
  return undefined;
}
