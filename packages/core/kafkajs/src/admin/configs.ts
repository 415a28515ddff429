// The config methods of the KafkaJS admin, which use the protocol's numeric codes.
//
// Invariant: as in KafkaJS, `alterConfigs` replaces all configs of a resource. Omitted configs return to
// their defaults.

import type { Kafka as Client } from '@moldau/client';
import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsRequest,
} from '@moldau/protocol/messages/alter-configs';
import {
  describeConfigsRequest,
  describeConfigsResponse,
  newDescribeConfigsRequest,
  type DescribeConfigsResourceResult,
} from '@moldau/protocol/messages/describe-configs';

import { KafkaJSNonRetriableError } from '../errors.ts';
import { createProtocolError } from '../group-description.ts';
import { ConfigResourceTypes, ConfigSource } from '../constants.ts';

export interface ResourceConfigQuery {
  type: ConfigResourceTypes;
  name: string;
  configNames?: string[];
}

export interface ConfigSynonyms {
  configName: string;
  configValue: string;
  configSource: ConfigSource;
}

export interface ConfigEntries {
  configName: string;
  configValue: string;
  isDefault: boolean;
  configSource: ConfigSource;
  isSensitive: boolean;
  readOnly: boolean;
  configSynonyms: ConfigSynonyms[];
}

export interface DescribeConfigResponse {
  resources: {
    configEntries: ConfigEntries[];
    errorCode: number;
    errorMessage: string;
    resourceName: string;
    resourceType: ConfigResourceTypes;
  }[];
  throttleTime: number;
}

export interface IResourceConfigEntry {
  name: string;
  value: string;
}

export interface IResourceConfig {
  type: ConfigResourceTypes;
  name: string;
  configEntries: IResourceConfigEntry[];
}

export interface AlterConfigsResponse {
  resources: {
    errorCode: number;
    errorMessage: string | null;
    resourceName: string;
    resourceType: ConfigResourceTypes;
  }[];
  throttleTime: number;
}

const DESCRIBE_CONFIGS = { request: describeConfigsRequest, response: describeConfigsResponse };
const ALTER_CONFIGS = { request: alterConfigsRequest, response: alterConfigsResponse };

/** @throws KafkaJSProtocolError, KafkaJSNonRetriableError, KafkaError */
export async function describeConfigs(
  client: Client,
  resources: readonly ResourceConfigQuery[],
  includeSynonyms: boolean,
): Promise<DescribeConfigResponse> {
  checkResources(resources);
  const responses = await Promise.all(
    groupByBroker(resources).map(async ([broker, brokerResources]) => {
      const request = newDescribeConfigsRequest({
        includeSynonyms,
        resources: brokerResources.map(({ type, name, configNames }) => ({
          resourceType: type,
          resourceName: name,
          configurationKeys: configNames ?? null,
        })),
      });
      return (await client.cluster.request(broker ?? 'any', DESCRIBE_CONFIGS, request)).message.results;
    }),
  );
  const results = responses.flat();
  const failed = results.find(({ errorCode }) => errorCode !== 0);
  if (failed !== undefined) throw createProtocolError(failed.errorCode, failed.errorMessage);
  return {
    throttleTime: 0,
    resources: results.map((result) => ({
      errorCode: result.errorCode,
      // This is null on success, although KafkaJS declares it as a string.
      errorMessage: result.errorMessage as string,
      resourceType: result.resourceType as ConfigResourceTypes,
      resourceName: result.resourceName,
      configEntries: result.configs.map(toConfigEntry),
    })),
  };
}

function toConfigEntry(config: DescribeConfigsResourceResult): ConfigEntries {
  return {
    configName: config.name,
    configValue: config.value as string,
    readOnly: config.readOnly,
    isDefault: config.configSource === ConfigSource.DEFAULT_CONFIG,
    configSource: config.configSource as ConfigSource,
    isSensitive: config.isSensitive,
    configSynonyms: config.synonyms.map(({ name, value, source }) => ({
      configName: name,
      configValue: value as string,
      configSource: source as ConfigSource,
    })),
  };
}

/** @throws KafkaJSProtocolError, KafkaJSNonRetriableError, KafkaError */
export async function alterConfigs(
  client: Client,
  resources: readonly IResourceConfig[],
  validateOnly: boolean,
): Promise<AlterConfigsResponse> {
  checkResources(resources);
  for (const { configEntries } of resources) {
    const entries: readonly unknown[] | undefined = configEntries;
    const valid =
      Array.isArray(entries) &&
      entries.every((item) => typeof (item as { name?: unknown })?.name === 'string');
    if (!valid)
      throw new KafkaJSNonRetriableError(
        'Invalid resources array, configEntries has to be an array of names and values',
      );
  }
  const responses = await Promise.all(
    groupByBroker(resources).map(async ([broker, brokerResources]) => {
      const request = newAlterConfigsRequest({
        validateOnly,
        resources: brokerResources.map(({ type, name, configEntries }) => ({
          resourceType: type,
          resourceName: name,
          configs: configEntries.map(({ name: key, value }) => ({ name: key, value: value ?? null })),
        })),
      });
      return (await client.cluster.request(broker ?? 'controller', ALTER_CONFIGS, request)).message.responses;
    }),
  );
  const results = responses.flat();
  const failed = results.find(({ errorCode }) => errorCode !== 0);
  if (failed !== undefined) throw createProtocolError(failed.errorCode, failed.errorMessage);
  return {
    throttleTime: 0,
    resources: results.map(({ errorCode, errorMessage, resourceName, resourceType }) => ({
      errorCode,
      errorMessage,
      resourceName,
      resourceType: resourceType as ConfigResourceTypes,
    })),
  };
}

/**
 * Groups resources by the broker that has to handle them. The broker is undefined for resources that are not
 * tied to one broker.
 */
function groupByBroker<R extends { readonly type: number; readonly name: string }>(
  resources: readonly R[],
): [broker: number | undefined, R[]][] {
  const groups = new Map<number | undefined, R[]>();
  for (const resource of resources) {
    const isBrokerResource =
      resource.type === ConfigResourceTypes.BROKER || resource.type === ConfigResourceTypes.BROKER_LOGGER;
    const broker = isBrokerResource && /^\d+$/.test(resource.name) ? Number(resource.name) : undefined;
    const group = groups.get(broker);
    if (group === undefined) groups.set(broker, [resource]);
    else group.push(resource);
  }
  return [...groups];
}

function checkResources(resources: readonly { readonly type: unknown; readonly name: unknown }[]): void {
  if (!Array.isArray(resources) || resources.length === 0)
    throw new KafkaJSNonRetriableError(`Invalid resources array ${JSON.stringify(resources)}`);
  for (const { type, name } of resources) {
    if (!(Object.values(ConfigResourceTypes) as unknown[]).includes(type))
      throw new KafkaJSNonRetriableError(`Invalid resource type ${String(type)}`);
    if (typeof name !== 'string') throw new KafkaJSNonRetriableError(`Invalid resource name ${String(name)}`);
  }
}
