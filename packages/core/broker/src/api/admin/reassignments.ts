// AlterPartitionReassignments and ListPartitionReassignments (KIP-455), and ElectLeaders (KIP-183). See
// metadata/controller/partitions.ts for how reassignment works in Moldau.
import {
  alterPartitionReassignmentsRequest,
  type AlterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  type AlterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsResponse,
  newReassignablePartitionResponse,
  newReassignableTopicResponse,
} from '@moldau/protocol/messages/alter-partition-reassignments';
import {
  electLeadersRequest,
  type ElectLeadersRequest,
  electLeadersResponse,
  type ElectLeadersResponse,
  newElectLeadersResponse,
  newPartitionResult,
  newReplicaElectionResult,
} from '@moldau/protocol/messages/elect-leaders';
import { ErrorCode } from '@moldau/protocol';
import {
  listPartitionReassignmentsRequest,
  type ListPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
  type ListPartitionReassignmentsResponse,
  newListPartitionReassignmentsResponse,
} from '@moldau/protocol/messages/list-partition-reassignments';
import { AclOperation } from '@moldau/protocol/acls';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import {
  ElectionType,
  electLeaders as decideElectLeaders,
  reassignPartitions,
} from '../../metadata/controller/partitions.ts';
import type { RequestContext } from '../context.ts';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { CLUSTER_DENIAL, requireClusterOperation } from '../guard.ts';
import { propose } from '../propose.ts';

const REPLICATION_FACTOR_CHANGE_VERSION = 1;

export const alterPartitionReassignments = defineApi<
  AlterPartitionReassignmentsRequest,
  AlterPartitionReassignmentsResponse
>({
  request: alterPartitionReassignmentsRequest,
  response: alterPartitionReassignmentsResponse,
  guard: requireClusterOperation(AclOperation.ALTER, ({ topics }) =>
    newAlterPartitionReassignmentsResponse({
      ...CLUSTER_DENIAL,
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ ...CLUSTER_DENIAL, partitionIndex })),
      })),
    }),
  ),
  audit: (_, { responses }) => [
    {
      action: 'topic.reassign',
      resources: listNames(responses, ({ name, partitions }) =>
        listNames(partitions, (each) => succeeded(each) && `${name}-${each.partitionIndex}`),
      ),
    },
  ],
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'responses', keyFields: ['name'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  async handle(broker, context, { topics, allowReplicationFactorChange }) {
    const echoedFields =
      context.apiVersion >= REPLICATION_FACTOR_CHANGE_VERSION ? { allowReplicationFactorChange } : {};
    const { result, failure } = await propose(broker, (image) =>
      reassignPartitions(image, { topics, allowReplicationFactorChange }),
    );
    if (failure !== undefined) return newAlterPartitionReassignmentsResponse({ ...failure, ...echoedFields });
    return newAlterPartitionReassignmentsResponse({
      ...echoedFields,
      errorMessage: null,
      responses: result.map(({ name, partitions }) =>
        newReassignableTopicResponse({
          name,
          partitions: partitions.map((outcome) => newReassignablePartitionResponse(outcome)),
        }),
      ),
    });
  },
});

/**
 * Always returns an empty list. Brokers share their storage, so a reassignment is complete as soon as it is
 * committed.
 */
export const listPartitionReassignments = defineApi<
  ListPartitionReassignmentsRequest,
  ListPartitionReassignmentsResponse
>({
  request: listPartitionReassignmentsRequest,
  response: listPartitionReassignmentsResponse,
  guard: requireClusterOperation(AclOperation.DESCRIBE, () =>
    newListPartitionReassignmentsResponse(CLUSTER_DENIAL),
  ),
  handle() {
    return newListPartitionReassignmentsResponse({ errorMessage: null });
  },
});

const TOP_LEVEL_ERROR_VERSION = 1;

/**
 * A preferred election makes the preferred replica the leader (KIP-183). An unclean election picks any
 * replica for a partition that has no leader (KIP-460).
 */
export const electLeaders = defineApi<ElectLeadersRequest, ElectLeadersResponse>({
  request: electLeadersRequest,
  response: electLeadersResponse,
  guard: requireClusterOperation(AclOperation.ALTER, (request, { context }) =>
    rejectElections(request, context, CLUSTER_DENIAL),
  ),
  audit: ({ electionType }, { replicaElectionResults }) => [
    {
      action: electionType === ElectionType.UNCLEAN ? 'topic.elect-unclean' : 'topic.elect-preferred',
      resources: listNames(replicaElectionResults, ({ topic, partitionResult }) =>
        listNames(partitionResult, (each) => succeeded(each) && `${topic}-${each.partitionId}`),
      ),
    },
  ],
  chunking: {
    levels: [
      { requestField: 'topicPartitions', responseField: 'replicaElectionResults', keyFields: ['topic'] },
      { requestField: 'partitions', responseField: 'partitionResult', keyFields: [] },
    ],
    size: 500,
  },
  async handle(broker, context, request) {
    const { electionType } = request;
    if (electionType !== ElectionType.PREFERRED && electionType !== ElectionType.UNCLEAN) {
      const outcome = errorOutcome(ErrorCode.INVALID_REQUEST, `Unknown election type ${electionType}`);
      return rejectElections(request, context, outcome);
    }
    const { result, failure } = await propose(broker, (image) => decideElectLeaders(image, request));
    if (failure !== undefined) return rejectElections(request, context, failure);
    return newElectLeadersResponse({
      replicaElectionResults: result.map(({ topic, partitionResult }) =>
        newReplicaElectionResult({
          topic,
          partitionResult: partitionResult.map((result) => newPartitionResult(result)),
        }),
      ),
    });
  },
});

/** Returns the same error for every requested partition. */
function rejectElections(
  { topicPartitions }: ElectLeadersRequest,
  { apiVersion }: RequestContext,
  outcome: Outcome,
): ElectLeadersResponse {
  return newElectLeadersResponse({
    errorCode: apiVersion < TOP_LEVEL_ERROR_VERSION ? ErrorCode.NONE : outcome.errorCode,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) =>
      newReplicaElectionResult({
        topic,
        partitionResult: partitions.map((partitionId) => newPartitionResult({ partitionId, ...outcome })),
      }),
    ),
  });
}
