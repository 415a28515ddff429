// Defines the config resource types and implements DescribeConfigs, which returns each config with the source
// of its value (KIP-226, KIP-569).

import { ErrorCode } from '@moldau/protocol';
import {
  describeConfigsRequest,
  type DescribeConfigsResourceResult,
  describeConfigsResponse,
  newDescribeConfigsRequest,
} from '@moldau/protocol/messages/describe-configs';
import type { Cluster, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import type { AdminContext } from '../core/admin-context.ts';
import type { CallOptions } from '../core/call-options.ts';
import { executeBatch } from '../core/executor.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';

/** The protocol value of each resource type. */
const RESOURCE_TYPE_IDS = {
  topic: 2,
  broker: 4,
  'broker-logger': 8,
  'client-metrics': 16,
  group: 32,
} as const;

export type ConfigResourceType = keyof typeof RESOURCE_TYPE_IDS;

/**
 * A resource that has configs. A `broker` resource with an empty name holds the cluster-wide default broker
 * configs. A `broker-logger` resource holds the log levels of a broker.
 */
export interface ConfigResource {
  readonly type: ConfigResourceType;
  /** The name of the resource. For a broker, this is its ID as a string. */
  readonly name: string;
}

export const RESOURCE_TYPES: readonly ConfigResourceType[] = Object.keys(
  RESOURCE_TYPE_IDS,
) as ConfigResourceType[];

/** Where a config value comes from, for example a topic override or the broker's static config. */
type ConfigSource = (typeof SOURCES)[number];
/** The config sources, indexed by their protocol value. */
const SOURCES = [
  'unknown',
  'topic',
  'broker',
  'default-broker',
  'static-broker',
  'default',
  'broker-logger',
  'client-metrics',
  'group',
] as const;

type ConfigType = (typeof CONFIG_TYPES)[number];
const CONFIG_TYPES = [
  'unknown',
  'boolean',
  'string',
  'int',
  'short',
  'long',
  'double',
  'list',
  'class',
  'password',
] as const;

export interface ConfigEntry {
  readonly name: string;
  /** The config value, or null if the config is unset or sensitive. */
  readonly value: string | null;
  readonly source: ConfigSource;
  /** Whether the value is Kafka's built-in default. */
  readonly isDefault: boolean;
  readonly sensitive: boolean;
  readonly readOnly: boolean;
  /** The data type. `unknown` before Kafka 2.6. */
  readonly type: ConfigType;
  /**
   * The value from every source that sets this config, in order of precedence. Empty unless requested with
   * `synonyms: true`.
   */
  readonly synonyms: readonly {
    readonly name: string;
    readonly value: string | null;
    readonly source: ConfigSource;
  }[];
  /** The description of the config, if requested with `documentation: true`. Requires Kafka 2.6. */
  readonly documentation: string | undefined;
}

export interface DescribeConfigsOptions extends CallOptions {
  /** The configs to return. Defaults to all. */
  readonly names?: readonly string[];
  readonly synonyms?: boolean;
  readonly documentation?: boolean;
}

const describeConfigsApi = { request: describeConfigsRequest, response: describeConfigsResponse };
/** The first DescribeConfigs version that returns types and documentation (KIP-569, Kafka 2.6). */
const DOCUMENTATION_MIN_VERSION = 3;

export function describeConfigs(
  context: AdminContext,
): OneOrMany<ConfigResource, ReadonlyMap<string, ConfigEntry>, DescribeConfigsOptions> {
  return oneOrMany(async (resources, options = {}) =>
    executeBatch<ConfigResource, ReadonlyMap<string, ConfigEntry>>(
      context,
      {
        description: 'describing configs',
        items: resources,
        route: (batch) => Promise.resolve(batch.map((resource) => ({ target: resourceTarget(resource) }))),
        send: async (target, batch, requestOptions) => {
          const { message } = await context.request(
            target,
            describeConfigsApi,
            (version) =>
              newDescribeConfigsRequest({
                resources: batch.map((resource) => ({
                  resourceType: resourceTypeId(resource.type),
                  resourceName: resource.name,
                  configurationKeys: options.names === undefined ? null : [...options.names],
                })),
                includeSynonyms: options.synonyms ?? false,
                includeDocumentation:
                  version >= DOCUMENTATION_MIN_VERSION && (options.documentation ?? false),
              }),
            requestOptions,
          );
          return batch.map((resource) => {
            const type = resourceTypeId(resource.type);
            const response = message.results.find(
              (result) => result.resourceType === type && result.resourceName === resource.name,
            );
            if (response?.errorCode === 0) {
              return {
                value: new Map(response.configs.map((config) => [config.name, toConfigEntry(config)])),
              };
            }
            const errorCode = response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return { errorCode, message: response?.errorMessage ?? null };
          });
        },
        errorDetails: (resource) =>
          resource.type === 'topic'
            ? { topic: resource.name }
            : { hint: `The request was for ${formatResource(resource)}.` },
      },
      options,
    ),
  );
}

/** @throws KafkaError INVALID_ARGUMENT */
export function resourceTypeId(type: ConfigResourceType): number {
  const typeId: number | undefined = RESOURCE_TYPE_IDS[type];
  if (typeId === undefined) {
    throw clientError(
      'INVALID_ARGUMENT',
      `\`type\` must be one of ${RESOURCE_TYPES.join(', ')}, not ${JSON.stringify(type)}`,
    );
  }
  return typeId;
}

export function resourceTypeFromId(typeId: number): ConfigResourceType | undefined {
  return RESOURCE_TYPES.find((type) => RESOURCE_TYPE_IDS[type] === typeId);
}

/**
 * Returns the broker to send a request about this resource to. The configs and loggers of a specific broker
 * must be requested from that broker. Any broker can serve the other resources.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function resourceTarget({ type, name }: ConfigResource): Target {
  if (type !== 'broker' && type !== 'broker-logger') return 'any';
  if (type === 'broker' && name === '') return 'any';
  const id = Number(name);
  if (!Number.isSafeInteger(id) || id < 0 || name === '') {
    throw clientError(
      'INVALID_ARGUMENT',
      `the name of a ${type} resource must be a broker ID, not ${JSON.stringify(name)}`,
    );
  }
  return id;
}

export function formatResource({ type, name }: ConfigResource): string {
  return `${type} ${name}`;
}

function toConfigEntry(config: DescribeConfigsResourceResult): ConfigEntry {
  const source = SOURCES[config.configSource] ?? 'unknown';
  return {
    name: config.name,
    value: config.value,
    source,
    isDefault: source === 'default',
    sensitive: config.isSensitive,
    readOnly: config.readOnly,
    type: CONFIG_TYPES[config.configType] ?? 'unknown',
    synonyms: config.synonyms.map((synonym) => ({
      name: synonym.name,
      value: synonym.value,
      source: SOURCES[synonym.source] ?? 'unknown',
    })),
    documentation: config.documentation ?? undefined,
  };
}

/**
 * Returns whether any broker reports the default for one of these configs. Apache Kafka confirms a change
 * before its brokers have applied it.
 *
 * @throws KafkaError
 */
export async function isDefaultOnAnyBroker(
  cluster: Cluster,
  { type, name }: ConfigResource,
  names: string[],
): Promise<boolean> {
  const request = newDescribeConfigsRequest({
    resources: [{ resourceType: resourceTypeId(type), resourceName: name, configurationKeys: names }],
  });
  await cluster.refreshMetadata();
  const responses = await Promise.all(
    Array.from(cluster.image.brokers.keys(), (id) => cluster.request(id, describeConfigsApi, request)),
  );
  return responses.some(({ message }) =>
    message.results[0]?.configs.some((config) => toConfigEntry(config).isDefault),
  );
}
