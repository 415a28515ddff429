// TxnOffsetCommit validates the member like OffsetCommit (KIP-447), so a member that lost its partitions
// cannot commit for them. It ignores a rebalance in progress. Versions 0 to 2 carry no member ID and may
// always commit.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { TransactionalProducer } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { findMember } from './classic-group.ts';
import type { ClassicGroup } from './classic-group.ts';
import { respondWith } from './group-state.ts';
import type { GroupDecision, GroupMetadataManager } from './group-state.ts';
import { validateNewGroup, buildOffsetRecords } from './offset-commit.ts';
import type { CommitResult, CommitRequest } from './offset-commit.ts';
import { validateOffsetCommit } from './offset-group.ts';

export type TxnCommitRequest = Pick<
  CommitRequest,
  'groupId' | 'memberId' | 'groupInstanceId' | 'generationId' | 'partitions'
> & {
  readonly producer: TransactionalProducer;
  /** False before version 6: those clients expect ILLEGAL_GENERATION for an unknown group (KIP-1319). */
  readonly acceptsGroupNotFound: boolean;
};

export function commitTransactionalOffsets(
  state: GroupMetadataManager,
  context: DecisionContext,
  request: TxnCommitRequest,
): GroupDecision {
  const modernGroup = state.offsetGroup(request.groupId);
  const group = state.classicGroup(request.groupId);
  const error =
    modernGroup !== undefined
      ? validateOffsetCommit(modernGroup, request, undefined)
      : group === undefined
        ? validateTxnCommitWithoutGroup(state, request)
        : validateClassicTxnCommit(group, request);
  if (error !== 'NONE')
    return respondWith(context, request.partitions.map((): ErrorName => error) satisfies CommitResult);
  const { records, errors } = buildOffsetRecords(state, context, request, -1);
  return { records, changes: [], replies: [{ to: context.reply, response: errors }], producer: request.producer };
}

function validateTxnCommitWithoutGroup(state: GroupMetadataManager, request: TxnCommitRequest): ErrorName {
  const { groupId, generationId, acceptsGroupNotFound } = request;
  if (state.shareGroups.get(groupId) !== undefined) return 'GROUP_ID_NOT_FOUND';
  if (generationId < 0) return validateNewGroup(state);
  return acceptsGroupNotFound ? 'GROUP_ID_NOT_FOUND' : 'ILLEGAL_GENERATION';
}

function validateClassicTxnCommit(group: ClassicGroup, request: TxnCommitRequest): ErrorName {
  const { generationId, memberId, groupInstanceId } = request;
  if (generationId < 0 && group.state === 'Empty') return 'NONE';
  if (generationId < 0 && memberId === '' && groupInstanceId === null) return 'NONE';
  const member = findMember(group, memberId, groupInstanceId);
  if (typeof member === 'string') return member;
  return generationId === group.generationId ? 'NONE' : 'ILLEGAL_GENERATION';
}
