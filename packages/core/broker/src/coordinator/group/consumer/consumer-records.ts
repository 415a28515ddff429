// Encodes and decodes the consumer group records of `__consumer_offsets`. All use version 0 of Kafka's
// formats.
//
//   type   key fields      value                                         contents
//   3      group           ConsumerGroupMetadataValue                    group epoch
//   4      group           ConsumerGroupPartitionMetadataValue           obsolete; deleted when found
//   5      group, member   ConsumerGroupMemberMetadataValue              member metadata
//   6      group           ConsumerGroupTargetAssignmentMetadataValue    assignment epoch
//   7      group, member   ConsumerGroupTargetAssignmentMemberValue      target assignment
//   8      group, member   ConsumerGroupCurrentMemberAssignmentValue     current assignment
//   16     group, regex    ConsumerGroupRegularExpressionValue           matching topics
import { type Codec, Reader, uuidFromString, uuidToString } from '@moldau/protocol';
import {
  consumerGroupCurrentMemberAssignmentKey,
  consumerGroupCurrentMemberAssignmentType,
  consumerGroupCurrentMemberAssignmentValue,
  newTopicPartitions,
  type TopicPartitions,
} from '@moldau/protocol/messages/records/consumer-group-current-member-assignment';
import {
  consumerGroupMemberMetadataKey,
  consumerGroupMemberMetadataType,
  consumerGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-member-metadata';
import {
  consumerGroupMetadataKey,
  consumerGroupMetadataType,
  consumerGroupMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-metadata';
import {
  consumerGroupPartitionMetadataKey,
  consumerGroupPartitionMetadataType,
} from '@moldau/protocol/messages/records/consumer-group-partition-metadata';
import {
  consumerGroupRegularExpressionKey,
  consumerGroupRegularExpressionType,
  consumerGroupRegularExpressionValue,
} from '@moldau/protocol/messages/records/consumer-group-regular-expression';
import {
  consumerGroupTargetAssignmentMemberKey,
  consumerGroupTargetAssignmentMemberType,
  consumerGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/consumer-group-target-assignment-member';
import {
  consumerGroupTargetAssignmentMetadataKey,
  consumerGroupTargetAssignmentMetadataType,
  consumerGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/consumer-group-target-assignment-metadata';
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import type { OwnedPartitions, TargetPartitions } from '../member-partitions.ts';
import { decodeValue, encode } from '../../runtime/record-codec.ts';
import type { ConsumerGroup, GroupEpochs, ResolvedPattern } from './consumer-group.ts';
import type { ConsumerMember, MemberState } from './consumer-member.ts';

const VERSION = 0;
const STATES: readonly MemberState[] = ['STABLE', 'UNREVOKED', 'UNRELEASED'];

type MemberMetadata = Omit<
  ConsumerMember,
  'memberId' | 'memberEpoch' | 'previousMemberEpoch' | 'state' | 'assigned' | 'revoking'
>;
type Assignment = Pick<
  ConsumerMember,
  'memberEpoch' | 'previousMemberEpoch' | 'state' | 'assigned' | 'revoking'
>;

/** A decoded record. `value` is undefined for a tombstone. */
export type ConsumerRecord =
  | {
      readonly kind: 'epoch';
      readonly groupId: string;
      readonly value: Pick<GroupEpochs, 'groupEpoch' | 'metadataHash'> | undefined;
    }
  | { readonly kind: 'topics'; readonly groupId: string; readonly value: true | undefined }
  | {
      readonly kind: 'target-epoch';
      readonly groupId: string;
      readonly value: Pick<GroupEpochs, 'assignmentEpoch' | 'assignedAtMs'> | undefined;
    }
  | {
      readonly kind: 'member-metadata';
      readonly groupId: string;
      readonly memberId: string;
      readonly value: MemberMetadata | undefined;
    }
  | {
      readonly kind: 'target';
      readonly groupId: string;
      readonly memberId: string;
      readonly value: TargetPartitions | undefined;
    }
  | {
      readonly kind: 'assignment';
      readonly groupId: string;
      readonly memberId: string;
      readonly value: Assignment | undefined;
    }
  | {
      readonly kind: 'pattern';
      readonly groupId: string;
      readonly pattern: string;
      readonly value: ResolvedPattern | undefined;
    };

const GROUP_KEYS = {
  epoch: (groupId: string) =>
    encode(consumerGroupMetadataKey, consumerGroupMetadataType, VERSION, { groupId }),
  topics: (groupId: string) =>
    encode(consumerGroupPartitionMetadataKey, consumerGroupPartitionMetadataType, VERSION, { groupId }),
  'target-epoch': (groupId: string) =>
    encode(consumerGroupTargetAssignmentMetadataKey, consumerGroupTargetAssignmentMetadataType, VERSION, {
      groupId,
    }),
};

const MEMBER_KEYS = {
  'member-metadata': (groupId: string, memberId: string) =>
    encode(consumerGroupMemberMetadataKey, consumerGroupMemberMetadataType, VERSION, { groupId, memberId }),
  target: (groupId: string, memberId: string) =>
    encode(consumerGroupTargetAssignmentMemberKey, consumerGroupTargetAssignmentMemberType, VERSION, {
      groupId,
      memberId,
    }),
  assignment: (groupId: string, memberId: string) =>
    encode(consumerGroupCurrentMemberAssignmentKey, consumerGroupCurrentMemberAssignmentType, VERSION, {
      groupId,
      memberId,
    }),
};

const patternKey = (groupId: string, regularExpression: string): Uint8Array =>
  encode(consumerGroupRegularExpressionKey, consumerGroupRegularExpressionType, VERSION, {
    groupId,
    regularExpression,
  });

export const groupRecordTombstone = (kind: keyof typeof GROUP_KEYS, groupId: string): CoordinatorRecord => ({
  key: GROUP_KEYS[kind](groupId),
  value: null,
});

export const memberRecordTombstone = (
  kind: keyof typeof MEMBER_KEYS,
  groupId: string,
  memberId: string,
): CoordinatorRecord => ({ key: MEMBER_KEYS[kind](groupId, memberId), value: null });

export const patternTombstone = (groupId: string, pattern: string): CoordinatorRecord => ({
  key: patternKey(groupId, pattern),
  value: null,
});

export const epochRecord = (
  groupId: string,
  { groupEpoch, metadataHash }: Pick<GroupEpochs, 'groupEpoch' | 'metadataHash'>,
): CoordinatorRecord => ({
  key: GROUP_KEYS.epoch(groupId),
  value: encode(consumerGroupMetadataValue, VERSION, VERSION, { epoch: groupEpoch, metadataHash }),
});

export const targetEpochRecord = (
  groupId: string,
  { assignmentEpoch, assignedAtMs }: Pick<GroupEpochs, 'assignmentEpoch' | 'assignedAtMs'>,
): CoordinatorRecord => ({
  key: GROUP_KEYS['target-epoch'](groupId),
  value: encode(consumerGroupTargetAssignmentMetadataValue, VERSION, VERSION, {
    assignmentEpoch,
    assignmentTimestamp: assignedAtMs,
  }),
});

export const memberMetadataRecord = (groupId: string, member: ConsumerMember): CoordinatorRecord => ({
  key: MEMBER_KEYS['member-metadata'](groupId, member.memberId),
  value: encode(consumerGroupMemberMetadataValue, VERSION, VERSION, {
    instanceId: member.groupInstanceId,
    rackId: member.rackId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    subscribedTopicNames: [...member.subscribedTopics],
    subscribedTopicRegex: member.subscribedPattern,
    rebalanceTimeoutMs: member.rebalanceTimeoutMs,
    serverAssignor: member.serverAssignor,
    classicMemberMetadata:
      member.classic === undefined
        ? null
        : {
            sessionTimeoutMs: member.classic.sessionTimeoutMs,
            supportedProtocols: member.classic.protocols.map(({ name, metadata }) => ({ name, metadata })),
          },
  }),
});

export const targetRecord = (
  groupId: string,
  memberId: string,
  target: TargetPartitions,
): CoordinatorRecord => ({
  key: MEMBER_KEYS.target(groupId, memberId),
  value: encode(consumerGroupTargetAssignmentMemberValue, VERSION, VERSION, {
    topicPartitions: [...target].map(([topicId, partitions]) => ({
      topicId: uuidFromString(topicId),
      partitions: [...partitions],
    })),
  }),
});

export const assignmentRecord = (groupId: string, member: ConsumerMember): CoordinatorRecord => ({
  key: MEMBER_KEYS.assignment(groupId, member.memberId),
  value: encode(consumerGroupCurrentMemberAssignmentValue, VERSION, VERSION, {
    memberEpoch: member.memberEpoch,
    previousMemberEpoch: member.previousMemberEpoch,
    state: STATES.indexOf(member.state),
    assignedPartitions: withEpochs(member.assigned),
    partitionsPendingRevocation: withEpochs(member.revoking),
  }),
});

const withEpochs = (owned: OwnedPartitions): TopicPartitions[] =>
  [...owned].map(([topicId, partitions]) =>
    newTopicPartitions({
      topicId: uuidFromString(topicId),
      partitions: [...partitions.keys()],
      assignmentEpochs: [...partitions.values()],
    }),
  );

export const patternRecord = (
  groupId: string,
  pattern: string,
  { topics, version, resolvedAtMs }: ResolvedPattern,
): CoordinatorRecord => ({
  key: patternKey(groupId, pattern),
  value: encode(consumerGroupRegularExpressionValue, VERSION, VERSION, {
    topics: [...topics],
    version,
    timestamp: resolvedAtMs,
  }),
});

/**
 * Decodes a record. Returns undefined if it belongs to another group type.
 *
 * @throws DecodeError if the record is malformed
 */
export function readConsumerRecord({ key: bytes, value }: CoordinatorRecord): ConsumerRecord | undefined {
  const key = new Reader(bytes);
  const decode = <Message, Value>(codec: Codec<Message>, read: (message: Message) => Value) =>
    value === null ? undefined : read(decodeValue(codec, value));
  switch (key.int16('type')) {
    case consumerGroupMetadataType:
      return {
        kind: 'epoch',
        ...consumerGroupMetadataKey.decode(key, VERSION),
        value: decode(consumerGroupMetadataValue, ({ epoch, metadataHash }) => ({
          groupEpoch: epoch,
          metadataHash,
        })),
      };
    case consumerGroupPartitionMetadataType:
      return {
        kind: 'topics',
        ...consumerGroupPartitionMetadataKey.decode(key, VERSION),
        value: value === null ? undefined : true,
      };
    case consumerGroupTargetAssignmentMetadataType:
      return {
        kind: 'target-epoch',
        ...consumerGroupTargetAssignmentMetadataKey.decode(key, VERSION),
        value: decode(consumerGroupTargetAssignmentMetadataValue, (message) => ({
          assignmentEpoch: message.assignmentEpoch,
          assignedAtMs: message.assignmentTimestamp,
        })),
      };
    case consumerGroupMemberMetadataType:
      return {
        kind: 'member-metadata',
        ...consumerGroupMemberMetadataKey.decode(key, VERSION),
        value: decode(consumerGroupMemberMetadataValue, (message) => ({
          groupInstanceId: message.instanceId,
          rackId: message.rackId,
          clientId: message.clientId,
          clientHost: message.clientHost,
          subscribedTopics: message.subscribedTopicNames,
          subscribedPattern: message.subscribedTopicRegex,
          rebalanceTimeoutMs: message.rebalanceTimeoutMs,
          serverAssignor: message.serverAssignor,
          classic:
            message.classicMemberMetadata === null
              ? undefined
              : {
                  sessionTimeoutMs: message.classicMemberMetadata.sessionTimeoutMs,
                  // Copy the bytes, because the record's buffer may be reused.
                  protocols: message.classicMemberMetadata.supportedProtocols.map(({ name, metadata }) => ({
                    name,
                    metadata: new Uint8Array(metadata),
                  })),
                },
        })),
      };
    case consumerGroupTargetAssignmentMemberType:
      return {
        kind: 'target',
        ...consumerGroupTargetAssignmentMemberKey.decode(key, VERSION),
        value: decode(
          consumerGroupTargetAssignmentMemberValue,
          ({ topicPartitions }) =>
            new Map(
              topicPartitions.map(({ topicId, partitions }) => [uuidToString(topicId), new Set(partitions)]),
            ),
        ),
      };
    case consumerGroupCurrentMemberAssignmentType:
      return {
        kind: 'assignment',
        ...consumerGroupCurrentMemberAssignmentKey.decode(key, VERSION),
        value: decode(consumerGroupCurrentMemberAssignmentValue, (message) => ({
          memberEpoch: message.memberEpoch,
          previousMemberEpoch: message.previousMemberEpoch,
          state: STATES[message.state] ?? 'STABLE',
          assigned: readOwned(message.assignedPartitions, message.memberEpoch),
          revoking: readOwned(message.partitionsPendingRevocation, message.memberEpoch),
        })),
      };
    case consumerGroupRegularExpressionType: {
      const { groupId, regularExpression: pattern } = consumerGroupRegularExpressionKey.decode(key, VERSION);
      const resolved = decode(consumerGroupRegularExpressionValue, ({ topics, version, timestamp }) => ({
        topics,
        version,
        resolvedAtMs: timestamp,
      }));
      return { kind: 'pattern', groupId, pattern, value: resolved };
    }
    default:
      return undefined;
  }
}

/**
 * Decodes a member's owned partitions. Older records have no per-partition assignment epochs, so the member
 * epoch is used instead.
 */
const readOwned = (topics: readonly TopicPartitions[], memberEpoch: number): OwnedPartitions =>
  new Map(
    topics.map(({ topicId, partitions, assignmentEpochs }) => [
      uuidToString(topicId),
      new Map(
        partitions.map((partition, index) => [
          partition,
          assignmentEpochs?.[index] ?? Math.max(memberEpoch, 0),
        ]),
      ),
    ]),
  );

/** Returns the tombstones for all records of a consumer group. */
export function consumerGroupTombstones({ groupId, members, patterns }: ConsumerGroup): CoordinatorRecord[] {
  const memberTombstones = (kind: 'assignment' | 'target' | 'member-metadata'): CoordinatorRecord[] =>
    [...members.keys()].map((memberId) => memberRecordTombstone(kind, groupId, memberId));
  return [
    ...memberTombstones('assignment'),
    ...memberTombstones('target'),
    groupRecordTombstone('target-epoch', groupId),
    ...memberTombstones('member-metadata'),
    ...[...patterns.keys()].map((pattern) => patternTombstone(groupId, pattern)),
    groupRecordTombstone('topics', groupId),
    groupRecordTombstone('epoch', groupId),
  ];
}
