// Describes the cluster and manages its feature levels.
//
// DescribeCluster requires Kafka 2.8 (KIP-700), 3.7 for controllers (KIP-919) and 4.0 for fenced brokers
// (KIP-1073). Older brokers are described through Metadata.

import {
  describeClusterRequest,
  describeClusterResponse,
  newDescribeClusterRequest,
} from '@moldau/protocol/generated/describe-cluster.ts';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import type { BrokerInfo } from '../../cluster/cluster.ts';
import { executeOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { decodeOperations, type AclOperation } from '../security/operations.ts';

export interface ClusterDescription {
  readonly clusterId: string | null;
  /**
   * The broker ID of the controller, or -1 if there is none. In KRaft mode, this is an arbitrary broker that
   * forwards requests to the controller.
   */
  readonly controller: number;
  readonly brokers: readonly (BrokerInfo & { readonly fenced: boolean })[];
  /** The operations that the caller may perform on the cluster. Undefined unless requested. */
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
    async (target, request) => {
      const fenced = options.fenced ?? false;
      const withOperations = options.authorizedOperations ?? false;
      if (!fenced && !withOperations && (await context.cluster.version(target, describeClusterApi, request)) === undefined) {
        const message = newMetadataRequest({ topics: [], allowAutoTopicCreation: false });
        const metadata = (await context.request(target, metadataApi, message, { ...request, minVersion: 4 })).message;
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
        await context.request(target, describeClusterApi, message, { ...request, minVersion: fenced ? FENCED_BROKERS_MIN_VERSION : 0 })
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
