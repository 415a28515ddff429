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
import type { CommittedOffset } from './committed-offsets.ts';
import { offsetRecord } from './group-records.ts';
import { answered } from './group-state.ts';
import type { GroupDecision, GroupState } from './group-state.ts';
import type { SessionStart } from './group-transition.ts';
import { refusalOfCommit } from './offset-group.ts';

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
export type CommitAnswer = readonly ErrorName[];

/** From this version on, an unknown group returns GROUP_ID_NOT_FOUND. */
const GROUP_ID_NOT_FOUND_VERSION = 9;

export function commitOffsets(
  state: GroupState,
  context: DecisionContext,
  request: CommitRequest,
): GroupDecision {
  const members = state.offsetGroup(request.groupId);
  const group = state.group(request.groupId);
  const error =
    members !== undefined
      ? refusalOfCommit(members, request, request.apiVersion)
      : group !== undefined
        ? refusal(group, request)
        : state.shares.get(request.groupId) === undefined
          ? refusalWithoutGroup(state, request)
          : 'GROUP_ID_NOT_FOUND';
  if (error !== 'NONE')
    return answered(context, request.partitions.map((): ErrorName => error) satisfies CommitAnswer);
  const { records, answer } = storedOffsets(state, context, request, request.retentionTimeMs);
  const sessions = group === undefined ? [] : keptAlive(group, request.memberId);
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
              settled: false,
            },
          ],
    replies: [{ to: context.reply, answer }],
  };
}

/** Builds the records of a commit and the result for each partition. */
export function storedOffsets(
  state: GroupState,
  context: DecisionContext,
  {
    groupId,
    partitions,
    producer,
  }: Pick<CommitRequest, 'groupId' | 'partitions'> & { readonly producer?: TransactionalProducer },
  retentionTimeMs: number,
): { readonly records: readonly CoordinatorRecord[]; readonly answer: CommitAnswer } {
  const records: CoordinatorRecord[] = [];
  let { room } = state;
  const answer = partitions.map((partition): ErrorName => {
    const { metadata, topic, partition: index } = partition;
    if (metadata !== null && metadata.length > state.settings.offsetMetadataMaxBytes)
      return 'OFFSET_METADATA_TOO_LARGE';
    const offset = committedOffset(partition, retentionTimeMs, context.nowMs);
    const committed = state.offsets.get(groupId, topic, index);
    // A transactional commit replaces only the same producer's pending offset. It is stored in addition to
    // the others.
    const replaced =
      producer === undefined ? committed : state.pending.get(producer.producerId, groupId, topic, index);
    const more = offsetBytes(offset) - offsetBytes(replaced);
    // An existing offset can be updated even at the memory limit, but by only one transaction at a time.
    const isKnown = (): boolean =>
      offsetBytes(offset) <= offsetBytes(committed) && !state.pending.has(groupId, topic, index);
    if (more > 0 && more > room && !isKnown()) return 'POLICY_VIOLATION';
    room -= more;
    records.push(offsetRecord(groupId, topic, index, offset));
    return 'NONE';
  });
  return { records, answer };
}

function refusalWithoutGroup(state: GroupState, request: CommitRequest): ErrorName {
  if (request.generationId >= 0)
    return request.apiVersion >= GROUP_ID_NOT_FOUND_VERSION ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION';
  return refusalOfNewGroup(state);
}

/** Checks the limits on creating a group. A commit to an unknown group creates it. */
export const refusalOfNewGroup = (state: GroupState): ErrorName =>
  state.groupCount >= state.settings.maxGroupsPerPartition || state.room <= 0 ? 'POLICY_VIOLATION' : 'NONE';

function refusal(group: ClassicGroup, request: CommitRequest): ErrorName {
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
function keptAlive(group: ClassicGroup, memberId: string): SessionStart[] {
  const member = group.members.get(memberId);
  return member === undefined ? [] : [{ memberId, timeoutMs: member.sessionTimeoutMs }];
}

const committedOffset = (
  partition: CommitPartition,
  retentionTimeMs: number,
  nowMs: number,
): Omit<CommittedOffset, 'recordOffset'> => ({
  offset: partition.offset,
  leaderEpoch: partition.leaderEpoch,
  metadata: partition.metadata ?? '',
  commitTimestampMs: nowMs,
  expireTimestampMs: retentionTimeMs === -1 ? -1 : Math.min(nowMs + retentionTimeMs, Number.MAX_SAFE_INTEGER),
  topicId: partition.topicId,
});
