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
import { split, type Guard } from './guard.ts';
import { TOPIC_REFUSED, TRANSACTIONAL_ID_REFUSED } from './refusal-text.ts';

/** From this version, topics are identified by ID. */
const TOPIC_IDS_VERSION = 13;

export const produceGuard: Guard<ProduceRequest, ProduceResponse> = (asking, request) => {
  const { transactionalId } = request;
  const { topicNamesById } = asking.services.metadata.image;
  // As in Kafka, the id matters only for transactional batches. A client may send an empty id for "none".
  const usesId =
    transactionalId !== null &&
    request.topicData.some(({ partitionData }) =>
      partitionData.some(({ records }) => records !== null && isTransactional(records)),
    );
  const writes = !usesId || asking.transactionalId(AclOperation.WRITE, transactionalId);
  const { kept, refused } = split(request.topicData, ({ name, topicId }) => {
    if (!writes) return false;
    const known =
      asking.context.apiVersion < TOPIC_IDS_VERSION ? name : topicNamesById.get(uuidToString(topicId));
    // The handler reports unknown topic IDs.
    return known === undefined || asking.topic(AclOperation.WRITE, known);
  });
  const why = writes
    ? { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage: TOPIC_REFUSED }
    : {
        errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        errorMessage: TRANSACTIONAL_ID_REFUSED,
      };
  const refusals = refused.map(({ name, topicId, partitionData }: TopicProduceData) =>
    newTopicProduceResponse({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) =>
        newPartitionProduceResponse({ ...why, index, baseOffset: -1 }),
      ),
    }),
  );
  return {
    allowed: { ...request, topicData: kept },
    finish: ({ responses }) => void responses.push(...refusals),
  };
};
