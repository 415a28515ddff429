// Builds error responses for `faults.reject`. Each response sets the error code for every item of the request
// and contains no other data.
import { type ApiKey, ErrorCode } from '@moldau/protocol';
import { newAddOffsetsToTxnResponse } from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnResult,
  newAddPartitionsToTxnTopicResult,
  newAddPartitionsToTxnPartitionResult,
  type AddPartitionsToTxnRequest,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { newApiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { newConsumerGroupHeartbeatResponse } from '@moldau/protocol/messages/consumer-group-heartbeat';
import {
  newCreatePartitionsResponse,
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
} from '@moldau/protocol/messages/create-partitions';
import {
  newCreateTopicsResponse,
  newCreatableTopicResult,
  type CreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import {
  newDeleteGroupsResponse,
  newDeletableGroupResult,
  type DeleteGroupsRequest,
} from '@moldau/protocol/messages/delete-groups';
import {
  newDeleteRecordsResponse,
  newDeleteRecordsTopicResult,
  newDeleteRecordsPartitionResult,
  type DeleteRecordsRequest,
} from '@moldau/protocol/messages/delete-records';
import {
  newDeleteTopicsResponse,
  newDeletableTopicResult,
  type DeleteTopicsRequest,
} from '@moldau/protocol/messages/delete-topics';
import { newDescribeClusterResponse } from '@moldau/protocol/messages/describe-cluster';
import {
  newDescribeConfigsResponse,
  newDescribeConfigsResult,
  type DescribeConfigsRequest,
} from '@moldau/protocol/messages/describe-configs';
import {
  newDescribeGroupsResponse,
  newDescribedGroup,
  type DescribeGroupsRequest,
} from '@moldau/protocol/messages/describe-groups';
import { newEndTxnResponse } from '@moldau/protocol/messages/end-txn';
import {
  newFetchResponse,
  newFetchableTopicResponse,
  newPartitionData,
  type FetchRequest,
} from '@moldau/protocol/messages/fetch';
import {
  newFindCoordinatorResponse,
  newCoordinator,
  type FindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import { newHeartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import {
  newIncrementalAlterConfigsResponse,
  newAlterConfigsResourceResponse,
  type IncrementalAlterConfigsRequest,
} from '@moldau/protocol/messages/incremental-alter-configs';
import { newInitProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import { newJoinGroupResponse, type JoinGroupRequest } from '@moldau/protocol/messages/join-group';
import { newLeaveGroupResponse } from '@moldau/protocol/messages/leave-group';
import { newListGroupsResponse } from '@moldau/protocol/messages/list-groups';
import {
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
  newListOffsetsPartitionResponse,
  type ListOffsetsRequest,
} from '@moldau/protocol/messages/list-offsets';
import {
  newMetadataResponse,
  newMetadataResponseTopic,
  type MetadataRequest,
} from '@moldau/protocol/messages/metadata';
import {
  newOffsetCommitResponse,
  newOffsetCommitResponseTopic,
  newOffsetCommitResponsePartition,
  type OffsetCommitRequest,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponseTopic,
  type OffsetFetchRequest,
} from '@moldau/protocol/messages/offset-fetch';
import {
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  newEpochEndOffset,
  type OffsetForLeaderEpochRequest,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import {
  newProduceResponse,
  newTopicProduceResponse,
  newPartitionProduceResponse,
  type ProduceRequest,
} from '@moldau/protocol/messages/produce';
import { newSyncGroupResponse } from '@moldau/protocol/messages/sync-group';
import {
  newTxnOffsetCommitResponse,
  newTxnOffsetCommitResponseTopic,
  newTxnOffsetCommitResponsePartition,
  type TxnOffsetCommitRequest,
} from '@moldau/protocol/messages/txn-offset-commit';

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
  OffsetCommit: (errorCode, { topics }: OffsetCommitRequest) =>
    newOffsetCommitResponse({
      topics: topics.map(({ name, topicId, partitions }) =>
        newOffsetCommitResponseTopic({
          name,
          topicId,
          partitions: partitions.map(({ partitionIndex }) =>
            newOffsetCommitResponsePartition({ partitionIndex, errorCode }),
          ),
        }),
      ),
    }),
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
  TxnOffsetCommit: (errorCode, { topics }: TxnOffsetCommitRequest) =>
    newTxnOffsetCommitResponse({
      topics: topics.map(({ name, topicId, partitions }) =>
        newTxnOffsetCommitResponseTopic({
          name,
          topicId,
          partitions: partitions.map(({ partitionIndex }) =>
            newTxnOffsetCommitResponsePartition({ partitionIndex, errorCode }),
          ),
        }),
      ),
    }),
} satisfies Partial<Record<keyof typeof ApiKey, (errorCode: number, request: never) => unknown>>;

/** An API that `faults.reject` supports. */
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
