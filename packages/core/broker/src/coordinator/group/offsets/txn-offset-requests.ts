// Handles TxnOffsetCommit, and WriteTxnMarkers for `__consumer_offsets`.
//
//   TxnOffsetCommit --> transaction already open in this partition? --yes-----------+--> validate, append
//                         no --> transaction coordinator: verify or add (KIP-890) --+
//                                       ^                                           |
//                                       +---- a marker was appended meanwhile ------+
// Invariant: offsets are appended only if the transaction coordinator has this partition in the transaction.
// Otherwise no marker would ever end the transaction.
import { ErrorCode, errorName, type ErrorName, uuidToString } from '@moldau/protocol';
import {
  newTxnOffsetCommitResponse,
  type TxnOffsetCommitRequest,
  type TxnOffsetCommitResponse,
} from '@moldau/protocol/messages/txn-offset-commit';
import { GROUP_METADATA_TOPIC } from '../../../config/internal-topics.ts';
import type { TransactionMarker } from '../../../partition/transaction-marker.ts';
import { CoordinatorError, findAppendErrorCode, toKafkaError } from '../../runtime/coordinator-error.ts';
import { respondWith } from '../../runtime/coordinator-runtime.ts';
import type { PartitionVerifier } from '../../transaction/partition-verifier.ts';
import type { ClientContext } from '../classic/classic-requests.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import type { GroupShards } from '../group-shards.ts';
import { CommitPartitions, type TopicCatalog } from '../topic-catalog.ts';
import {
  type CommitResult,
  commitTransactionalOffsets,
  type TxnCommitRequest,
  validateTxnCommit,
} from './offset-decisions.ts';

/**
 * From this TxnOffsetCommit version on, the broker adds the group's `__consumer_offsets` partition to the
 * transaction. For older versions, it only verifies that the client has added the partition (KIP-890).
 */
const ADDS_PARTITION_VERSION = 5;
/** The first TxnOffsetCommit version whose clients can handle COORDINATOR_LOAD_IN_PROGRESS. */
const LOADING_VERSION = 2;
/** The first TxnOffsetCommit version whose clients can handle TRANSACTION_ABORTABLE. */
const ABORTABLE_VERSION = 4;
/**
 * From this TxnOffsetCommit version on, topics are identified by ID, and clients handle STALE_MEMBER_EPOCH
 * and GROUP_ID_NOT_FOUND (KIP-1319).
 */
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
      supportsGroupIdNotFound: byId,
      producer,
      partitions: partitions.known,
    };
    const mode = client.apiVersion >= ADDS_PARTITION_VERSION ? 'add' : 'verify';
    const result = await commit(shards, catalog, verifier, message.transactionalId, mode, request);
    const errors = typeof result === 'string' ? partitions.known.map(() => result) : result;
    partitions.complete(errors.map((error) => errorForVersion(client.apiVersion, error)));
  }
  return newTxnOffsetCommitResponse({ topics });
}

/**
 * Replaces an error that clients of TxnOffsetCommit version `apiVersion` cannot handle. Returns other errors
 * unchanged.
 */
function errorForVersion(apiVersion: number, error: ErrorName): ErrorName {
  if (error === 'COORDINATOR_LOAD_IN_PROGRESS' && apiVersion < LOADING_VERSION)
    return 'COORDINATOR_NOT_AVAILABLE';
  if (error === 'TRANSACTION_ABORTABLE' && apiVersion < ABORTABLE_VERSION) return 'INVALID_TXN_STATE';
  if (error === 'STALE_MEMBER_EPOCH' && apiVersion < TOPIC_IDS_VERSION) return 'ILLEGAL_GENERATION';
  return error;
}

/**
 * Verifies the transaction if necessary and commits the offsets. Returns one error for all partitions, or one
 * per partition.
 */
async function commit(
  shards: GroupShards,
  catalog: TopicCatalog,
  verifier: PartitionVerifier,
  transactionalId: string,
  mode: 'verify' | 'add',
  request: TxnCommitRequest,
): Promise<ErrorName | CommitResult> {
  const { groupId, producer } = request;
  if (groupId === '') return 'INVALID_GROUP_ID';
  try {
    for (;;) {
      const state = shards.latestState(groupId);
      if (state.pendingOffsets.isOpen(producer)) {
        const result = await commitIf(shards, request, (latest) => latest.pendingOffsets.isOpen(producer));
        if (result !== undefined) return result;
      }
      const verification = state.verifications.begin(producer.producerId);
      try {
        const partition = shards.partitionFor(groupId);
        const target = { transactionalId, ...producer, topic: GROUP_METADATA_TOPIC, partition };
        const error = await verifier.verifyOrAdd(target, mode);
        if (error === ErrorCode.INVALID_PRODUCER_ID_MAPPING && catalog.hasHadMirror === true) {
          // A mirror copies neither transactional ids nor members. Kafka Streams stops after this error, but
          // it replaces its producer after the group's error.
          const memberError = validateTxnCommit(state, request);
          if (memberError !== 'NONE') return memberError;
        }
        if (error !== ErrorCode.NONE) return toVerificationError(error);
        const result = await commitIf(shards, request, (latest) =>
          latest.verifications.isValid(verification),
        );
        if (result !== undefined) return result;
      } finally {
        state.verifications.end(verification);
      }
    }
  } catch (error) {
    if (!(error instanceof CoordinatorError)) throw error;
    return findFencingError(error) ?? toKafkaError(error);
  }
}

/**
 * Commits the offsets if `mayCommit` returns true for the latest state. Resolves to undefined if it returns
 * false, which means that the transaction has ended in the meantime.
 */
const commitIf = (
  shards: GroupShards,
  request: TxnCommitRequest,
  mayCommit: (state: GroupMetadataManager) => boolean,
): Promise<CommitResult | undefined> =>
  shards.decideConfirmed<CommitResult | undefined>(request.groupId, (state, context) =>
    mayCommit(state) ? commitTransactionalOffsets(state, context, request) : respondWith(context, undefined),
  );

/** Returns the name of an error code. The cast is safe because every ErrorCode has a name. */
const toErrorName = (code: ErrorCode): ErrorName => errorName(code) as ErrorName;

/**
 * Maps the result of a failed verification to the error for the client. NOT_ENOUGH_REPLICAS, which signals a
 * retriable failure, becomes an error that clients of all versions retry.
 */
const toVerificationError = (error: ErrorCode): ErrorName =>
  error === ErrorCode.NOT_ENOUGH_REPLICAS ? 'COORDINATOR_LOAD_IN_PROGRESS' : toErrorName(error);

/**
 * Returns the partition's error if it rejected the append because the producer or the transaction coordinator
 * is fenced, or because the transaction state is invalid. Returns undefined for any other failure.
 */
function findFencingError(error: unknown): ErrorName | undefined {
  const code = findAppendErrorCode(error);
  switch (code) {
    case ErrorCode.INVALID_PRODUCER_EPOCH:
    case ErrorCode.PRODUCER_FENCED:
    case ErrorCode.INVALID_TXN_STATE:
    case ErrorCode.TRANSACTION_COORDINATOR_FENCED:
      return toErrorName(code);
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
      replies: [{ to: context.reply, response: ErrorCode.NONE }],
      marker,
    }));
  } catch (error) {
    if (!(error instanceof CoordinatorError)) throw error;
    const fencingError = findFencingError(error);
    // On NOT_LEADER_OR_FOLLOWER, the transaction coordinator finds the leader again and resends the marker.
    return fencingError === undefined ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode[fencingError];
  }
}
