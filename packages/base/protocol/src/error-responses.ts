// Builds the response that rejects a whole request, for a broker's fence and for the injected faults of
// @moldau/testing. Each response sets the error code for every item of the request and contains no other
// data, because a client counts a missing item as a success.
import type { ApiName } from './generated/apis.ts';
import { ErrorCode } from './generated/errors.ts';
import { newAddOffsetsToTxnResponse } from './generated/add-offsets-to-txn.ts';
import {
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnResult,
  newAddPartitionsToTxnTopicResult,
  newAddPartitionsToTxnPartitionResult,
  type AddPartitionsToTxnRequest,
} from './generated/add-partitions-to-txn.ts';
import { newApiVersionsResponse } from './generated/api-versions.ts';
import { newConsumerGroupHeartbeatResponse } from './generated/consumer-group-heartbeat.ts';
import {
  newCreatePartitionsResponse,
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
} from './generated/create-partitions.ts';
import {
  newCreateTopicsResponse,
  newCreatableTopicResult,
  type CreateTopicsRequest,
} from './generated/create-topics.ts';
import {
  newDeleteGroupsResponse,
  newDeletableGroupResult,
  type DeleteGroupsRequest,
} from './generated/delete-groups.ts';
import {
  newDeleteRecordsResponse,
  newDeleteRecordsTopicResult,
  newDeleteRecordsPartitionResult,
  type DeleteRecordsRequest,
} from './generated/delete-records.ts';
import {
  newDeleteTopicsResponse,
  newDeletableTopicResult,
  type DeleteTopicsRequest,
} from './generated/delete-topics.ts';
import { newDescribeClusterResponse } from './generated/describe-cluster.ts';
import {
  newDescribeConfigsResponse,
  newDescribeConfigsResult,
  type DescribeConfigsRequest,
} from './generated/describe-configs.ts';
import {
  newDescribeGroupsResponse,
  newDescribedGroup,
  type DescribeGroupsRequest,
} from './generated/describe-groups.ts';
import { newEndTxnResponse } from './generated/end-txn.ts';
import {
  newFetchResponse,
  newFetchableTopicResponse,
  newPartitionData,
  type FetchRequest,
} from './generated/fetch.ts';
import {
  newFindCoordinatorResponse,
  newCoordinator,
  type FindCoordinatorRequest,
} from './generated/find-coordinator.ts';
import { newHeartbeatResponse } from './generated/heartbeat.ts';
import {
  newIncrementalAlterConfigsResponse,
  newAlterConfigsResourceResponse,
  type IncrementalAlterConfigsRequest,
} from './generated/incremental-alter-configs.ts';
import { newInitProducerIdResponse } from './generated/init-producer-id.ts';
import { newJoinGroupResponse, type JoinGroupRequest } from './generated/join-group.ts';
import { newLeaveGroupResponse } from './generated/leave-group.ts';
import { newListGroupsResponse } from './generated/list-groups.ts';
import {
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
  newListOffsetsPartitionResponse,
  type ListOffsetsRequest,
} from './generated/list-offsets.ts';
import { newMetadataResponse, newMetadataResponseTopic, type MetadataRequest } from './generated/metadata.ts';
import { newOffsetCommitResponse, type OffsetCommitRequest } from './generated/offset-commit.ts';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponseTopic,
  type OffsetFetchRequest,
} from './generated/offset-fetch.ts';
import {
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  newEpochEndOffset,
  type OffsetForLeaderEpochRequest,
} from './generated/offset-for-leader-epoch.ts';
import {
  newProduceResponse,
  newTopicProduceResponse,
  newPartitionProduceResponse,
  type ProduceRequest,
} from './generated/produce.ts';
import { newSyncGroupResponse } from './generated/sync-group.ts';
import { newTxnOffsetCommitResponse, type TxnOffsetCommitRequest } from './generated/txn-offset-commit.ts';

const NO_RECORDS = new Uint8Array(0);

/** Errors that belong in the top-level field of a Fetch response. */
const SESSION_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
  ErrorCode.INVALID_FETCH_SESSION_EPOCH,
  ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
]);

/** Error response builders for the APIs that can be rejected. */
const ERROR_RESPONSES = {
  AddOffsetsToTxn: (errorCode) => newAddOffsetsToTxnResponse({ errorCode }),
  AddPartitionsToTxn: (errorCode, { transactions, v3AndBelowTopics }: AddPartitionsToTxnRequest) => {
    const toResults = (topics: AddPartitionsToTxnRequest['v3AndBelowTopics']) =>
      topics.map(({ name, partitions }) =>
        newAddPartitionsToTxnTopicResult({
          name,
          resultsByPartition: partitions.map((partitionIndex) =>
            newAddPartitionsToTxnPartitionResult({ partitionIndex, partitionErrorCode: errorCode }),
          ),
        }),
      );
    return newAddPartitionsToTxnResponse({
      resultsByTransaction: transactions.map(({ transactionalId, topics }) =>
        newAddPartitionsToTxnResult({ transactionalId, topicResults: toResults(topics) }),
      ),
      resultsByTopicV3AndBelow: toResults(v3AndBelowTopics),
    });
  },
  ApiVersions: (errorCode) => newApiVersionsResponse({ errorCode }),
  ConsumerGroupHeartbeat: (errorCode) => newConsumerGroupHeartbeatResponse({ errorCode }),
  CreatePartitions: (errorCode, { topics }: CreatePartitionsRequest) =>
    newCreatePartitionsResponse({
      results: topics.map(({ name }) => newCreatePartitionsTopicResult({ name, errorCode })),
    }),
  CreateTopics: (errorCode, { topics }: CreateTopicsRequest) =>
    newCreateTopicsResponse({
      topics: topics.map(({ name }) => newCreatableTopicResult({ name, errorCode })),
    }),
  DeleteGroups: (errorCode, { groupsNames }: DeleteGroupsRequest) =>
    newDeleteGroupsResponse({
      results: groupsNames.map((groupId) => newDeletableGroupResult({ groupId, errorCode })),
    }),
  DeleteRecords: (errorCode, { topics }: DeleteRecordsRequest) =>
    newDeleteRecordsResponse({
      topics: topics.map(({ name, partitions }) =>
        newDeleteRecordsTopicResult({
          name,
          partitions: partitions.map(({ partitionIndex }) =>
            newDeleteRecordsPartitionResult({ partitionIndex, lowWatermark: -1, errorCode }),
          ),
        }),
      ),
    }),
  DeleteTopics: (errorCode, { topics, topicNames }: DeleteTopicsRequest) =>
    newDeleteTopicsResponse({
      responses: [
        ...topicNames.map((name) => newDeletableTopicResult({ name, errorCode })),
        ...topics.map(({ name, topicId }) => newDeletableTopicResult({ name, topicId, errorCode })),
      ],
    }),
  DescribeCluster: (errorCode) => newDescribeClusterResponse({ errorCode }),
  DescribeConfigs: (errorCode, { resources }: DescribeConfigsRequest) =>
    newDescribeConfigsResponse({
      results: resources.map(({ resourceType, resourceName }) =>
        newDescribeConfigsResult({ resourceType, resourceName, errorCode }),
      ),
    }),
  DescribeGroups: (errorCode, { groups }: DescribeGroupsRequest) =>
    newDescribeGroupsResponse({
      groups: groups.map((groupId) => newDescribedGroup({ groupId, errorCode })),
    }),
  EndTxn: (errorCode) => newEndTxnResponse({ errorCode }),
  Fetch: (errorCode, { topics, sessionId }: FetchRequest) =>
    // Use the top-level error if the request lists no partitions (an incremental fetch), or if the error
    // concerns the entire fetch session.
    topics.length === 0 || SESSION_ERRORS.has(errorCode)
      ? newFetchResponse({ errorCode })
      : newFetchResponse({
          sessionId,
          responses: topics.map(({ topic, topicId, partitions }) =>
            newFetchableTopicResponse({
              topic,
              topicId,
              partitions: partitions.map(({ partition }) =>
                newPartitionData({
                  partitionIndex: partition,
                  errorCode,
                  highWatermark: -1,
                  records: NO_RECORDS,
                }),
              ),
            }),
          ),
        }),
  // Requests up to version 3 have a single key, and their response has a top-level error.
  FindCoordinator: (errorCode, { coordinatorKeys }: FindCoordinatorRequest) =>
    coordinatorKeys.length === 0
      ? newFindCoordinatorResponse({ errorCode, nodeId: -1 })
      : newFindCoordinatorResponse({
          coordinators: coordinatorKeys.map((key) => newCoordinator({ key, nodeId: -1, errorCode })),
        }),
  Heartbeat: (errorCode) => newHeartbeatResponse({ errorCode }),
  IncrementalAlterConfigs: (errorCode, { resources }: IncrementalAlterConfigsRequest) =>
    newIncrementalAlterConfigsResponse({
      responses: resources.map(({ resourceType, resourceName }) =>
        newAlterConfigsResourceResponse({ resourceType, resourceName, errorCode }),
      ),
    }),
  InitProducerId: (errorCode) => newInitProducerIdResponse({ errorCode }),
  JoinGroup: (errorCode, request: JoinGroupRequest) =>
    newJoinGroupResponse({ errorCode, memberId: request.memberId }),
  LeaveGroup: (errorCode) => newLeaveGroupResponse({ errorCode }),
  ListGroups: (errorCode) => newListGroupsResponse({ errorCode }),
  ListOffsets: (errorCode, { topics }: ListOffsetsRequest) =>
    newListOffsetsResponse({
      topics: topics.map(({ name, partitions }) =>
        newListOffsetsTopicResponse({
          name,
          partitions: partitions.map(({ partitionIndex }) =>
            newListOffsetsPartitionResponse({ partitionIndex, errorCode }),
          ),
        }),
      ),
    }),
  Metadata: (errorCode, { topics }: MetadataRequest) =>
    newMetadataResponse({
      errorCode,
      topics: (topics ?? []).map(({ name, topicId }) =>
        newMetadataResponseTopic({ name, topicId, errorCode }),
      ),
    }),
  OffsetCommit: (errorCode, request: OffsetCommitRequest) =>
    newOffsetCommitResponse(rejectOffsets(errorCode, request)),
  // Requests up to version 7 have a single group, and their response has a top-level error. Before version 2,
  // the error is per partition.
  OffsetFetch: (errorCode, { groups, topics }: OffsetFetchRequest) =>
    groups.length > 0
      ? newOffsetFetchResponse({
          groups: groups.map(({ groupId }) => newOffsetFetchResponseGroup({ groupId, errorCode })),
        })
      : newOffsetFetchResponse({
          errorCode,
          topics: (topics ?? []).map(({ name, partitionIndexes }) =>
            newOffsetFetchResponseTopic({
              name,
              partitions: partitionIndexes.map((partitionIndex) =>
                newOffsetFetchResponsePartition({ partitionIndex, committedOffset: -1, errorCode }),
              ),
            }),
          ),
        }),
  OffsetForLeaderEpoch: (errorCode, { topics }: OffsetForLeaderEpochRequest) =>
    newOffsetForLeaderEpochResponse({
      topics: topics.map(({ topic, partitions }) =>
        newOffsetForLeaderTopicResult({
          topic,
          partitions: partitions.map(({ partition }) => newEpochEndOffset({ partition, errorCode })),
        }),
      ),
    }),
  Produce: (errorCode, { acks, topicData }: ProduceRequest) =>
    acks === 0
      ? undefined
      : newProduceResponse({
          responses: topicData.map(({ name, topicId, partitionData }) =>
            newTopicProduceResponse({
              name,
              topicId,
              partitionResponses: partitionData.map(({ index }) =>
                newPartitionProduceResponse({ index, errorCode, baseOffset: -1 }),
              ),
            }),
          ),
        }),
  SyncGroup: (errorCode) => newSyncGroupResponse({ errorCode }),
  TxnOffsetCommit: (errorCode, request: TxnOffsetCommitRequest) =>
    newTxnOffsetCommitResponse(rejectOffsets(errorCode, request)),
} satisfies Partial<Record<ApiName, (errorCode: number, request: never) => unknown>>;

/** An API whose requests can be rejected with an error code. */
export type RejectableApi = keyof typeof ERROR_RESPONSES;

export function isRejectable(api: string): api is RejectableApi {
  return Object.hasOwn(ERROR_RESPONSES, api);
}

/**
 * Creates a response in which every item of `request` has the error. Returns undefined if the client expects
 * no response.
 */
export function createErrorResponse(api: RejectableApi, errorCode: number, request: unknown): unknown {
  return (ERROR_RESPONSES[api] as (errorCode: number, request: unknown) => unknown)(errorCode, request);
}

function rejectOffsets(errorCode: number, { topics }: OffsetCommitRequest | TxnOffsetCommitRequest) {
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  };
}
