// Groups of the newer kinds as their committed offsets see them: consumer groups (KIP-848) and streams groups (KIP-1071). A commit in an older epoch counts
// as long as the partition has been the member's since: it may not have heard of the new epoch yet.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import { consumerGroupTombstones } from './consumer/consumer-deletion.ts';
import type { ConsumerGroup } from './consumer/consumer-group.ts';
import { subtopologyOf, type StreamsGroup } from './streams/streams-group.ts';
import { STREAMS_GROUP_FORMAT } from './streams/streams-group-records.ts';
import { taskKey } from './streams/tasks.ts';

interface Partition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

interface CommittingMember {
  readonly memberEpoch: number;
  /** It speaks the classic protocol. */
  readonly isClassic: boolean;
  /** Since which epoch the partition is its own, if it is. */
  ownsSince(partition: Partition): number | undefined;
}

export interface OffsetGroup {
  readonly groupId: string;
  readonly isEmpty: boolean;
  /** Whether any member reads the topic. */
  isSubscribedTo(topic: string): boolean;
  member(memberId: string): CommittingMember | undefined;
  /** Deletes the group, but not its offsets. */
  tombstones(): CoordinatorRecord[];
}

export const offsetsOfConsumers = (group: ConsumerGroup): OffsetGroup => ({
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
      ownsSince: ({ topicId, partition }) =>
        assigned.get(topicId)?.get(partition) ?? revoking.get(topicId)?.get(partition),
    };
  },
  tombstones: () => consumerGroupTombstones(group),
});

export const offsetsOfStreams = (group: StreamsGroup): OffsetGroup => ({
  groupId: group.groupId,
  isEmpty: group.members.size === 0,
  isSubscribedTo: (topic) => group.members.size > 0 && subtopologyOf(group, topic) !== undefined,
  member(memberId) {
    const member = group.members.get(memberId);
    if (member === undefined) return undefined;
    const { memberEpoch, assigned, revoking } = member;
    return {
      memberEpoch,
      isClassic: false,
      ownsSince({ topic, partition }) {
        const key = taskKey('active', subtopologyOf(group, topic) ?? '');
        return assigned.get(key)?.get(partition) ?? revoking.get(key)?.get(partition);
      },
    };
  },
  tombstones: () => STREAMS_GROUP_FORMAT.changes(group.groupId, group, undefined),
});

export interface MemberCommit {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  /** Its epoch, or its generation if it speaks the classic protocol. */
  readonly generationId: number;
  readonly partitions: readonly Partition[];
}

/** From this version on OffsetCommit knows member epochs. */
const MEMBER_EPOCH_VERSION = 9;

/** @param apiVersion of OffsetCommit; undefined for a commit in a transaction */
export function refusalOfCommit(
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
  const stale = isClassic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
  if (generationId > memberEpoch) return stale;
  const isItsSince = (partition: Partition): boolean =>
    generationId >= (member.ownsSince(partition) ?? Infinity);
  return partitions.every(isItsSince) ? 'NONE' : stale;
}

/** @param memberId null and `memberEpoch` -1: somebody who is no member */
export function refusalOfFetch(group: OffsetGroup, memberId: string | null, memberEpoch: number): ErrorName {
  if (memberId === null && memberEpoch < 0) return 'NONE';
  const member = group.member(memberId ?? '');
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (memberEpoch === member.memberEpoch) return 'NONE';
  return member.isClassic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH';
}
