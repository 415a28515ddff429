// A common view of consumer groups (KIP-848) and streams groups (KIP-1071) for offset management.
//
// A member might commit before it has received its new epoch. A commit with an older member epoch is
// therefore valid if the member has owned every committed partition since that epoch.
import type { ErrorName } from '@moldau/protocol';
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import type { ConsumerGroup } from '../consumer/consumer-group.ts';
import { consumerGroupTombstones } from '../consumer/consumer-records.ts';
import { STREAMS_GROUP_SERDE } from '../streams/streams-group-store.ts';
import { findSubtopologyForTopic, type StreamsGroup, taskKey } from '../streams/streams-group.ts';

interface Partition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

interface CommittingMember {
  readonly memberEpoch: number;
  /** True if the member uses the classic protocol. */
  readonly isClassic: boolean;
  /**
   * Returns the epoch at which the partition was assigned to the member, or undefined if the member does not
   * own the partition.
   */
  assignmentEpoch(partition: Partition): number | undefined;
}

export interface OffsetGroup {
  readonly groupId: string;
  readonly isEmpty: boolean;
  /** Whether any member of the group subscribes to the topic. */
  isSubscribedTo(topic: string): boolean;
  member(memberId: string): CommittingMember | undefined;
  /** Returns the tombstones that delete the group but not its offsets. */
  tombstones(): CoordinatorRecord[];
}

export const consumerOffsetGroup = (group: ConsumerGroup): OffsetGroup => ({
  groupId: group.groupId,
  isEmpty: group.members.size === 0,
  isSubscribedTo: (topic) => group.isSubscribedTo(topic),
  member(memberId) {
    const member = group.members.get(memberId);
    if (member === undefined) return undefined;
    const { memberEpoch, classic, assigned, revoking } = member;
    return {
      memberEpoch,
      isClassic: classic !== undefined,
      assignmentEpoch: ({ topicId, partition }) =>
        assigned.get(topicId)?.get(partition) ?? revoking.get(topicId)?.get(partition),
    };
  },
  tombstones: () => consumerGroupTombstones(group),
});

export const streamsOffsetGroup = (group: StreamsGroup): OffsetGroup => ({
  groupId: group.groupId,
  isEmpty: group.members.size === 0,
  isSubscribedTo: (topic) => group.members.size > 0 && findSubtopologyForTopic(group, topic) !== undefined,
  member(memberId) {
    const member = group.members.get(memberId);
    if (member === undefined) return undefined;
    const { memberEpoch, assigned, revoking } = member;
    return {
      memberEpoch,
      isClassic: false,
      assignmentEpoch({ topic, partition }) {
        const key = taskKey('active', findSubtopologyForTopic(group, topic) ?? '');
        return assigned.get(key)?.get(partition) ?? revoking.get(key)?.get(partition);
      },
    };
  },
  tombstones: () => STREAMS_GROUP_SERDE.diff(group.groupId, group, undefined),
});

export interface MemberCommit {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  /** The member epoch, or the generation for a classic member. */
  readonly generationId: number;
  readonly partitions: readonly Partition[];
}

/** From this version on, OffsetCommit supports member epochs. */
const MEMBER_EPOCH_VERSION = 9;

/** @param apiVersion the OffsetCommit version, or undefined for a transactional commit */
export function validateOffsetCommit(
  group: OffsetGroup,
  { memberId, groupInstanceId, generationId, partitions }: MemberCommit,
  apiVersion: number | undefined,
): ErrorName {
  if (generationId < 0 && group.isEmpty) return 'NONE';
  const isTransactional = apiVersion === undefined;
  if (isTransactional && generationId < 0 && memberId === '' && groupInstanceId === null) return 'NONE';
  const member = group.member(memberId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  const { isClassic, memberEpoch } = member;
  if (!isTransactional && !isClassic && apiVersion < MEMBER_EPOCH_VERSION) return 'UNSUPPORTED_VERSION';
  if (generationId === memberEpoch) return 'NONE';
  const staleEpochError = isClassic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
  if (generationId > memberEpoch) return staleEpochError;
  const wasOwnedAtEpoch = (partition: Partition): boolean =>
    generationId >= (member.assignmentEpoch(partition) ?? Infinity);
  return partitions.every(wasOwnedAtEpoch) ? 'NONE' : staleEpochError;
}

/**
 * Checks that the member may fetch offsets. A null `memberId` with `memberEpoch` -1 identifies a client that
 * is not a member, such as an admin client, and is always accepted.
 */
export function validateOffsetFetch(
  group: OffsetGroup,
  memberId: string | null,
  memberEpoch: number,
): ErrorName {
  if (memberId === null && memberEpoch < 0) return 'NONE';
  const member = group.member(memberId ?? '');
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (memberEpoch === member.memberEpoch) return 'NONE';
  return member.isClassic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
}
