// ACL checks for the transaction APIs. Running a transaction needs WRITE on its transactional ID, and
// inspecting it needs DESCRIBE. Inter-broker requests need CLUSTER_ACTION.
import {
  newAddOffsetsToTxnResponse,
  type AddOffsetsToTxnRequest,
  type AddOffsetsToTxnResponse,
} from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import {
  newAddPartitionsToTxnPartitionResult,
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnTopicResult,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import {
  newDescribeTransactionsResponse,
  newTransactionState,
  type DescribeTransactionsRequest,
  type DescribeTransactionsResponse,
} from '@moldau/protocol/generated/describe-transactions.ts';
import {
  newEndTxnResponse,
  type EndTxnRequest,
  type EndTxnResponse,
} from '@moldau/protocol/generated/end-txn.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';

import {
  newInitProducerIdResponse,
  type InitProducerIdRequest,
  type InitProducerIdResponse,
} from '@moldau/protocol/generated/init-producer-id.ts';
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '@moldau/protocol/generated/list-transactions.ts';
import {
  newWritableTxnMarkerPartitionResult,
  newWritableTxnMarkerResult,
  newWritableTxnMarkerTopicResult,
  newWriteTxnMarkersResponse,
  type WriteTxnMarkersRequest,
  type WriteTxnMarkersResponse,
} from '@moldau/protocol/generated/write-txn-markers.ts';
import { AclOperation } from '../../metadata/image/acl-binding.ts';
import { splitByAccess, type RequestAuthorizer, type Guard } from '../guard.ts';

/** From this version, only brokers send AddPartitionsToTxn. */
const INTER_BROKER_VERSION = 4;

/**
 * An idempotent producer without a transactional ID needs WRITE on any topic (KIP-679) or IDEMPOTENT_WRITE on
 * the cluster.
 */
export const initProducerIdGuard: Guard<InitProducerIdRequest, InitProducerIdResponse> = (acl, request) => {
  const deny = (errorCode: ErrorCode) => ({
    denied: newInitProducerIdResponse({ errorCode, producerId: -1, producerEpoch: -1 }),
  });
  const { transactionalId } = request;
  if (transactionalId === null) {
    const isAllowed = acl.allowsCluster(AclOperation.IDEMPOTENT_WRITE) || acl.canWriteAnyTopic();
    return isAllowed ? { allowed: request } : deny(ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
  }
  return acl.allowsTransactionalId(AclOperation.WRITE, transactionalId)
    ? { allowed: request }
    : deny(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
};

export const addPartitionsToTxnGuard: Guard<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse> = (
  acl,
  request,
) =>
  acl.context.apiVersion >= INTER_BROKER_VERSION
    ? brokerAddPartitionsGuard(acl, request)
    : clientAddPartitionsGuard(acl, request);

const brokerAddPartitionsGuard: Guard<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse> = (
  acl,
  request,
) =>
  acl.allowsCluster(AclOperation.CLUSTER_ACTION)
    ? { allowed: request }
    : {
        denied: newAddPartitionsToTxnResponse({ errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED }),
      };

/** If any topic is denied, no partition is added. */
const clientAddPartitionsGuard: Guard<AddPartitionsToTxnRequest, AddPartitionsToTxnResponse> = (
  acl,
  request,
) => {
  const { v3AndBelowTransactionalId: id, v3AndBelowTopics: topics } = request;
  const buildResponse = (errorForTopic: (name: string) => ErrorCode) =>
    newAddPartitionsToTxnResponse({
      resultsByTopicV3AndBelow: topics.map(({ name, partitions }) =>
        newAddPartitionsToTxnTopicResult({
          name,
          resultsByPartition: partitions.map((partitionIndex) =>
            newAddPartitionsToTxnPartitionResult({ partitionIndex, partitionErrorCode: errorForTopic(name) }),
          ),
        }),
      ),
    });
  if (!acl.allowsTransactionalId(AclOperation.WRITE, id))
    return { denied: buildResponse(() => ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED) };
  const canWrite = (name: string): boolean => acl.allowsTopic(AclOperation.WRITE, name);
  if (topics.every(({ name }) => canWrite(name))) return { allowed: request };
  return {
    denied: buildResponse((name) =>
      canWrite(name) ? ErrorCode.OPERATION_NOT_ATTEMPTED : ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ),
  };
};

export const addOffsetsToTxnGuard: Guard<AddOffsetsToTxnRequest, AddOffsetsToTxnResponse> = (
  acl,
  request,
) => {
  const deny = (errorCode: ErrorCode) => ({ denied: newAddOffsetsToTxnResponse({ errorCode }) });
  if (!acl.allowsTransactionalId(AclOperation.WRITE, request.transactionalId))
    return deny(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
  return acl.allowsGroup(AclOperation.READ, request.groupId)
    ? { allowed: request }
    : deny(ErrorCode.GROUP_AUTHORIZATION_FAILED);
};

export const endTxnGuard: Guard<EndTxnRequest, EndTxnResponse> = (acl, request) =>
  acl.allowsTransactionalId(AclOperation.WRITE, request.transactionalId)
    ? { allowed: request }
    : { denied: newEndTxnResponse({ errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED }) };

export const writeTxnMarkersGuard: Guard<WriteTxnMarkersRequest, WriteTxnMarkersResponse> = (
  acl,
  request,
) => {
  // ALTER lets administrators abort hanging transactions.
  if (acl.allowsCluster(AclOperation.ALTER) || acl.allowsCluster(AclOperation.CLUSTER_ACTION))
    return { allowed: request };
  const errorCode = ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
  return {
    denied: newWriteTxnMarkersResponse({
      markers: request.markers.map(({ producerId, topics }) =>
        newWritableTxnMarkerResult({
          producerId,
          topics: topics.map(({ name, partitionIndexes }) =>
            newWritableTxnMarkerTopicResult({
              name,
              partitions: partitionIndexes.map((partitionIndex) =>
                newWritableTxnMarkerPartitionResult({ partitionIndex, errorCode }),
              ),
            }),
          ),
        }),
      ),
    }),
  };
};

const canDescribeTransaction = (acl: RequestAuthorizer, id: string): boolean =>
  acl.allowsTransactionalId(AclOperation.DESCRIBE, id);

/** Omits topics that the client may not describe. */
export const describeTransactionsGuard: Guard<DescribeTransactionsRequest, DescribeTransactionsResponse> = (
  acl,
  request,
) => {
  const { allowed, denied } = splitByAccess(request.transactionalIds, (id) =>
    canDescribeTransaction(acl, id),
  );
  const denials = denied.map((transactionalId) =>
    newTransactionState({
      transactionalId,
      errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    }),
  );
  if (allowed.length === 0)
    return { denied: newDescribeTransactionsResponse({ transactionStates: denials }) };
  return {
    allowed: { ...request, transactionalIds: allowed },
    finish({ transactionStates }) {
      for (const state of transactionStates)
        state.topics = state.topics.filter(({ topic }) => acl.allowsTopic(AclOperation.DESCRIBE, topic));
      transactionStates.push(...denials);
    },
  };
};

export const listTransactionsGuard: Guard<ListTransactionsRequest, ListTransactionsResponse> = (
  acl,
  request,
) => ({
  allowed: request,
  finish(response) {
    response.transactionStates = response.transactionStates.filter(({ transactionalId }) =>
      canDescribeTransaction(acl, transactionalId),
    );
  },
});
