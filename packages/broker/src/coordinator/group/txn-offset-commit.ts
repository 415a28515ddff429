// TxnOffsetCommit validates the member like OffsetCommit (KIP-447), so a member that lost its partitions
// cannot commit for them. It ignores a rebalance in progress. Versions 0 to 2 carry no member ID and may
// always commit.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { TransactionalProducer } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { findMember } from './classic-group.ts';
import type { ClassicGroup } from './classic-group.ts';
import { answered } from './group-state.ts';
import type { GroupDecision, GroupState } from './group-state.ts';
import { refusalOfNewGroup, storedOffsets } from './offset-commit.ts';
import type { CommitAnswer, CommitRequest } from './offset-commit.ts';
import { refusalOfCommit } from './offset-group.ts';

export type TxnCommitRequest = Pick<
  CommitRequest,
  'groupId' | 'memberId' | 'groupInstanceId' | 'generationId' | 'partitions'
> & {
  readonly producer: TransactionalProducer;
  /** False before version 6: those clients expect ILLEGAL_GENERATION for an unknown group (KIP-1319). */
  readonly acceptsGroupNotFound: boolean;
};

export function commitTransactionalOffsets(
  state: GroupState,
  context: DecisionContext,
  request: TxnCommitRequest,
): GroupDecision {
  const members = state.offsetGroup(request.groupId);
  const group = state.group(request.groupId);
  const error =
    members !== undefined
      ? refusalOfCommit(members, request, undefined)
      : group === undefined
        ? refusalWithoutGroup(state, request)
        : refusal(group, request);
  if (error !== 'NONE')
    return answered(context, request.partitions.map((): ErrorName => error) satisfies CommitAnswer);
  const { records, answer } = storedOffsets(state, context, request, -1);
  return { records, changes: [], replies: [{ to: context.reply, answer }], producer: request.producer };
}

function refusalWithoutGroup(state: GroupState, request: TxnCommitRequest): ErrorName {
  const { groupId, generationId, acceptsGroupNotFound } = request;
  if (state.shares.get(groupId) !== undefined) return 'GROUP_ID_NOT_FOUND';
  if (generationId < 0) return refusalOfNewGroup(state);
  return acceptsGroupNotFound ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION';
}

function refusal(group: ClassicGroup, request: TxnCommitRequest): ErrorName {
  const { generationId, memberId, groupInstanceId } = request;
  if (generationId < 0 && group.state === 'Empty') return 'NONE';
  if (generationId < 0 && memberId === '' && groupInstanceId === null) return 'NONE';
  const member = findMember(group, memberId, groupInstanceId);
  if (typeof member === 'string') return member;
  return generationId === group.generationId ? 'NONE' : 'ILLEGAL_GENERATION';
}
