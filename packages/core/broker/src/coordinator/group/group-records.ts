// Encodes and decodes the classic group and offset records of `__consumer_offsets`. They use Kafka's formats,
// so Kafka's tools can read them and Kafka's partitions can be imported.
//
//   key type   key fields                value
//   0, 1       group, topic, partition   OffsetCommitValue, written as v4 (v1 if the client set an expiry)
//   2          group                     GroupMetadataValue, written as v3
//
// A key starts with its type (int16) and a value with its version (int16). A null value is a tombstone. Other
// key types belong to other group types and are not decoded here.
import {
  groupMetadataKey,
  groupMetadataType,
  groupMetadataValue,
  type GroupMetadataValue,
  newMemberMetadata,
} from '@moldau/protocol/messages/records/group-metadata';
import {
  offsetCommitKey,
  offsetCommitType,
  offsetCommitValue,
  type OffsetCommitValue,
} from '@moldau/protocol/messages/records/offset-commit';
import {
  isMirroredOffset,
  isZeroUuid,
  MIRRORED_OFFSET,
  Reader,
  uuidFromString,
  uuidToString,
  ZERO_UUID,
} from '@moldau/protocol';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import {
  type ClassicGroup,
  type ClassicMember,
  computeSubscribedTopics,
  emptyGroup,
  GroupMembers,
  memberMetadata,
} from './classic/classic-group.ts';
import type { OffsetAndMetadata } from './offsets/committed-offsets.ts';
import { decodeValue, encode } from '../runtime/record-codec.ts';

/**
 * The key type of offset records written before Kafka 0.8.2. Such a key has the same layout as a current
 * offset key (type 1).
 */
const LEGACY_OFFSET_COMMIT_TYPE = 0;
const KEY_VERSION = 0;
const GROUP_VALUE_VERSION = 3;
const OFFSET_VALUE_VERSION = 4;
/** The only version of OffsetCommitValue that has an expiry timestamp. */
const EXPIRING_OFFSET_VALUE_VERSION = 1;

/** A decoded record. */
export type GroupRecord =
  /** `group` is undefined for a tombstone. */
  | { readonly kind: 'group'; readonly groupId: string; readonly group: ClassicGroup | undefined }
  | OffsetRecord
  | { readonly kind: 'other'; readonly type: number };

/** A decoded offset commit. `offset` is undefined for a tombstone. */
export interface OffsetRecord {
  readonly kind: 'offset';
  readonly groupId: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: Omit<OffsetAndMetadata, 'recordOffset'> | undefined;
}

/** Encodes the durable state of a classic group. */
export const groupMetadataRecord = (group: ClassicGroup): CoordinatorRecord => ({
  key: groupKey(group.groupId),
  value: encode(groupMetadataValue, GROUP_VALUE_VERSION, GROUP_VALUE_VERSION, {
    protocolType: group.protocolType ?? '',
    generation: group.generationId,
    protocol: group.protocolName,
    leader: group.leaderId,
    currentStateTimestamp: group.stateTimestampMs,
    members: [...group.members.values()].map((member) =>
      newMemberMetadata({
        memberId: member.memberId,
        groupInstanceId: member.groupInstanceId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        rebalanceTimeout: member.rebalanceTimeoutMs,
        sessionTimeout: member.sessionTimeoutMs,
        subscription: memberMetadata(member, group.protocolName),
        assignment: member.assignment,
      }),
    ),
  }),
});

/**
 * Encodes a rebalancing group, so that the rebalance resumes after a restart. A record with members but no
 * leader stands for PreparingRebalance. Kafka never writes that combination. Members that have not completed
 * their first join are omitted.
 */
export const rebalancingGroupRecord = (group: ClassicGroup): CoordinatorRecord =>
  groupMetadataRecord({
    ...group,
    leaderId: null,
    members: GroupMembers.of([...group.members.values()].filter(({ isNew }) => !isNew)),
  });

export const groupTombstone = (groupId: string): CoordinatorRecord => ({
  key: groupKey(groupId),
  value: null,
});

export function offsetRecord(
  groupId: string,
  topic: string,
  partition: number,
  offset: Omit<OffsetAndMetadata, 'recordOffset'>,
): CoordinatorRecord {
  const version = offset.expireTimestampMs === -1 ? OFFSET_VALUE_VERSION : EXPIRING_OFFSET_VALUE_VERSION;
  const value: OffsetCommitValue = {
    offset: offset.offset,
    leaderEpoch: offset.leaderEpoch,
    metadata: offset.metadata,
    commitTimestamp: offset.commitTimestampMs,
    expireTimestamp: offset.expireTimestampMs,
    topicId: offset.topicId === undefined ? ZERO_UUID : uuidFromString(offset.topicId),
    ...(offset.isMirrored === true && MIRRORED_OFFSET),
  };
  return {
    key: offsetKey(groupId, topic, partition),
    value: encode(offsetCommitValue, version, version, value),
  };
}

export const offsetTombstone = (groupId: string, topic: string, partition: number): CoordinatorRecord => ({
  key: offsetKey(groupId, topic, partition),
  value: null,
});

const groupKey = (group: string): Uint8Array =>
  encode(groupMetadataKey, groupMetadataType, KEY_VERSION, { group });

const offsetKey = (group: string, topic: string, partition: number): Uint8Array =>
  encode(offsetCommitKey, offsetCommitType, KEY_VERSION, { group, topic, partition });

/**
 * Decodes a record.
 * @throws DecodeError if the record is malformed
 */
export function readGroupRecord(record: CoordinatorRecord): GroupRecord {
  const key = new Reader(record.key);
  const type = key.int16('type');
  switch (type) {
    case LEGACY_OFFSET_COMMIT_TYPE:
    case offsetCommitType: {
      const { group: groupId, topic, partition } = offsetCommitKey.decode(key, KEY_VERSION);
      const offset =
        record.value === null ? undefined : readOffset(decodeValue(offsetCommitValue, record.value));
      return { kind: 'offset', groupId, topic, partition, offset };
    }
    case groupMetadataType: {
      const { group: groupId } = groupMetadataKey.decode(key, KEY_VERSION);
      const group =
        record.value === null ? undefined : readGroup(groupId, decodeValue(groupMetadataValue, record.value));
      return { kind: 'group', groupId, group };
    }
    default:
      return { kind: 'other', type };
  }
}

const readOffset = (value: OffsetCommitValue): Omit<OffsetAndMetadata, 'recordOffset'> => ({
  offset: value.offset,
  leaderEpoch: value.leaderEpoch,
  metadata: value.metadata,
  commitTimestampMs: value.commitTimestamp,
  expireTimestampMs: value.expireTimestamp,
  topicId: isZeroUuid(value.topicId) ? undefined : uuidToString(value.topicId),
  ...(isMirroredOffset(value) && { isMirrored: true }),
});

function readGroup(groupId: string, value: GroupMetadataValue): ClassicGroup {
  const members = GroupMembers.of(
    value.members.map((member): ClassicMember => ({
      memberId: member.memberId,
      groupInstanceId: member.groupInstanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rebalanceTimeoutMs: member.rebalanceTimeout === -1 ? member.sessionTimeout : member.rebalanceTimeout,
      sessionTimeoutMs: member.sessionTimeout,
      // Only the selected protocol is stored.
      protocols: [{ name: value.protocol ?? '', metadata: new Uint8Array(member.subscription) }],
      assignment: new Uint8Array(member.assignment),
      isNew: false,
      awaitingJoin: undefined,
      awaitingSync: undefined,
    })),
  );
  const group: ClassicGroup = {
    ...emptyGroup(groupId, value.currentStateTimestamp),
    state: members.size === 0 ? 'Empty' : value.leader === null ? 'PreparingRebalance' : 'Stable',
    generationId: value.generation,
    protocolType: value.protocolType === '' ? null : value.protocolType,
    protocolName: value.protocol,
    leaderId: value.leader ?? members.values().next().value?.memberId ?? null,
    members,
  };
  return { ...group, subscribedTopics: computeSubscribedTopics(group) };
}
