// The `admin.configs` API.

import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
  newListConfigResourcesRequest,
} from '@moldau/protocol/messages/list-config-resources';
import type { AdminContext } from '../core/admin-context.ts';
import type { CallOptions } from '../core/call-options.ts';
import { executeOne } from '../core/executor.ts';
import type { OneOrMany } from '../core/results.ts';
import { alterConfigs, type AlterConfigsOptions, type ConfigChange } from './alter-configs.ts';
import {
  type ConfigEntry,
  type ConfigResource,
  type ConfigResourceType,
  describeConfigs,
  type DescribeConfigsOptions,
  resourceTypeFromId,
  resourceTypeId,
} from './describe-configs.ts';

/**
 * ListConfigResources (KIP-1142, Kafka 4.1). Kafka 3.7 introduced it as ListClientMetricsResources (KIP-714).
 */
const listConfigResourcesApi = { request: listConfigResourcesRequest, response: listConfigResourcesResponse };

export interface ConfigsAdmin {
  /**
   * Returns the configs of topics, brokers, broker loggers, groups and client metrics subscriptions, keyed by
   * name.
   *
   * Per-resource errors: UNKNOWN_TOPIC_OR_PARTITION, INVALID_REQUEST, TOPIC_AUTHORIZATION_FAILED,
   * CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly describe: OneOrMany<ConfigResource, ReadonlyMap<string, ConfigEntry>, DescribeConfigsOptions>;
  /**
   * Sets or resets configs, and adds values to or removes values from list configs (KIP-339). Configs that
   * the change does not name keep their values.
   *
   * Per-resource errors: INVALID_CONFIG, INVALID_REQUEST, UNKNOWN_TOPIC_OR_PARTITION, POLICY_VIOLATION,
   * TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly alter: OneOrMany<ConfigChange, void, AlterConfigsOptions, ConfigResource>;
  /**
   * Lists the resources that have configs (KIP-1142). `types` defaults to all types. Requires Kafka 4.1, or
   * Kafka 3.7 if `types` contains only `client-metrics`.
   *
   * @throws KafkaError CLUSTER_AUTHORIZATION_FAILED or UNSUPPORTED_BY_BROKER
   */
  listResources(
    options?: CallOptions & { readonly types?: readonly ConfigResourceType[] },
  ): Promise<readonly ConfigResource[]>;
}

export function configsAdmin(context: AdminContext): ConfigsAdmin {
  return {
    describe: describeConfigs(context),
    alter: alterConfigs(context),
    listResources: (options) => listConfigResources(context, options),
  };
}

async function listConfigResources(
  context: AdminContext,
  options: CallOptions & { readonly types?: readonly ConfigResourceType[] } = {},
): Promise<readonly ConfigResource[]> {
  const types = [...new Set(options.types)];
  // Version 0 lists only client metrics subscriptions.
  const minVersion = types.length === 1 && types[0] === 'client-metrics' ? 0 : 1;
  return executeOne(
    context,
    'listing config resources',
    'any',
    async (target, requestOptions) => {
      const { message } = await context.request(
        target,
        listConfigResourcesApi,
        (version) =>
          newListConfigResourcesRequest({
            resourceTypes: version === 0 ? [] : types.map(resourceTypeId),
          }),
        { ...requestOptions, minVersion },
      );
      if (message.errorCode !== 0) return { errorCode: message.errorCode };
      return {
        value: message.configResources.flatMap(({ resourceName, resourceType }) => {
          const type = resourceTypeFromId(resourceType);
          return type === undefined ? [] : [{ type, name: resourceName }];
        }),
      };
    },
    options,
  );
}
