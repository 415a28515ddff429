// The ACL check of Produce. Each topic needs WRITE. Transactional batches also need WRITE on the
// transactional ID.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newPartitionProduceResponse,
  newTopicProduceResponse,
  type ProduceRequest,
  type ProduceResponse,
  type TopicProduceData,
} from '@moldau/protocol/generated/produce.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { isTransactional } from '../produce-transaction.ts';
import { splitByAccess, type Guard } from './guard.ts';
import { TOPIC_DENIED_MESSAGE, TRANSACTIONAL_ID_DENIED_MESSAGE } from './refusal-text.ts';

/** From this version, topics are identified by ID. */
const TOPIC_IDS_VERSION = 13;

export const produceGuard: Guard<ProduceRequest, ProduceResponse> = (acl, request) => {
  const { transactionalId } = request;
  const { topicNamesById } = acl.services.metadata.image;
  // As in Kafka, the id matters only for transactional batches. A client may send an empty id for "none".
  const usesId =
    transactionalId !== null &&
    request.topicData.some(({ partitionData }) =>
      partitionData.some(({ records }) => records !== null && isTransactional(records)),
    );
  const isTransactionAllowed = !usesId || acl.allowsTransactionalId(AclOperation.WRITE, transactionalId);
  const { allowed, denied } = splitByAccess(request.topicData, ({ name, topicId }) => {
    if (!isTransactionAllowed) return false;
    const topicName =
      acl.context.apiVersion < TOPIC_IDS_VERSION ? name : topicNamesById.get(uuidToString(topicId));
    // The handler reports unknown topic IDs.
    return topicName === undefined || acl.allowsTopic(AclOperation.WRITE, topicName);
  });
  const error = isTransactionAllowed
    ? { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage: TOPIC_DENIED_MESSAGE }
    : {
        errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        errorMessage: TRANSACTIONAL_ID_DENIED_MESSAGE,
      };
  const denials = denied.map(({ name, topicId, partitionData }: TopicProduceData) =>
    newTopicProduceResponse({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) =>
        newPartitionProduceResponse({ ...error, index, baseOffset: -1 }),
      ),
    }),
  );
  return {
    allowed: { ...request, topicData: allowed },
    finish: ({ responses }) => void responses.push(...denials),
  };
};
