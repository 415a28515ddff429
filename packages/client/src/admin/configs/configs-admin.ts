// The `admin.configs` API.

import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import type { OneOrMany } from '../core/results.ts';
import { alterConfigs, type AlterConfigsOptions, type ConfigChange } from './alter-configs.ts';
import { describeConfigs, type ConfigEntry, type DescribeConfigsOptions } from './describe-configs.ts';
import { listConfigResources } from './list-config-resources.ts';
import type { ConfigResource, ConfigResourceType } from './resource.ts';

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
   * Sets or resets configs, and adds to or removes from list configs (KIP-339). Other configs keep their
   * values.
   *
   * Per-resource errors: INVALID_CONFIG, INVALID_REQUEST, UNKNOWN_TOPIC_OR_PARTITION, POLICY_VIOLATION,
   * TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly alter: OneOrMany<ConfigChange, void, AlterConfigsOptions, ConfigResource>;
  /**
   * Lists the resources that have configs (KIP-1142). `types` defaults to all types. Requires Kafka 4.1, or
   * 3.7 for only `client-metrics`.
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
