// Describes the cluster and manages its feature levels.
//
// DescribeCluster requires Kafka 2.8 (KIP-700). With older brokers, the client sends a Metadata request
// instead.
//
// ApiVersions reports the feature levels (KIP-584), and UpdateFeatures changes them.

import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import {
  describeClusterRequest,
  describeClusterResponse,
  newDescribeClusterRequest,
} from '@moldau/protocol/messages/describe-cluster';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import {
  newFeatureUpdateKey,
  newUpdateFeaturesRequest,
  updateFeaturesRequest,
  updateFeaturesResponse,
} from '@moldau/protocol/messages/update-features';
import type { BrokerInfo } from '../cluster/cluster.ts';
import type { AdminContext } from './core/admin-context.ts';
import { requireInteger } from './core/arguments.ts';
import type { CallOptions } from './core/call-options.ts';
import { executeOne } from './core/executor.ts';
import { type AclOperation, decodeOperations } from './security/operations.ts';

export interface ClusterDescription {
  readonly clusterId: string | null;
  /**
   * The broker ID of the controller, or -1 if there is none. In KRaft mode, this is instead the ID of an
   * arbitrary broker, which forwards requests to the real controller.
   */
  readonly controller: number;
  readonly brokers: readonly (BrokerInfo & { readonly fenced: boolean })[];
  /** The operations that the caller is allowed to perform on the cluster. Undefined unless requested. */
  readonly authorizedOperations?: readonly AclOperation[] | undefined;
}

export interface DescribeClusterOptions extends CallOptions {
  /** Includes fenced brokers (KIP-1073). Requires Kafka 4.0. Defaults to false. */
  readonly fenced?: boolean;
  /** Includes the authorized operations of the caller (KIP-430). Requires Kafka 2.8. Defaults to false. */
  readonly authorizedOperations?: boolean;
}

const describeClusterApi = { request: describeClusterRequest, response: describeClusterResponse };
const metadataApi = { request: metadataRequest, response: metadataResponse };
const FENCED_BROKERS_MIN_VERSION = 2;

export function describeCluster(
  context: AdminContext,
  options: DescribeClusterOptions = {},
): Promise<ClusterDescription> {
  return executeOne(
    context,
    'describing the cluster',
    'any',
    async (target, requestOptions) => {
      const fenced = options.fenced ?? false;
      const withOperations = options.authorizedOperations ?? false;
      if (
        !fenced &&
        !withOperations &&
        (await context.cluster.version(target, describeClusterApi, requestOptions)) === undefined
      ) {
        const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
        const metadata = (
          await context.request(target, metadataApi, message, { ...requestOptions, minVersion: 4 })
        ).message;
        const brokers = metadata.brokers.map(({ nodeId, host, port, rack }) => ({
          id: nodeId,
          host,
          port,
          rack,
          fenced: false,
        }));
        return { value: { clusterId: metadata.clusterId, controller: metadata.controllerId, brokers } };
      }
      const message = newDescribeClusterRequest({
        includeFencedBrokers: fenced,
        includeClusterAuthorizedOperations: withOperations,
      });
      const response = (
        await context.request(target, describeClusterApi, message, {
          ...requestOptions,
          minVersion: fenced ? FENCED_BROKERS_MIN_VERSION : 0,
        })
      ).message;
      if (response.errorCode !== 0) return { errorCode: response.errorCode, message: response.errorMessage };
      return {
        value: {
          clusterId: response.clusterId,
          controller: response.controllerId,
          brokers: response.brokers.map(({ brokerId, host, port, rack, isFenced }) => ({
            id: brokerId,
            host,
            port,
            rack,
            fenced: isFenced,
          })),
          ...(withOperations
            ? { authorizedOperations: decodeOperations(response.clusterAuthorizedOperations) }
            : {}),
        },
      };
    },
    options,
  );
}

export interface Feature {
  /** For example `metadata.version`, `group.version`, `transaction.version` or `share.version`. */
  readonly name: string;
  /** The feature's finalized, cluster-wide level. 0 means that the feature is disabled. */
  readonly level: number;
  /**
   * The range of levels that the queried broker supports. Undefined if that broker does not know the feature.
   */
  readonly supported: { readonly min: number; readonly max: number } | undefined;
}

export interface FeatureUpdate {
  readonly name: string;
  /** The new level. 0 disables the feature. */
  readonly level: number;
  /** The kind of change. Defaults to `upgrade`. An `unsafe-downgrade` can lose metadata. */
  readonly as?: 'upgrade' | 'safe-downgrade' | 'unsafe-downgrade';
}

const UPGRADE_TYPES = ['upgrade', 'safe-downgrade', 'unsafe-downgrade'];
const versionsApi = { request: apiVersionsRequest, response: apiVersionsResponse };
const updateApi = { request: updateFeaturesRequest, response: updateFeaturesResponse };
const UPGRADE_TYPE_MIN_VERSION = 1;

export interface DescribeFeaturesOptions extends CallOptions {
  /** The ID of the broker to query. Defaults to any broker. */
  readonly broker?: number;
}

/** Returns the features sorted by name. Brokers before Kafka 2.7 report none. */
export function describeFeatures(
  context: AdminContext,
  options: DescribeFeaturesOptions = {},
): Promise<readonly Feature[]> {
  return executeOne(
    context,
    'describing features',
    options.broker === undefined ? 'any' : requireInteger(options.broker, 0, '`broker`'),
    async (target, requestOptions) => {
      const message = newApiVersionsRequest({ clientSoftwareName: 'moldau', clientSoftwareVersion: '0' });
      const response = (await context.request(target, versionsApi, message, requestOptions)).message;
      if (response.errorCode !== 0) return { errorCode: response.errorCode };
      const levels = new Map(
        response.finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]),
      );
      const supported = new Map(
        response.supportedFeatures.map(({ name, minVersion, maxVersion }) => [
          name,
          { min: minVersion, max: maxVersion },
        ]),
      );
      const names = [...new Set([...levels.keys(), ...supported.keys()])].sort();
      return {
        value: names.map((name) => ({ name, level: levels.get(name) ?? 0, supported: supported.get(name) })),
      };
    },
    options,
  );
}

export function updateFeatures(
  context: AdminContext,
  updates: readonly FeatureUpdate[],
  options: CallOptions & { readonly validateOnly?: boolean } = {},
): Promise<void> {
  const validateOnly = options.validateOnly ?? false;
  return executeOne<void>(
    context,
    'updating features',
    'controller',
    async (target, requestOptions) => {
      const { message } = await context.request(
        target,
        updateApi,
        (version) =>
          newUpdateFeaturesRequest({
            timeoutMs: requestOptions.timeout,
            validateOnly,
            featureUpdates: updates.map(({ name, level, as = 'upgrade' }) =>
              newFeatureUpdateKey({
                feature: name,
                maxVersionLevel: requireInteger(level, 0, '`level`'),
                ...(version < UPGRADE_TYPE_MIN_VERSION
                  ? { allowDowngrade: as !== 'upgrade' }
                  : { upgradeType: UPGRADE_TYPES.indexOf(as) + 1 }),
              }),
            ),
          }),
        { ...requestOptions, minVersion: validateOnly ? UPGRADE_TYPE_MIN_VERSION : 0 },
      );
      const failed =
        message.errorCode === 0 ? message.results.find(({ errorCode }) => errorCode !== 0) : message;
      return failed === undefined
        ? { value: undefined }
        : { errorCode: failed.errorCode, message: failed.errorMessage };
    },
    options,
  );
}
