// ACL checks for APIs that need a permission on the cluster resource. A request is allowed or denied as a
// whole.
import type {
  AlterClientQuotasRequest,
  AlterClientQuotasResponse,
} from '@moldau/protocol/generated/alter-client-quotas.ts';
import {
  newAlterClientQuotasResponse,
  newAlterClientQuotasResponseEntryData,
} from '@moldau/protocol/generated/alter-client-quotas.ts';
import {
  newAlterPartitionReassignmentsResponse,
  type AlterPartitionReassignmentsRequest,
  type AlterPartitionReassignmentsResponse,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import {
  newAlterReplicaLogDirPartitionResult,
  newAlterReplicaLogDirsResponse,
  newAlterReplicaLogDirTopicResult,
  type AlterReplicaLogDirsRequest,
  type AlterReplicaLogDirsResponse,
} from '@moldau/protocol/generated/alter-replica-log-dirs.ts';

import {
  newDescribeClientQuotasResponse,
  type DescribeClientQuotasRequest,
  type DescribeClientQuotasResponse,
} from '@moldau/protocol/generated/describe-client-quotas.ts';
import type {
  DescribeClusterRequest,
  DescribeClusterResponse,
} from '@moldau/protocol/generated/describe-cluster.ts';
import {
  newDescribeLogDirsResponse,
  type DescribeLogDirsRequest,
  type DescribeLogDirsResponse,
} from '@moldau/protocol/generated/describe-log-dirs.ts';
import {
  newDescribeQuorumResponse,
  type DescribeQuorumRequest,
  type DescribeQuorumResponse,
} from '@moldau/protocol/generated/describe-quorum.ts';

import {
  newElectLeadersResponse,
  newPartitionResult,
  newReplicaElectionResult,
  type ElectLeadersRequest,
  type ElectLeadersResponse,
} from '@moldau/protocol/generated/elect-leaders.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newListConfigResourcesResponse,
  type ListConfigResourcesRequest,
  type ListConfigResourcesResponse,
} from '@moldau/protocol/generated/list-config-resources.ts';
import {
  newListPartitionReassignmentsResponse,
  type ListPartitionReassignmentsRequest,
  type ListPartitionReassignmentsResponse,
} from '@moldau/protocol/generated/list-partition-reassignments.ts';
import {
  newUnregisterBrokerResponse,
  type UnregisterBrokerRequest,
  type UnregisterBrokerResponse,
} from '@moldau/protocol/generated/unregister-broker.ts';
import {
  newUnregisterControllerResponse,
  type UnregisterControllerRequest,
  type UnregisterControllerResponse,
} from '@moldau/protocol/generated/unregister-controller.ts';
import {
  newUpdateFeaturesResponse,
  type UpdateFeaturesRequest,
  type UpdateFeaturesResponse,
} from '@moldau/protocol/generated/update-features.ts';
import { AclOperation, CLUSTER_NAME, ResourceType } from '../../image/acl-binding.ts';
import { CLUSTER_OPERATIONS } from '../authorized-operations.ts';
import type { Asking, Guard } from './guard.ts';
import { CLUSTER_REFUSED } from './refusal-text.ts';

export const REFUSED = { errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED, errorMessage: CLUSTER_REFUSED };

/** Creates a guard that requires `operation` on the cluster. */
export function needs<Request, Response>(
  operation: number,
  refuse: (request: Request) => Response,
): Guard<Request, Response> {
  return (asking, request) =>
    asking.cluster(operation) ? { allowed: request } : { refused: refuse(request) };
}

export const alterClientQuotasGuard = needs<AlterClientQuotasRequest, AlterClientQuotasResponse>(
  AclOperation.ALTER_CONFIGS,
  ({ entries }) =>
    newAlterClientQuotasResponse({
      entries: entries.map(({ entity }) => newAlterClientQuotasResponseEntryData({ ...REFUSED, entity })),
    }),
);

export const describeClientQuotasGuard = needs<DescribeClientQuotasRequest, DescribeClientQuotasResponse>(
  AclOperation.DESCRIBE_CONFIGS,
  () => newDescribeClientQuotasResponse({ ...REFUSED, entries: null }),
);

export const alterPartitionReassignmentsGuard = needs<
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse
>(AclOperation.ALTER, ({ topics }) =>
  newAlterPartitionReassignmentsResponse({
    ...REFUSED,
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ ...REFUSED, partitionIndex })),
    })),
  }),
);

export const listPartitionReassignmentsGuard = needs<
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse
>(AclOperation.DESCRIBE, () => newListPartitionReassignmentsResponse(REFUSED));

export const alterReplicaLogDirsGuard = needs<AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse>(
  AclOperation.ALTER,
  ({ dirs }) =>
    newAlterReplicaLogDirsResponse({
      results: dirs.flatMap(({ topics }) =>
        topics.map(({ name, partitions }) =>
          newAlterReplicaLogDirTopicResult({
            topicName: name,
            partitions: partitions.map((partitionIndex) =>
              newAlterReplicaLogDirPartitionResult({ partitionIndex, errorCode: REFUSED.errorCode }),
            ),
          }),
        ),
      ),
    }),
);

export const describeLogDirsGuard = needs<DescribeLogDirsRequest, DescribeLogDirsResponse>(
  AclOperation.DESCRIBE,
  () => newDescribeLogDirsResponse({ errorCode: REFUSED.errorCode }),
);

export const describeQuorumGuard = needs<DescribeQuorumRequest, DescribeQuorumResponse>(
  AclOperation.DESCRIBE,
  () => newDescribeQuorumResponse(REFUSED),
);

export const electLeadersGuard = needs<ElectLeadersRequest, ElectLeadersResponse>(
  AclOperation.ALTER,
  ({ topicPartitions }) =>
    newElectLeadersResponse({
      errorCode: REFUSED.errorCode,
      replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) =>
        newReplicaElectionResult({
          topic,
          partitionResult: partitions.map((partitionId) => newPartitionResult({ ...REFUSED, partitionId })),
        }),
      ),
    }),
);

export const listConfigResourcesGuard = needs<ListConfigResourcesRequest, ListConfigResourcesResponse>(
  AclOperation.DESCRIBE_CONFIGS,
  () => newListConfigResourcesResponse({ errorCode: REFUSED.errorCode }),
);

export const unregisterBrokerGuard = needs<UnregisterBrokerRequest, UnregisterBrokerResponse>(
  AclOperation.ALTER,
  () => newUnregisterBrokerResponse(REFUSED),
);

export const unregisterControllerGuard = needs<UnregisterControllerRequest, UnregisterControllerResponse>(
  AclOperation.ALTER,
  () => newUnregisterControllerResponse(REFUSED),
);

export const updateFeaturesGuard = needs<UpdateFeaturesRequest, UpdateFeaturesResponse>(AclOperation.ALTER, () =>
  newUpdateFeaturesResponse(REFUSED),
);





/** Any client may list the brokers. Only the authorized operations are filtered. */
export const describeClusterGuard: Guard<DescribeClusterRequest, DescribeClusterResponse> = (asking, request) => ({
  allowed: request,
  finish(response) {
    if (!request.includeClusterAuthorizedOperations) return;
    response.clusterAuthorizedOperations = clusterOperations(asking);
  },
});

/** Returns the client's authorized cluster operations, or none if it lacks DESCRIBE on the cluster. */
export function clusterOperations(asking: Asking): number {
  if (!asking.cluster(AclOperation.DESCRIBE)) return 0;
  return asking.operations(CLUSTER_OPERATIONS, ResourceType.CLUSTER, CLUSTER_NAME);
}
