// The immutable state of a share group (KIP-932), with its record formats, config and in-memory store.
// Several members can consume the same partition. The partition leader decides which member gets which
// records.
//
//   members, subscriptions or topics change, or partitions are initialized   -> group epoch + 1
//   the coordinator computes a new assignment                 -> assignment epoch = group epoch
//   a member's next heartbeat (there is no revocation step)   -> member epoch = assignment epoch
//
// The records in `__consumer_offsets` use Kafka's formats, version 0:
//
//   type   key fields      value                                      contents
//   10     group, member   ShareGroupMemberMetadataValue              member metadata
//   11     group           ShareGroupMetadataValue                    group epoch
//   12     group           ShareGroupTargetAssignmentMetadataValue    assignment epoch
//   13     group, member   ShareGroupTargetAssignmentMemberValue      target assignment
//   14     group, member   ShareGroupCurrentMemberAssignmentValue     current assignment
//   15     group           ShareGroupStatePartitionMetadataValue      initialized partitions
//
// Invariants:
// - A partition is assigned only after the share coordinator has initialized its state.
import {
  newShareGroupCurrentMemberAssignmentValue,
  shareGroupCurrentMemberAssignmentKey,
  shareGroupCurrentMemberAssignmentType,
  shareGroupCurrentMemberAssignmentValue,
} from '@moldau/protocol/messages/records/share-group-current-member-assignment';
import {
  newShareGroupMemberMetadataValue,
  shareGroupMemberMetadataKey,
  shareGroupMemberMetadataType,
  shareGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/share-group-member-metadata';
import {
  newShareGroupMetadataValue,
  shareGroupMetadataKey,
  shareGroupMetadataType,
  shareGroupMetadataValue,
} from '@moldau/protocol/messages/records/share-group-metadata';
import {
  newShareGroupStatePartitionMetadataValue,
  shareGroupStatePartitionMetadataKey,
  shareGroupStatePartitionMetadataType,
  shareGroupStatePartitionMetadataValue,
  type TopicPartitionsInfo,
} from '@moldau/protocol/messages/records/share-group-state-partition-metadata';
import {
  newShareGroupTargetAssignmentMemberValue,
  shareGroupTargetAssignmentMemberKey,
  shareGroupTargetAssignmentMemberType,
  shareGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/share-group-target-assignment-member';
import {
  shareGroupTargetAssignmentMetadataKey,
  shareGroupTargetAssignmentMetadataType,
  shareGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/share-group-target-assignment-metadata';
import { uuidFromString, uuidToString } from '@moldau/protocol';
import type { UndoLog } from '../../runtime/undo-log.ts';
import { partitionBytes } from '../consumer/consumer-member.ts';
import { textBytes } from '../member-memory.ts';
import type { TargetPartitions } from '../member-partitions.ts';
import type { TimerStart } from '../member-timers.ts';
import {
  defineRecordType,
  defineTargetEpochRecord,
  type ModernGroup,
  ModernGroupSerde,
  ModernGroupStore,
  NEW_MODERN_GROUP,
  type Target,
} from '../modern-group.ts';

export interface ShareMember {
  readonly memberId: string;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  /** The names of the subscribed topics, sorted and without duplicates. */
  readonly subscribedTopics: readonly string[];
  readonly memberEpoch: number;
  /**
   * The member's epoch before `memberEpoch`. The coordinator still accepts it, because the response with the
   * new epoch might have been lost.
   */
  readonly previousMemberEpoch: number;
  readonly assigned: TargetPartitions;
}

/** Topic names and partitions, by topic ID. */
export type ShareTopics = ReadonlyMap<
  string,
  { readonly name: string; readonly partitions: ReadonlySet<number> }
>;

export interface ShareGroup extends ModernGroup<ShareMember> {
  /**
   * Partitions whose initialization has been requested but not yet confirmed. The share coordinator might
   * already have state for them.
   */
  readonly initializing: ShareTopics;
  readonly initialized: ShareTopics;
  /** The names of the topics whose state is being deleted, by topic ID. */
  readonly deleting: ReadonlyMap<string, string>;
}

export const newShareGroup = (groupId: string): ShareGroup => ({
  ...NEW_MODERN_GROUP,
  groupId,
  initializing: new Map(),
  initialized: new Map(),
  deleting: new Map(),
});

export type ShareGroupState = 'Empty' | 'Stable';

export const getShareGroupState = ({ members }: ShareGroup): ShareGroupState =>
  members.size === 0 ? 'Empty' : 'Stable';

export function withTopics(topics: ShareTopics, added: ShareTopics): ShareTopics {
  const all = new Map(topics);
  for (const [id, { name, partitions }] of added)
    all.set(id, { name, partitions: new Set([...(all.get(id)?.partitions ?? []), ...partitions]) });
  return all;
}

export function withoutTopics(topics: ShareTopics, removed: ShareTopics): ShareTopics {
  const remaining = new Map(topics);
  for (const [id, { partitions: removedPartitions }] of removed) {
    const topic = remaining.get(id);
    if (topic === undefined) continue;
    const partitions = new Set(
      [...topic.partitions].filter((partition) => !removedPartitions.has(partition)),
    );
    if (partitions.size === 0) remaining.delete(id);
    else remaining.set(id, { ...topic, partitions });
  }
  return remaining;
}

/** The value of the `state` field in current assignment records. A share group member is always stable. */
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
  metadata: defineRecordType(
    shareGroupMemberMetadataType,
    shareGroupMemberMetadataKey,
    shareGroupMemberMetadataValue,
    {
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
    },
  ),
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
          deleting: new Map(
            value.deletingTopics.map((topic) => [uuidToString(topic.topicId), topic.topicName]),
          ),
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

const fromTopicPartitions = (
  topics: readonly { topicId: Uint8Array; partitions: number[] }[],
): TargetPartitions =>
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

/** The coordinator's `group.share.*` config. */
export interface ShareGroupCoordinatorConfig {
  readonly maxSize: number;
  /** Returns a group's current config, including the overrides from its `GROUP` config resource. */
  forGroup(groupId: string): {
    readonly sessionTimeoutMs: number;
    readonly heartbeatIntervalMs: number;
    readonly assignmentIntervalMs: number;
  };
}

export const DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG: ShareGroupCoordinatorConfig = {
  maxSize: 200,
  forGroup: () => ({ sessionTimeoutMs: 45_000, heartbeatIntervalMs: 5_000, assignmentIntervalMs: 1_000 }),
};

const MEMBER_BYTES = 2000;
const PARTITION_BYTES = 60;

export type ShareGroupStore = ModernGroupStore<ShareMember, ShareGroup>;

export const newShareGroupStore = (undo: UndoLog): ShareGroupStore =>
  new ModernGroupStore(undo, SHARE_GROUP_SERDE, ({ members, targets, initialized, initializing }) => {
    let partitions = 0;
    for (const topics of [initialized, initializing])
      for (const topic of topics.values()) partitions += topic.partitions.size;
    let bytes = members.size * MEMBER_BYTES + partitions * PARTITION_BYTES;
    for (const member of members.values())
      bytes +=
        textBytes(member) + partitionBytes(member.assigned) + partitionBytes(targets.get(member.memberId));
    return bytes;
  });

/**
 * Returns a function that creates a member's timers after the state was loaded from the log or rolled back.
 */
export const shareMemberTimers =
  (config: ShareGroupCoordinatorConfig) =>
  (groupId: string, { memberId }: ShareMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: config.forGroup(groupId).sessionTimeoutMs },
  ];
