// Config resources and DescribeConfigs, which returns each config with the source of its value (KIP-226,
// KIP-569).

import { ErrorCode } from '@moldau/protocol';
import {
  describeConfigsRequest,
  describeConfigsResponse,
  newDescribeConfigsRequest,
  type DescribeConfigsResourceResult,
} from '@moldau/protocol/generated/describe-configs.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { resourceTarget, formatResource, resourceTypeId, type ConfigResource } from './resource.ts';

/** The level at which a config value is set. */
export type ConfigSource = (typeof SOURCES)[number];
/** Indexed by the protocol value. */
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

export type ConfigType = (typeof CONFIG_TYPES)[number];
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
  /** Null if the config is unset or sensitive. */
  readonly value: string | null;
  readonly source: ConfigSource;
  /** Whether the value is Kafka's built-in default. */
  readonly isDefault: boolean;
  readonly sensitive: boolean;
  readonly readOnly: boolean;
  /** The data type. `unknown` before Kafka 2.6. */
  readonly type: ConfigType;
  /**
   * Every level that sets this config, in order of precedence. Empty unless requested with `synonyms: true`.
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
/** The first version with types and documentation (KIP-569, Kafka 2.6). */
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
        send: async (target, batch, request) => {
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
                includeDocumentation: version >= DOCUMENTATION_MIN_VERSION && (options.documentation ?? false),
              }),
            request,
          );
          return batch.map((resource) => {
            const type = resourceTypeId(resource.type);
            const response = message.results.find(
              (result) => result.resourceType === type && result.resourceName === resource.name,
            );
            if (response?.errorCode === 0) {
              return { value: new Map(response.configs.map((config) => [config.name, toConfigEntry(config)])) };
            }
            const errorCode = response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            const retry =
              errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && context.isNewTopic(resource.name);
            return { errorCode, message: response?.errorMessage ?? null, retry };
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
