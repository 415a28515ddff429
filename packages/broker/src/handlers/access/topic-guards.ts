// ACL checks for APIs that operate on topics. Each topic is checked separately. If a client requests a topic
// by ID and may not describe it, the response does not reveal its name.
import {
  newCreatePartitionsTopicResult,
  type CreatePartitionsRequest,
  type CreatePartitionsResponse,
} from '@moldau/protocol/generated/create-partitions.ts';
import {
  newCreatableTopicResult,
  type CreateTopicsRequest,
  type CreateTopicsResponse,
} from '@moldau/protocol/generated/create-topics.ts';
import {
  newDeleteRecordsPartitionResult,
  newDeleteRecordsTopicResult,
  type DeleteRecordsRequest,
  type DeleteRecordsResponse,
} from '@moldau/protocol/generated/delete-records.ts';
import {
  newDeletableTopicResult,
  type DeleteTopicsRequest,
  type DeleteTopicsResponse,
} from '@moldau/protocol/generated/delete-topics.ts';
import {
  newPartitionResponse,
  newTopicResponse,
  type DescribeProducersRequest,
  type DescribeProducersResponse,
} from '@moldau/protocol/generated/describe-producers.ts';
import {
  newDescribeTopicPartitionsResponse,
  newDescribeTopicPartitionsResponseTopic,
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponse,
} from '@moldau/protocol/generated/describe-topic-partitions.ts';
import { ErrorCode, errorMessage } from '@moldau/protocol/generated/errors.ts';


import { isZeroUuid, uuidToString } from '@moldau/protocol/uuid.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import { TOPIC_OPERATIONS } from '../authorized-operations.ts';
import { split, type Asking, type Guard } from './guard.ts';
import { TOPIC_REFUSED } from './refusal-text.ts';

const errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
const REFUSED = { errorCode, errorMessage: TOPIC_REFUSED };
const inWords = (code: ErrorCode) => ({ errorCode: code, errorMessage: errorMessage(code) });
const UNKNOWN_NAME = inWords(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
const UNKNOWN_ID = inWords(ErrorCode.UNKNOWN_TOPIC_ID);

export const createTopicsGuard: Guard<CreateTopicsRequest, CreateTopicsResponse> = (asking, request) => {
  const creates = asking.cluster(AclOperation.CREATE);
  const { kept, refused } = split(
    request.topics,
    ({ name }) => creates || asking.topic(AclOperation.CREATE, name),
  );
  return {
    allowed: { ...request, topics: kept },
    finish({ topics }) {
      for (const topic of topics) {
        if (topic.errorCode !== ErrorCode.NONE || asking.topic(AclOperation.DESCRIBE_CONFIGS, topic.name))
          continue;
        Object.assign(topic, {
          numPartitions: -1,
          replicationFactor: -1,
          configs: [],
          topicConfigErrorCode: errorCode,
        });
      }
      const names = new Set(refused.map(({ name }) => name));
      topics.push(...[...names].map((name) => newCreatableTopicResult({ ...REFUSED, name })));
    },
  };
};

export const createPartitionsGuard: Guard<CreatePartitionsRequest, CreatePartitionsResponse> = (
  asking,
  request,
) => {
  const { kept, refused } = split(request.topics, ({ name }) => asking.topic(AclOperation.ALTER, name));
  return {
    allowed: { ...request, topics: kept },
    finish: ({ results }) =>
      void results.push(...refused.map(({ name }) => newCreatePartitionsTopicResult({ ...REFUSED, name }))),
  };
};

/**
 * DELETE on the cluster covers all topics. Only a client that may describe a topic learns that it does not
 * exist.
 */
export const deleteTopicsGuard: Guard<DeleteTopicsRequest, DeleteTopicsResponse> = (asking, request) => {
  const { topics, topicNamesById } = asking.services.metadata.image;
  const deletesAll = asking.cluster(AclOperation.DELETE);
  const deletes = (name: string): boolean => deletesAll || asking.topic(AclOperation.DELETE, name);
  const describes = (name: string): boolean => deletesAll || asking.topic(AclOperation.DESCRIBE, name);
  // Report a missing topic here. If it were passed to the handler, it could be created in the meantime and
  // then deleted without permission.
  const refusalOf = (name: string) =>
    newDeletableTopicResult({ ...(!topics.has(name) && describes(name) ? UNKNOWN_NAME : REFUSED), name });
  const byName = split(request.topicNames, deletes);
  const byState = split(request.topics, ({ name, topicId }) => {
    const known = name ?? topicNamesById.get(uuidToString(topicId));
    return known === undefined ? deletesAll || isZeroUuid(topicId) : deletes(known);
  });
  const refusals = [
    ...byName.refused.map(refusalOf),
    ...byState.refused.map(({ name, topicId }) => {
      if (name !== null) return refusalOf(name);
      const known = topicNamesById.get(uuidToString(topicId));
      if (known === undefined) return newDeletableTopicResult({ ...UNKNOWN_ID, topicId, name });
      return newDeletableTopicResult({ ...REFUSED, topicId, name: describes(known) ? known : null });
    }),
  ];
  return {
    allowed: { ...request, topicNames: byName.kept, topics: byState.kept },
    finish: ({ responses }) => void responses.push(...refusals),
  };
};

export const deleteRecordsGuard: Guard<DeleteRecordsRequest, DeleteRecordsResponse> = (asking, request) => {
  const { kept, refused } = split(request.topics, ({ name }) => asking.topic(AclOperation.DELETE, name));
  const refusals = refused.map(({ name, partitions }) =>
    newDeleteRecordsTopicResult({
      name,
      partitions: partitions.map(({ partitionIndex }) =>
        newDeleteRecordsPartitionResult({ partitionIndex, errorCode, lowWatermark: -1 }),
      ),
    }),
  );
  return {
    allowed: { ...request, topics: kept },
    finish: ({ topics }) => void topics.push(...refusals),
  };
};





export const describeProducersGuard: Guard<DescribeProducersRequest, DescribeProducersResponse> = (
  asking,
  request,
) => {
  const { kept, refused } = split(request.topics, ({ name }) => asking.topic(AclOperation.READ, name));
  const refusals = refused.map(({ name, partitionIndexes }) =>
    newTopicResponse({
      name,
      partitions: partitionIndexes.map((partitionIndex) =>
        newPartitionResponse({ ...REFUSED, partitionIndex }),
      ),
    }),
  );
  return {
    allowed: { ...request, topics: kept },
    finish: ({ topics }) => void topics.push(...refusals),
  };
};

export const describeTopicPartitionsGuard: Guard<
  DescribeTopicPartitionsRequest,
  DescribeTopicPartitionsResponse
> = (asking, request) => {
  const describes = (name: string): boolean => asking.topic(AclOperation.DESCRIBE, name);
  // An empty list means all topics, so replace it with the topics that the client may describe.
  const asked =
    request.topics.length > 0
      ? request.topics
      : [...asking.services.metadata.image.topics.keys()].filter(describes).map((name) => ({ name }));
  const { kept, refused } = split(asked, ({ name }) => describes(name));
  const refusals = refused.map(({ name }) => newDescribeTopicPartitionsResponseTopic({ name, errorCode }));
  if (kept.length === 0) return { refused: newDescribeTopicPartitionsResponse({ topics: refusals }) };
  return {
    allowed: { ...request, topics: kept },
    finish({ topics }) {
      for (const topic of topics) topic.topicAuthorizedOperations = topicOperations(asking, topic.name ?? '');
      topics.push(...refusals);
    },
  };
};

export function topicOperations(asking: Asking, name: string): number {
  return asking.operations(TOPIC_OPERATIONS, ResourceType.TOPIC, name);
}
