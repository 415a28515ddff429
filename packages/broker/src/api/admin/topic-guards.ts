// ACL checks for APIs that operate on topics. Each topic is checked separately. If a client requests a topic
// by ID and may not describe it, the response does not reveal its name.
import {
  type CreatePartitionsRequest,
  type CreatePartitionsResponse,
  newCreatePartitionsTopicResult,
} from '@moldau/protocol/generated/create-partitions.ts';
import {
  type CreateTopicsRequest,
  type CreateTopicsResponse,
  newCreatableTopicResult,
} from '@moldau/protocol/generated/create-topics.ts';
import {
  type DeleteRecordsRequest,
  type DeleteRecordsResponse,
  newDeleteRecordsPartitionResult,
  newDeleteRecordsTopicResult,
} from '@moldau/protocol/generated/delete-records.ts';
import {
  type DeleteTopicsRequest,
  type DeleteTopicsResponse,
  newDeletableTopicResult,
} from '@moldau/protocol/generated/delete-topics.ts';
import {
  type DescribeProducersRequest,
  type DescribeProducersResponse,
  newPartitionResponse,
  newTopicResponse,
} from '@moldau/protocol/generated/describe-producers.ts';
import {
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponse,
  newDescribeTopicPartitionsResponse,
  newDescribeTopicPartitionsResponseTopic,
} from '@moldau/protocol/generated/describe-topic-partitions.ts';
import { ErrorCode, errorMessage } from '@moldau/protocol/generated/errors.ts';
import { isZeroUuid, uuidToString } from '@moldau/protocol/uuid.ts';
import { AclOperation, ResourceType } from '../../metadata/image/acl-binding.ts';
import {
  type Guard,
  type RequestAuthorizer,
  splitByAccess,
  TOPIC_DENIED_MESSAGE,
  TOPIC_OPERATIONS,
} from '../guard.ts';

const errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
const TOPIC_DENIAL = { errorCode, errorMessage: TOPIC_DENIED_MESSAGE };
const withDefaultMessage = (code: ErrorCode) => ({ errorCode: code, errorMessage: errorMessage(code) });
const UNKNOWN_NAME = withDefaultMessage(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
const UNKNOWN_ID = withDefaultMessage(ErrorCode.UNKNOWN_TOPIC_ID);

export const createTopicsGuard: Guard<CreateTopicsRequest, CreateTopicsResponse> = (acl, request) => {
  const canCreateAny = acl.allowsCluster(AclOperation.CREATE);
  const { allowed, denied } = splitByAccess(
    request.topics,
    ({ name }) => canCreateAny || acl.allowsTopic(AclOperation.CREATE, name),
  );
  return {
    allowed: { ...request, topics: allowed },
    finish({ topics }) {
      for (const topic of topics) {
        if (topic.errorCode !== ErrorCode.NONE || acl.allowsTopic(AclOperation.DESCRIBE_CONFIGS, topic.name))
          continue;
        Object.assign(topic, {
          numPartitions: -1,
          replicationFactor: -1,
          configs: [],
          topicConfigErrorCode: errorCode,
        });
      }
      const names = new Set(denied.map(({ name }) => name));
      topics.push(...[...names].map((name) => newCreatableTopicResult({ ...TOPIC_DENIAL, name })));
    },
  };
};

export const createPartitionsGuard: Guard<CreatePartitionsRequest, CreatePartitionsResponse> = (
  acl,
  request,
) => {
  const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
    acl.allowsTopic(AclOperation.ALTER, name),
  );
  return {
    allowed: { ...request, topics: allowed },
    finish: ({ results }) =>
      void results.push(
        ...denied.map(({ name }) => newCreatePartitionsTopicResult({ ...TOPIC_DENIAL, name })),
      ),
  };
};

/**
 * DELETE on the cluster covers all topics. Only a client that may describe a topic learns that it does not
 * exist.
 */
export const deleteTopicsGuard: Guard<DeleteTopicsRequest, DeleteTopicsResponse> = (acl, request) => {
  const { topics, topicNamesById } = acl.broker.metadata.image;
  const canDeleteAny = acl.allowsCluster(AclOperation.DELETE);
  const canDelete = (name: string): boolean => canDeleteAny || acl.allowsTopic(AclOperation.DELETE, name);
  const canDescribe = (name: string): boolean => canDeleteAny || acl.allowsTopic(AclOperation.DESCRIBE, name);
  // Report a missing topic here. If it were passed to the handler, it could be created in the meantime and
  // then deleted without permission.
  const errorForName = (name: string) =>
    newDeletableTopicResult({
      ...(!topics.has(name) && canDescribe(name) ? UNKNOWN_NAME : TOPIC_DENIAL),
      name,
    });
  const byName = splitByAccess(request.topicNames, canDelete);
  const byState = splitByAccess(request.topics, ({ name, topicId }) => {
    const topicName = name ?? topicNamesById.get(uuidToString(topicId));
    return topicName === undefined ? canDeleteAny || isZeroUuid(topicId) : canDelete(topicName);
  });
  const denials = [
    ...byName.denied.map(errorForName),
    ...byState.denied.map(({ name, topicId }) => {
      if (name !== null) return errorForName(name);
      const topicName = topicNamesById.get(uuidToString(topicId));
      if (topicName === undefined) return newDeletableTopicResult({ ...UNKNOWN_ID, topicId, name });
      return newDeletableTopicResult({
        ...TOPIC_DENIAL,
        topicId,
        name: canDescribe(topicName) ? topicName : null,
      });
    }),
  ];
  return {
    allowed: { ...request, topicNames: byName.allowed, topics: byState.allowed },
    finish: ({ responses }) => void responses.push(...denials),
  };
};

export const deleteRecordsGuard: Guard<DeleteRecordsRequest, DeleteRecordsResponse> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
    acl.allowsTopic(AclOperation.DELETE, name),
  );
  const denials = denied.map(({ name, partitions }) =>
    newDeleteRecordsTopicResult({
      name,
      partitions: partitions.map(({ partitionIndex }) =>
        newDeleteRecordsPartitionResult({ partitionIndex, errorCode, lowWatermark: -1 }),
      ),
    }),
  );
  return {
    allowed: { ...request, topics: allowed },
    finish: ({ topics }) => void topics.push(...denials),
  };
};

export const describeProducersGuard: Guard<DescribeProducersRequest, DescribeProducersResponse> = (
  acl,
  request,
) => {
  const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
    acl.allowsTopic(AclOperation.READ, name),
  );
  const denials = denied.map(({ name, partitionIndexes }) =>
    newTopicResponse({
      name,
      partitions: partitionIndexes.map((partitionIndex) =>
        newPartitionResponse({ ...TOPIC_DENIAL, partitionIndex }),
      ),
    }),
  );
  return {
    allowed: { ...request, topics: allowed },
    finish: ({ topics }) => void topics.push(...denials),
  };
};

export const describeTopicPartitionsGuard: Guard<
  DescribeTopicPartitionsRequest,
  DescribeTopicPartitionsResponse
> = (acl, request) => {
  const canDescribe = (name: string): boolean => acl.allowsTopic(AclOperation.DESCRIBE, name);
  // An empty list means all topics, so replace it with the topics that the client may describe.
  const requested =
    request.topics.length > 0
      ? request.topics
      : [...acl.broker.metadata.image.topics.keys()].filter(canDescribe).map((name) => ({ name }));
  const { allowed, denied } = splitByAccess(requested, ({ name }) => canDescribe(name));
  const denials = denied.map(({ name }) => newDescribeTopicPartitionsResponseTopic({ name, errorCode }));
  if (allowed.length === 0) return { denied: newDescribeTopicPartitionsResponse({ topics: denials }) };
  return {
    allowed: { ...request, topics: allowed },
    finish({ topics }) {
      for (const topic of topics)
        topic.topicAuthorizedOperations = authorizedTopicOperations(acl, topic.name ?? '');
      topics.push(...denials);
    },
  };
};

export function authorizedTopicOperations(acl: RequestAuthorizer, name: string): number {
  return acl.authorizedOperations(TOPIC_OPERATIONS, ResourceType.TOPIC, name);
}
