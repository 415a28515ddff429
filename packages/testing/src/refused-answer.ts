// The answer of an API that was refused: the error code wherever the API has one for what was asked, and nothing else.
import type { ApiKey } from '@moldau/protocol';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { newAddOffsetsToTxnResponse } from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import {
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnResult,
  newAddPartitionsToTxnTopicResult,
  newAddPartitionsToTxnPartitionResult,
  type AddPartitionsToTxnRequest,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import { newApiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';
import { newConsumerGroupHeartbeatResponse } from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import {
  newCreatePartitionsResponse,
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
} from '@moldau/protocol/generated/create-partitions.ts';
import {
  newCreateTopicsResponse,
  newCreatableTopicResult,
  type CreateTopicsRequest,
} from '@moldau/protocol/generated/create-topics.ts';
import {
  newDeleteGroupsResponse,
  newDeletableGroupResult,
  type DeleteGroupsRequest,
} from '@moldau/protocol/generated/delete-groups.ts';
import {
  newDeleteRecordsResponse,
  newDeleteRecordsTopicResult,
  newDeleteRecordsPartitionResult,
  type DeleteRecordsRequest,
} from '@moldau/protocol/generated/delete-records.ts';
import {
  newDeleteTopicsResponse,
  newDeletableTopicResult,
  type DeleteTopicsRequest,
} from '@moldau/protocol/generated/delete-topics.ts';
import { newDescribeClusterResponse } from '@moldau/protocol/generated/describe-cluster.ts';
import {
  newDescribeConfigsResponse,
  newDescribeConfigsResult,
  type DescribeConfigsRequest,
} from '@moldau/protocol/generated/describe-configs.ts';
import {
  newDescribeGroupsResponse,
  newDescribedGroup,
  type DescribeGroupsRequest,
} from '@moldau/protocol/generated/describe-groups.ts';
import { newEndTxnResponse } from '@moldau/protocol/generated/end-txn.ts';
import {
  newFetchResponse,
  newFetchableTopicResponse,
  newPartitionData,
  type FetchRequest,
} from '@moldau/protocol/generated/fetch.ts';
import {
  newFindCoordinatorResponse,
  newCoordinator,
  type FindCoordinatorRequest,
} from '@moldau/protocol/generated/find-coordinator.ts';
import { newHeartbeatResponse } from '@moldau/protocol/generated/heartbeat.ts';
import {
  newIncrementalAlterConfigsResponse,
  newAlterConfigsResourceResponse,
  type IncrementalAlterConfigsRequest,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import { newInitProducerIdResponse } from '@moldau/protocol/generated/init-producer-id.ts';
import { newJoinGroupResponse, type JoinGroupRequest } from '@moldau/protocol/generated/join-group.ts';
import { newLeaveGroupResponse } from '@moldau/protocol/generated/leave-group.ts';
import { newListGroupsResponse } from '@moldau/protocol/generated/list-groups.ts';
import {
  newListOffsetsResponse,
  newListOffsetsTopicResponse,
  newListOffsetsPartitionResponse,
  type ListOffsetsRequest,
} from '@moldau/protocol/generated/list-offsets.ts';
import {
  newMetadataResponse,
  newMetadataResponseTopic,
  type MetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import {
  newOffsetCommitResponse,
  newOffsetCommitResponseTopic,
  newOffsetCommitResponsePartition,
  type OffsetCommitRequest,
} from '@moldau/protocol/generated/offset-commit.ts';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponseTopic,
  type OffsetFetchRequest,
} from '@moldau/protocol/generated/offset-fetch.ts';
import {
  newOffsetForLeaderEpochResponse,
  newOffsetForLeaderTopicResult,
  newEpochEndOffset,
  type OffsetForLeaderEpochRequest,
} from '@moldau/protocol/generated/offset-for-leader-epoch.ts';
import {
  newProduceResponse,
  newTopicProduceResponse,
  newPartitionProduceResponse,
  type ProduceRequest,
} from '@moldau/protocol/generated/produce.ts';
import { newSyncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';
import {
  newTxnOffsetCommitResponse,
  newTxnOffsetCommitResponseTopic,
  newTxnOffsetCommitResponsePartition,
  type TxnOffsetCommitRequest,
} from '@moldau/protocol/generated/txn-offset-commit.ts';

const NO_RECORDS = new Uint8Array(0);

/** Those that a Fetch answer has at its top. */
const SESSION_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
  ErrorCode.INVALID_FETCH_SESSION_EPOCH,
  ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
]);

/** The APIs that can be refused: those whose answer for an error is written down here. */
const ANSWERS = {
  AddOffsetsToTxn: (errorCode) => newAddOffsetsToTxnResponse({ errorCode }),
  AddPartitionsToTxn: (errorCode, { transactions, v3AndBelowTopics }: AddPartitionsToTxnRequest) => {
    const refuse = (topics: AddPartitionsToTxnRequest['v3AndBelowTopics']) =>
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
        newAddPartitionsToTxnResult({ transactionalId, topicResults: refuse(topics) }),
      ),
      resultsByTopicV3AndBelow: refuse(v3AndBelowTopics),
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
    // A session's requests may name no partition; and some codes are about the session.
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
  // Up to version 3 one key is asked for, and the error is at the top.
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
  // Up to version 7 one group is asked for, and the error is at the top, and before version 2 at the partitions.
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

/** An API that can be answered with an error by `faults.refuse`. */
export type RefusableApi = keyof typeof ANSWERS;

/** Whether `faults.refuse` knows how a refusal by this API looks. */
export function isRefusable(api: string): api is RefusableApi {
  return Object.hasOwn(ANSWERS, api);
}

/** What the API answers to `request` when all that it asks for is refused; undefined when the client expects no answer. */
export function refusedAnswer(api: RefusableApi, errorCode: number, request: unknown): unknown {
  return (ANSWERS[api] as (errorCode: number, request: unknown) => unknown)(errorCode, request);
}
