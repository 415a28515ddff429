// The share group records of `__consumer_offsets`. They use Kafka's formats, version 0.
//
//   type   key fields      value                                      contents
//   10     group, member   ShareGroupMemberMetadataValue              member metadata
//   11     group           ShareGroupMetadataValue                    group epoch
//   12     group           ShareGroupTargetAssignmentMetadataValue    assignment epoch
//   13     group, member   ShareGroupTargetAssignmentMemberValue      target assignment
//   14     group, member   ShareGroupCurrentMemberAssignmentValue     current assignment
//   15     group           ShareGroupStatePartitionMetadataValue      initialized partitions
import {
  newShareGroupCurrentMemberAssignmentValue,
  shareGroupCurrentMemberAssignmentKey,
  shareGroupCurrentMemberAssignmentType,
  shareGroupCurrentMemberAssignmentValue,
} from '@moldau/protocol/generated/records/share-group-current-member-assignment.ts';
import {
  newShareGroupMemberMetadataValue,
  shareGroupMemberMetadataKey,
  shareGroupMemberMetadataType,
  shareGroupMemberMetadataValue,
} from '@moldau/protocol/generated/records/share-group-member-metadata.ts';
import {
  newShareGroupMetadataValue,
  shareGroupMetadataKey,
  shareGroupMetadataType,
  shareGroupMetadataValue,
} from '@moldau/protocol/generated/records/share-group-metadata.ts';
import {
  newShareGroupStatePartitionMetadataValue,
  shareGroupStatePartitionMetadataKey,
  shareGroupStatePartitionMetadataType,
  shareGroupStatePartitionMetadataValue,
  type TopicPartitionsInfo,
} from '@moldau/protocol/generated/records/share-group-state-partition-metadata.ts';
import {
  newShareGroupTargetAssignmentMemberValue,
  shareGroupTargetAssignmentMemberKey,
  shareGroupTargetAssignmentMemberType,
  shareGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/generated/records/share-group-target-assignment-member.ts';
import {
  shareGroupTargetAssignmentMetadataKey,
  shareGroupTargetAssignmentMetadataType,
  shareGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/generated/records/share-group-target-assignment-metadata.ts';
import { uuidFromString, uuidToString } from '@moldau/protocol/uuid.ts';
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import { ModernGroupSerde, defineRecordType, defineTargetEpochRecord, type Target } from '../group-format.ts';
import { newShareGroup, type ShareGroup, type ShareTopics, type ShareMember } from './share-group.ts';

/** The only state that share group members have. */
const STABLE = 0;

export const SHARE_GROUP_SERDE = new ModernGroupSerde<ShareMember, ShareGroup>({
  newGroup: newShareGroup,
  newMember: (memberId) => ({
    memberId,
    rackId: null,
    clientId: '',
    clientHost: '',
    subscribedTopics: [],
    memberEpoch: 0,
    previousMemberEpoch: -1,
    assigned: new Map(),
  }),
  metadata: defineRecordType(shareGroupMemberMetadataType, shareGroupMemberMetadataKey, shareGroupMemberMetadataValue, {
    write: ({ rackId, clientId, clientHost, subscribedTopics }: ShareMember) =>
      newShareGroupMemberMetadataValue({
        rackId,
        clientId,
        clientHost,
        subscribedTopicNames: [...subscribedTopics],
      }),
    read: ({ rackId, clientId, clientHost, subscribedTopicNames }) => ({
      rackId,
      clientId,
      clientHost,
      subscribedTopics: subscribedTopicNames,
    }),
  }),
  target: defineRecordType(
    shareGroupTargetAssignmentMemberType,
    shareGroupTargetAssignmentMemberKey,
    shareGroupTargetAssignmentMemberValue,
    {
      write: ({ target }: Target) =>
        newShareGroupTargetAssignmentMemberValue({ topicPartitions: toTopicPartitions(target) }),
      read: ({ topicPartitions }) => ({ target: fromTopicPartitions(topicPartitions) }),
    },
  ),
  assignment: defineRecordType(
    shareGroupCurrentMemberAssignmentType,
    shareGroupCurrentMemberAssignmentKey,
    shareGroupCurrentMemberAssignmentValue,
    {
      write: ({ memberEpoch, previousMemberEpoch, assigned }: ShareMember) =>
        newShareGroupCurrentMemberAssignmentValue({
          memberEpoch,
          previousMemberEpoch,
          state: STABLE,
          assignedPartitions: toTopicPartitions(assigned),
        }),
      read: ({ memberEpoch, previousMemberEpoch, assignedPartitions }) => ({
        memberEpoch,
        previousMemberEpoch,
        assigned: fromTopicPartitions(assignedPartitions),
      }),
    },
  ),
  epoch: defineRecordType(shareGroupMetadataType, shareGroupMetadataKey, shareGroupMetadataValue, {
    write: ({ groupEpoch: epoch, metadataHash }: ShareGroup) =>
      newShareGroupMetadataValue({ epoch, metadataHash }),
    read: ({ epoch: groupEpoch, metadataHash }) => ({ groupEpoch, metadataHash }),
  }),
  others: [
    defineTargetEpochRecord(
      shareGroupTargetAssignmentMetadataType,
      shareGroupTargetAssignmentMetadataKey,
      shareGroupTargetAssignmentMetadataValue,
    ),
    defineRecordType(
      shareGroupStatePartitionMetadataType,
      shareGroupStatePartitionMetadataKey,
      shareGroupStatePartitionMetadataValue,
      {
        write: ({ initializing, initialized, deleting }: ShareGroup) =>
          newShareGroupStatePartitionMetadataValue({
            initializingTopics: toTopicInfos(initializing),
            initializedTopics: toTopicInfos(initialized),
            deletingTopics: [...deleting].map(([topicId, topicName]) => ({
              topicId: uuidFromString(topicId),
              topicName,
            })),
          }),
        read: (value) => ({
          initializing: fromTopicInfos(value.initializingTopics),
          initialized: fromTopicInfos(value.initializedTopics),
          deleting: new Map(value.deletingTopics.map((topic) => [uuidToString(topic.topicId), topic.topicName])),
        }),
      },
    ),
  ],
});

const toTopicPartitions = (partitions: TargetPartitions): { topicId: Uint8Array; partitions: number[] }[] =>
  [...partitions].map(([topicId, numbers]) => ({
    topicId: uuidFromString(topicId),
    partitions: [...numbers],
  }));

const fromTopicPartitions = (topics: readonly { topicId: Uint8Array; partitions: number[] }[]): TargetPartitions =>
  new Map(topics.map(({ topicId, partitions }) => [uuidToString(topicId), new Set(partitions)]));

const toTopicInfos = (topics: ShareTopics): TopicPartitionsInfo[] =>
  [...topics].map(([topicId, { name, partitions }]) => ({
    topicId: uuidFromString(topicId),
    topicName: name,
    partitions: [...partitions],
  }));

const fromTopicInfos = (topics: readonly TopicPartitionsInfo[]): ShareTopics =>
  new Map(
    topics.map(({ topicId, topicName, partitions }) => [
      uuidToString(topicId),
      { name: topicName, partitions: new Set(partitions) },
    ]),
  );
