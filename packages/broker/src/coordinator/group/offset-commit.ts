// The decisions that commit, fetch and delete a group's offsets.
//
// A member may commit only in its current generation. A commit with generation -1, from an administrator or a
// consumer with manual assignment, is allowed only while the group is empty.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord, TransactionalProducer } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { findMember } from './classic-group.ts';
import type { ClassicGroup } from './classic-group.ts';
import type { CommitPartition } from './commit-partitions.ts';
import { offsetBytes } from './committed-offsets.ts';
import type { OffsetAndMetadata } from './committed-offsets.ts';
import { offsetRecord } from './group-records.ts';
import { respondWith } from './group-state.ts';
import type { GroupDecision, GroupMetadataManager } from './group-state.ts';
import type { SessionStart } from './group-transition.ts';
import { validateOffsetCommit } from './offset-group.ts';

export interface CommitRequest {
  readonly apiVersion: number;
  readonly groupId: string;
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
  /** The retention that clients before v5 may request. -1 means that the broker's retention applies. */
  readonly retentionTimeMs: number;
  /** Only partitions that exist. */
  readonly partitions: readonly CommitPartition[];
}



/** One error per partition, in request order. */
export type CommitResult = readonly ErrorName[];

/** From this version on, an unknown group returns GROUP_ID_NOT_FOUND. */
const GROUP_ID_NOT_FOUND_VERSION = 9;

export function commitOffsets(
  state: GroupMetadataManager,
  context: DecisionContext,
  request: CommitRequest,
): GroupDecision {
  const modernGroup = state.offsetGroup(request.groupId);
  const group = state.classicGroup(request.groupId);
  const error =
    modernGroup !== undefined
      ? validateOffsetCommit(modernGroup, request, request.apiVersion)
      : group !== undefined
        ? validateClassicCommit(group, request)
        : state.shareGroups.get(request.groupId) === undefined
          ? validateCommitWithoutGroup(state, request)
          : 'GROUP_ID_NOT_FOUND';
  if (error !== 'NONE')
    return respondWith(context, request.partitions.map((): ErrorName => error) satisfies CommitResult);
  const { records, errors } = buildOffsetRecords(state, context, request, request.retentionTimeMs);
  const sessions = group === undefined ? [] : sessionsToExtend(group, request.memberId);
  const { groupId } = request;
  return {
    records,
    changes:
      sessions.length === 0
        ? []
        : [
            {
              kind: 'group',
              groupId,
              group: undefined,
              sessions,
              nowMs: context.monotonicMs,
              deadlinesHandled: false,
            },
          ],
    replies: [{ to: context.reply, response: errors }],
  };
}

/** Builds the records of a commit and the result for each partition. */
export function buildOffsetRecords(
  state: GroupMetadataManager,
  context: DecisionContext,
  {
    groupId,
    partitions,
    producer,
  }: Pick<CommitRequest, 'groupId' | 'partitions'> & { readonly producer?: TransactionalProducer },
  retentionTimeMs: number,
): { readonly records: readonly CoordinatorRecord[]; readonly errors: CommitResult } {
  const records: CoordinatorRecord[] = [];
  let { availableStoredBytes: availableBytes } = state;
  const errors = partitions.map((partition): ErrorName => {
    const { metadata, topic, partition: index } = partition;
    if (metadata !== null && metadata.length > state.config.offsetMetadataMaxBytes)
      return 'OFFSET_METADATA_TOO_LARGE';
    const offset = toOffsetAndMetadata(partition, retentionTimeMs, context.nowMs);
    const committed = state.offsets.get(groupId, topic, index);
    // A transactional commit replaces only the same producer's pending offset. It is stored in addition to
    // the others.
    const replaced =
      producer === undefined ? committed : state.pendingOffsets.get(producer.producerId, groupId, topic, index);
    const extraBytes = offsetBytes(offset) - offsetBytes(replaced);
    // An existing offset can be updated even at the memory limit, but by only one transaction at a time.
    const isUpdate = (): boolean =>
      offsetBytes(offset) <= offsetBytes(committed) && !state.pendingOffsets.has(groupId, topic, index);
    if (extraBytes > 0 && extraBytes > availableBytes && !isUpdate()) return 'POLICY_VIOLATION';
    availableBytes -= extraBytes;
    records.push(offsetRecord(groupId, topic, index, offset));
    return 'NONE';
  });
  return { records, errors };
}

function validateCommitWithoutGroup(state: GroupMetadataManager, request: CommitRequest): ErrorName {
  if (request.generationId >= 0)
    return request.apiVersion >= GROUP_ID_NOT_FOUND_VERSION ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION';
  return validateNewGroup(state);
}

/** Checks the limits on creating a group. A commit to an unknown group creates it. */
export const validateNewGroup = (state: GroupMetadataManager): ErrorName =>
  state.groupCount >= state.config.maxGroupsPerPartition || state.availableStoredBytes <= 0 ? 'POLICY_VIOLATION' : 'NONE';

function validateClassicCommit(group: ClassicGroup, request: CommitRequest): ErrorName {
  const { generationId, memberId, groupInstanceId } = request;
  if (generationId < 0 && group.state === 'Empty') return 'NONE';
  if (generationId < 0 && memberId === '' && groupInstanceId === null) return 'UNKNOWN_MEMBER_ID';
  const member = findMember(group, memberId, groupInstanceId);
  if (typeof member === 'string') return member;
  if (generationId !== group.generationId) return 'ILLEGAL_GENERATION';
  // The member has joined the new generation but is committing before it has received its assignment.
  return group.state === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
}

/** A commit extends the member's session, like a heartbeat. */
function sessionsToExtend(group: ClassicGroup, memberId: string): SessionStart[] {
  const member = group.members.get(memberId);
  return member === undefined ? [] : [{ memberId, timeoutMs: member.sessionTimeoutMs }];
}

const toOffsetAndMetadata = (
  partition: CommitPartition,
  retentionTimeMs: number,
  nowMs: number,
): Omit<OffsetAndMetadata, 'recordOffset'> => ({
  offset: partition.offset,
  leaderEpoch: partition.leaderEpoch,
  metadata: partition.metadata ?? '',
  commitTimestampMs: nowMs,
  expireTimestampMs: retentionTimeMs === -1 ? -1 : Math.min(nowMs + retentionTimeMs, Number.MAX_SAFE_INTEGER),
  topicId: partition.topicId,
});
