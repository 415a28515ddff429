// ACL checks for APIs that need a permission on the cluster resource. A request is allowed or denied as a
// whole.
import {
  type AlterClientQuotasRequest,
  type AlterClientQuotasResponse,
  newAlterClientQuotasResponse,
  newAlterClientQuotasResponseEntryData,
} from '@moldau/protocol/generated/alter-client-quotas.ts';
import {
  type AlterPartitionReassignmentsRequest,
  type AlterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsResponse,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import {
  type AlterReplicaLogDirsRequest,
  type AlterReplicaLogDirsResponse,
  newAlterReplicaLogDirPartitionResult,
  newAlterReplicaLogDirsResponse,
  newAlterReplicaLogDirTopicResult,
} from '@moldau/protocol/generated/alter-replica-log-dirs.ts';
import {
  type DescribeClientQuotasRequest,
  type DescribeClientQuotasResponse,
  newDescribeClientQuotasResponse,
} from '@moldau/protocol/generated/describe-client-quotas.ts';
import type {
  DescribeClusterRequest,
  DescribeClusterResponse,
} from '@moldau/protocol/generated/describe-cluster.ts';
import {
  type DescribeLogDirsRequest,
  type DescribeLogDirsResponse,
  newDescribeLogDirsResponse,
} from '@moldau/protocol/generated/describe-log-dirs.ts';
import {
  type DescribeQuorumRequest,
  type DescribeQuorumResponse,
  newDescribeQuorumResponse,
} from '@moldau/protocol/generated/describe-quorum.ts';
import {
  type ElectLeadersRequest,
  type ElectLeadersResponse,
  newElectLeadersResponse,
  newPartitionResult,
  newReplicaElectionResult,
} from '@moldau/protocol/generated/elect-leaders.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  type ListConfigResourcesRequest,
  type ListConfigResourcesResponse,
  newListConfigResourcesResponse,
} from '@moldau/protocol/generated/list-config-resources.ts';
import {
  type ListPartitionReassignmentsRequest,
  type ListPartitionReassignmentsResponse,
  newListPartitionReassignmentsResponse,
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
import { AclOperation, CLUSTER_NAME, ResourceType } from '../../metadata/image/acl-binding.ts';
import { CLUSTER_DENIED_MESSAGE, CLUSTER_OPERATIONS, type Guard, type RequestAuthorizer } from '../guard.ts';

export const CLUSTER_DENIAL = {
  errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  errorMessage: CLUSTER_DENIED_MESSAGE,
};

/** Creates a guard that requires `operation` on the cluster. */
export function requireClusterOperation<Request, Response>(
  operation: number,
  deny: (request: Request) => Response,
): Guard<Request, Response> {
  return (acl, request) => (acl.allowsCluster(operation) ? { allowed: request } : { denied: deny(request) });
}

export const alterClientQuotasGuard = requireClusterOperation<
  AlterClientQuotasRequest,
  AlterClientQuotasResponse
>(AclOperation.ALTER_CONFIGS, ({ entries }) =>
  newAlterClientQuotasResponse({
    entries: entries.map(({ entity }) =>
      newAlterClientQuotasResponseEntryData({ ...CLUSTER_DENIAL, entity }),
    ),
  }),
);

export const describeClientQuotasGuard = requireClusterOperation<
  DescribeClientQuotasRequest,
  DescribeClientQuotasResponse
>(AclOperation.DESCRIBE_CONFIGS, () => newDescribeClientQuotasResponse({ ...CLUSTER_DENIAL, entries: null }));

export const alterPartitionReassignmentsGuard = requireClusterOperation<
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse
>(AclOperation.ALTER, ({ topics }) =>
  newAlterPartitionReassignmentsResponse({
    ...CLUSTER_DENIAL,
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ ...CLUSTER_DENIAL, partitionIndex })),
    })),
  }),
);

export const listPartitionReassignmentsGuard = requireClusterOperation<
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse
>(AclOperation.DESCRIBE, () => newListPartitionReassignmentsResponse(CLUSTER_DENIAL));

export const alterReplicaLogDirsGuard = requireClusterOperation<
  AlterReplicaLogDirsRequest,
  AlterReplicaLogDirsResponse
>(AclOperation.ALTER, ({ dirs }) =>
  newAlterReplicaLogDirsResponse({
    results: dirs.flatMap(({ topics }) =>
      topics.map(({ name, partitions }) =>
        newAlterReplicaLogDirTopicResult({
          topicName: name,
          partitions: partitions.map((partitionIndex) =>
            newAlterReplicaLogDirPartitionResult({ partitionIndex, errorCode: CLUSTER_DENIAL.errorCode }),
          ),
        }),
      ),
    ),
  }),
);

export const describeLogDirsGuard = requireClusterOperation<DescribeLogDirsRequest, DescribeLogDirsResponse>(
  AclOperation.DESCRIBE,
  () => newDescribeLogDirsResponse({ errorCode: CLUSTER_DENIAL.errorCode }),
);

export const describeQuorumGuard = requireClusterOperation<DescribeQuorumRequest, DescribeQuorumResponse>(
  AclOperation.DESCRIBE,
  () => newDescribeQuorumResponse(CLUSTER_DENIAL),
);

export const electLeadersGuard = requireClusterOperation<ElectLeadersRequest, ElectLeadersResponse>(
  AclOperation.ALTER,
  ({ topicPartitions }) =>
    newElectLeadersResponse({
      errorCode: CLUSTER_DENIAL.errorCode,
      replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) =>
        newReplicaElectionResult({
          topic,
          partitionResult: partitions.map((partitionId) =>
            newPartitionResult({ ...CLUSTER_DENIAL, partitionId }),
          ),
        }),
      ),
    }),
);

export const listConfigResourcesGuard = requireClusterOperation<
  ListConfigResourcesRequest,
  ListConfigResourcesResponse
>(AclOperation.DESCRIBE_CONFIGS, () =>
  newListConfigResourcesResponse({ errorCode: CLUSTER_DENIAL.errorCode }),
);

export const unregisterBrokerGuard = requireClusterOperation<
  UnregisterBrokerRequest,
  UnregisterBrokerResponse
>(AclOperation.ALTER, () => newUnregisterBrokerResponse(CLUSTER_DENIAL));

export const unregisterControllerGuard = requireClusterOperation<
  UnregisterControllerRequest,
  UnregisterControllerResponse
>(AclOperation.ALTER, () => newUnregisterControllerResponse(CLUSTER_DENIAL));

export const updateFeaturesGuard = requireClusterOperation<UpdateFeaturesRequest, UpdateFeaturesResponse>(
  AclOperation.ALTER,
  () => newUpdateFeaturesResponse(CLUSTER_DENIAL),
);

/** Any client may list the brokers. Only the authorized operations are filtered. */
export const describeClusterGuard: Guard<DescribeClusterRequest, DescribeClusterResponse> = (
  acl,
  request,
) => ({
  allowed: request,
  finish(response) {
    if (!request.includeClusterAuthorizedOperations) return;
    response.clusterAuthorizedOperations = authorizedClusterOperations(acl);
  },
});

/** Returns the client's authorized cluster operations, or none if it lacks DESCRIBE on the cluster. */
export function authorizedClusterOperations(acl: RequestAuthorizer): number {
  if (!acl.allowsCluster(AclOperation.DESCRIBE)) return 0;
  return acl.authorizedOperations(CLUSTER_OPERATIONS, ResourceType.CLUSTER, CLUSTER_NAME);
}
