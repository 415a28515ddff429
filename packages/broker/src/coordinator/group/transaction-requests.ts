// Handles TxnOffsetCommit, and WriteTxnMarkers for `__consumer_offsets`.
//
//   TxnOffsetCommit --> transaction already open in this partition? --yes-----------+--> decide, append
//                         no --> transaction coordinator: verify or add (KIP-890) --+
//                                       ^                                           |
//                                       +---- a marker was appended meanwhile ------+
//
// Invariant: offsets are appended only if the transaction coordinator has this partition in the transaction.
// Otherwise no marker would ever end the transaction.
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import { newTxnOffsetCommitResponse } from '@moldau/protocol/generated/txn-offset-commit.ts';
import type {
  TxnOffsetCommitRequest,
  TxnOffsetCommitResponse,
} from '@moldau/protocol/generated/txn-offset-commit.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { TransactionMarker } from '../../partition/transaction-marker.ts';
import { GROUP_METADATA_TOPIC } from '../../settings/internal-topics.ts';
import { appendErrorOf, CoordinatorError } from '../coordinator-error.ts';
import type { PartitionVerifier } from '../transaction/partition-verifier.ts';
import { CommitPartitions } from './commit-partitions.ts';
import type { TopicCatalog } from './commit-partitions.ts';
import { unanswered } from '../unanswered.ts';
import type { GroupShards } from './group-shards.ts';
import { answered } from './group-state.ts';
import type { GroupState } from './group-state.ts';
import type { ClientContext } from './membership-requests.ts';
import type { CommitAnswer } from './offset-commit.ts';
import { commitTransactionalOffsets } from './txn-offset-commit.ts';
import type { TxnCommitRequest } from './txn-offset-commit.ts';

/** From this version on, the broker adds the partition to the transaction (KIP-890). */
const ADDS_PARTITION_VERSION = 5;
/** Older clients cannot handle COORDINATOR_LOAD_IN_PROGRESS in this response. */
const LOADING_VERSION = 2;
/** Older clients cannot handle TRANSACTION_ABORTABLE. */
const ABORTABLE_VERSION = 4;
/** KIP-1319: topics are identified by id, and clients handle STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND. */
const TOPIC_IDS_VERSION = 6;

export async function handleTxnOffsetCommit(
  shards: GroupShards,
  catalog: TopicCatalog,
  verifier: PartitionVerifier,
  message: TxnOffsetCommitRequest,
  client: ClientContext,
): Promise<TxnOffsetCommitResponse> {
  const partitions = new CommitPartitions(catalog);
  const byId = client.apiVersion >= TOPIC_IDS_VERSION;
  const topics = message.topics.map(({ name, topicId, partitions: requested }) => ({
    name,
    topicId,
    partitions: partitions.add(byId ? catalog.topicName(uuidToString(topicId)) : name, requested),
  }));
  if (partitions.known.length > 0) {
    const { groupId, memberId, groupInstanceId, producerId, producerEpoch } = message;
    const producer = { producerId, producerEpoch };
    const request = {
      groupId,
      memberId,
      groupInstanceId,
      generationId: message.generationIdOrMemberEpoch,
      acceptsGroupNotFound: byId,
      producer,
      partitions: partitions.known,
    };
    const mode = client.apiVersion >= ADDS_PARTITION_VERSION ? 'add' : 'verify';
    const answer = await commit(shards, verifier, message.transactionalId, mode, request);
    const errors = typeof answer === 'string' ? partitions.known.map(() => answer) : answer;
    partitions.settle(errors.map((error) => asKnownBy(client.apiVersion, error)));
  }
  return newTxnOffsetCommitResponse({ topics });
}

/** Replaces errors that clients of this version cannot handle. */
function asKnownBy(apiVersion: number, error: ErrorName): ErrorName {
  if (error === 'COORDINATOR_LOAD_IN_PROGRESS' && apiVersion < LOADING_VERSION)
    return 'COORDINATOR_NOT_AVAILABLE';
  if (error === 'TRANSACTION_ABORTABLE' && apiVersion < ABORTABLE_VERSION) return 'INVALID_TXN_STATE';
  if (error === 'STALE_MEMBER_EPOCH' && apiVersion < TOPIC_IDS_VERSION) return 'ILLEGAL_GENERATION';
  return error;
}

/** Returns one error for all partitions, or one per partition. */
async function commit(
  shards: GroupShards,
  verifier: PartitionVerifier,
  transactionalId: string,
  mode: 'verify' | 'add',
  request: TxnCommitRequest,
): Promise<ErrorName | CommitAnswer> {
  const { groupId, producer } = request;
  if (groupId === '') return 'INVALID_GROUP_ID';
  try {
    for (;;) {
      const state = shards.stateOf(groupId);
      if (state.pending.isOpen(producer)) {
        const answer = await decide(shards, request, (now) => now.pending.isOpen(producer));
        if (answer !== undefined) return answer;
      }
      const verification = state.verifications.begin(producer.producerId);
      try {
        const partition = shards.partitionFor(groupId);
        const asked = { transactionalId, ...producer, topic: GROUP_METADATA_TOPIC, partition };
        const error = await verifier.ask(asked, mode);
        if (error !== ErrorCode.NONE) return notVerified(error);
        const answer = await decide(shards, request, (now) => now.verifications.isValid(verification));
        if (answer !== undefined) return answer;
      } finally {
        state.verifications.end(verification);
      }
    }
  } catch (error) {
    if (!(error instanceof CoordinatorError)) throw error;
    return fencedBy(error) ?? unanswered(error);
  }
}

/**
 * Commits if `mayCommit` still holds. Resolves with undefined if the transaction has ended in the meantime.
 */
const decide = (
  shards: GroupShards,
  request: TxnCommitRequest,
  mayCommit: (state: GroupState) => boolean,
): Promise<CommitAnswer | undefined> =>
  shards.decide<CommitAnswer | undefined>(request.groupId, (state, context) =>
    mayCommit(state) ? commitTransactionalOffsets(state, context, request) : answered(context, undefined),
  );

/** Every ErrorCode has a name. */
const nameOf = (code: ErrorCode): ErrorName => errorName(code) as ErrorName;

/** Maps a retriable verification failure to an error that clients of all versions retry. */
const notVerified = (error: ErrorCode): ErrorName =>
  error === ErrorCode.NOT_ENOUGH_REPLICAS ? 'COORDINATOR_LOAD_IN_PROGRESS' : nameOf(error);

/** Returns the error if the append failed because the producer or the transaction coordinator is fenced. */
function fencedBy(error: unknown): ErrorName | undefined {
  const code = appendErrorOf(error);
  switch (code) {
    case ErrorCode.INVALID_PRODUCER_EPOCH:
    case ErrorCode.PRODUCER_FENCED:
    case ErrorCode.INVALID_TXN_STATE:
    case ErrorCode.TRANSACTION_COORDINATOR_FENCED:
      return nameOf(code);
    default:
      return undefined;
  }
}

/**
 * Appends a transaction marker. Once it is durable, the producer's pending offsets are committed or
 * discarded.
 */
export async function completeTransaction(
  shards: GroupShards,
  partition: number,
  marker: TransactionMarker,
): Promise<ErrorCode> {
  try {
    return await shards.decideIn<ErrorCode>(partition, (_state, context) => ({
      records: [],
      changes: [],
      replies: [{ to: context.reply, answer: ErrorCode.NONE }],
      marker,
    }));
  } catch (error) {
    if (!(error instanceof CoordinatorError)) throw error;
    const fenced = fencedBy(error);
    // On NOT_LEADER_OR_FOLLOWER, the transaction coordinator finds the leader again and resends the marker.
    return fenced === undefined ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode[fenced];
  }
}
