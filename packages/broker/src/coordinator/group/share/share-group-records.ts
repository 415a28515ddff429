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
import { GroupFormat, part, targetEpochPart, type Target } from '../group-format.ts';
import { newShareGroup, type ShareGroup, type SharedTopics, type ShareMember } from './share-group.ts';

/** The only state that share group members have. */
const STABLE = 0;

export const SHARE_GROUP_FORMAT = new GroupFormat<ShareMember, ShareGroup>({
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
  identity: part(shareGroupMemberMetadataType, shareGroupMemberMetadataKey, shareGroupMemberMetadataValue, {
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
  target: part(
    shareGroupTargetAssignmentMemberType,
    shareGroupTargetAssignmentMemberKey,
    shareGroupTargetAssignmentMemberValue,
    {
      write: ({ target }: Target) =>
        newShareGroupTargetAssignmentMemberValue({ topicPartitions: listed(target) }),
      read: ({ topicPartitions }) => ({ target: partitionsIn(topicPartitions) }),
    },
  ),
  assignment: part(
    shareGroupCurrentMemberAssignmentType,
    shareGroupCurrentMemberAssignmentKey,
    shareGroupCurrentMemberAssignmentValue,
    {
      write: ({ memberEpoch, previousMemberEpoch, assigned }: ShareMember) =>
        newShareGroupCurrentMemberAssignmentValue({
          memberEpoch,
          previousMemberEpoch,
          state: STABLE,
          assignedPartitions: listed(assigned),
        }),
      read: ({ memberEpoch, previousMemberEpoch, assignedPartitions }) => ({
        memberEpoch,
        previousMemberEpoch,
        assigned: partitionsIn(assignedPartitions),
      }),
    },
  ),
  epoch: part(shareGroupMetadataType, shareGroupMetadataKey, shareGroupMetadataValue, {
    write: ({ groupEpoch: epoch, metadataHash }: ShareGroup) =>
      newShareGroupMetadataValue({ epoch, metadataHash }),
    read: ({ epoch: groupEpoch, metadataHash }) => ({ groupEpoch, metadataHash }),
  }),
  others: [
    targetEpochPart(
      shareGroupTargetAssignmentMetadataType,
      shareGroupTargetAssignmentMetadataKey,
      shareGroupTargetAssignmentMetadataValue,
    ),
    part(
      shareGroupStatePartitionMetadataType,
      shareGroupStatePartitionMetadataKey,
      shareGroupStatePartitionMetadataValue,
      {
        write: ({ initializing, initialized, deleting }: ShareGroup) =>
          newShareGroupStatePartitionMetadataValue({
            initializingTopics: infoOf(initializing),
            initializedTopics: infoOf(initialized),
            deletingTopics: [...deleting].map(([topicId, topicName]) => ({
              topicId: uuidFromString(topicId),
              topicName,
            })),
          }),
        read: (value) => ({
          initializing: namedOf(value.initializingTopics),
          initialized: namedOf(value.initializedTopics),
          deleting: new Map(value.deletingTopics.map((one) => [uuidToString(one.topicId), one.topicName])),
        }),
      },
    ),
  ],
});

const listed = (partitions: TargetPartitions): { topicId: Uint8Array; partitions: number[] }[] =>
  [...partitions].map(([topicId, numbers]) => ({
    topicId: uuidFromString(topicId),
    partitions: [...numbers],
  }));

const partitionsIn = (topics: readonly { topicId: Uint8Array; partitions: number[] }[]): TargetPartitions =>
  new Map(topics.map(({ topicId, partitions }) => [uuidToString(topicId), new Set(partitions)]));

const infoOf = (topics: SharedTopics): TopicPartitionsInfo[] =>
  [...topics].map(([topicId, { name, partitions }]) => ({
    topicId: uuidFromString(topicId),
    topicName: name,
    partitions: [...partitions],
  }));

const namedOf = (topics: readonly TopicPartitionsInfo[]): SharedTopics =>
  new Map(
    topics.map(({ topicId, topicName, partitions }) => [
      uuidToString(topicId),
      { name: topicName, partitions: new Set(partitions) },
    ]),
  );
