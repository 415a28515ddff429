// Committed offsets: OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete (KIP-496), with their ACL
// checks.
//
// The ACL checks test the group before the topics. TxnOffsetCommit first tests the transactional ID.
import { ErrorCode, uuidToString } from '@moldau/protocol';
import {
  newOffsetCommitResponse,
  type OffsetCommitRequest,
  offsetCommitRequest,
  type OffsetCommitRequestTopic,
  type OffsetCommitResponse,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetDeleteResponse,
  type OffsetDeleteRequest,
  offsetDeleteRequest,
  type OffsetDeleteResponse,
  offsetDeleteResponse,
} from '@moldau/protocol/messages/offset-delete';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponsePartitions,
  type OffsetFetchRequest,
  offsetFetchRequest,
  type OffsetFetchResponse,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import {
  newTxnOffsetCommitResponse,
  type TxnOffsetCommitRequest,
  txnOffsetCommitRequest,
  type TxnOffsetCommitRequestTopic,
  type TxnOffsetCommitResponse,
  txnOffsetCommitResponse,
} from '@moldau/protocol/messages/txn-offset-commit';
import { AclOperation } from '@moldau/protocol/acls';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { type Guard, type RequestAuthorizer, splitByAccess } from '../guard.ts';

/** From these versions, topics are identified by ID. */
const COMMIT_BY_ID_VERSION = 10;
const TXN_COMMIT_BY_ID_VERSION = 6;
const FETCH_BY_ID_VERSION = 10;
/** From this version, OffsetFetch has a top-level error code. */
const FETCH_TOP_LEVEL_ERROR_VERSION = 2;
/** From this version, OffsetFetch can request several groups. */
const FETCH_GROUPS_VERSION = 8;

/**
 * Returns the topic's name, or undefined for an unknown topic ID. The handler, not the ACL check, reports
 * unknown IDs.
 */
function resolveTopicName(
  acl: RequestAuthorizer,
  { name, topicId }: { readonly name: string; readonly topicId: Uint8Array },
  byId: boolean,
): string | undefined {
  return byId ? acl.broker.metadata.image.topicNamesById.get(uuidToString(topicId)) : name;
}

const DENIED_OFFSET = { committedOffset: -1, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED };

const singleGroupFetchGuard: Guard<OffsetFetchRequest, OffsetFetchResponse> = (acl, request) => {
  const { groupId, topics } = request;
  if (!acl.allowsGroup(AclOperation.DESCRIBE, groupId)) {
    const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;
    return {
      denied: newOffsetFetchResponse({
        errorCode,
        topics: (acl.context.apiVersion < FETCH_TOP_LEVEL_ERROR_VERSION ? (topics ?? []) : []).map(
          ({ name, partitionIndexes }) => ({
            name,
            partitions: partitionIndexes.map((partitionIndex) =>
              newOffsetFetchResponsePartition({ partitionIndex, committedOffset: -1, errorCode }),
            ),
          }),
        ),
      }),
    };
  }
  const canDescribe = ({ name }: { readonly name: string }) => acl.allowsTopic(AclOperation.DESCRIBE, name);
  const { allowed, denied } = splitByAccess(topics ?? [], canDescribe);
  return {
    allowed: { ...request, topics: topics === null ? null : allowed },
    finish(response) {
      if (topics === null) response.topics = response.topics.filter(canDescribe);
      for (const { name, partitionIndexes } of denied)
        response.topics.push({
          name,
          partitions: partitionIndexes.map((partitionIndex) =>
            newOffsetFetchResponsePartition({ ...DENIED_OFFSET, partitionIndex }),
          ),
        });
    },
  };
};

const multiGroupFetchGuard: Guard<OffsetFetchRequest, OffsetFetchResponse> = (acl, request) => {
  const byId = acl.context.apiVersion >= FETCH_BY_ID_VERSION;
  const canDescribe = (topic: { readonly name: string; readonly topicId: Uint8Array }): boolean => {
    const name = resolveTopicName(acl, topic, byId);
    return name === undefined || acl.allowsTopic(AclOperation.DESCRIBE, name);
  };
  const { allowed, denied } = splitByAccess(request.groups, ({ groupId }) =>
    acl.allowsGroup(AclOperation.DESCRIBE, groupId),
  );
  const perGroup = allowed.map((group) => ({
    group,
    topics: splitByAccess(group.topics ?? [], canDescribe),
  }));
  return {
    allowed: {
      ...request,
      groups: perGroup.map(({ group, topics }) => ({
        ...group,
        topics: group.topics === null ? null : topics.allowed,
      })),
    },
    finish({ groups }) {
      for (const [index, { group, topics }] of perGroup.entries()) {
        const groupResponse = groups[index];
        if (groupResponse === undefined || groupResponse.errorCode !== ErrorCode.NONE) continue;
        if (group.topics === null) groupResponse.topics = groupResponse.topics.filter(canDescribe);
        for (const { name, topicId, partitionIndexes } of topics.denied)
          groupResponse.topics.push({
            name,
            topicId,
            partitions: partitionIndexes.map((partitionIndex) =>
              newOffsetFetchResponsePartitions({ ...DENIED_OFFSET, partitionIndex }),
            ),
          });
      }
      groups.push(
        ...denied.map(({ groupId }) =>
          newOffsetFetchResponseGroup({ groupId, errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }),
        ),
      );
    },
  };
};

export const offsetCommit = defineApi<OffsetCommitRequest, OffsetCommitResponse>({
  request: offsetCommitRequest,
  response: offsetCommitResponse,
  guard(acl, request) {
    const topicError = ({ name, topicId, partitions }: OffsetCommitRequestTopic, errorCode: ErrorCode) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    });
    if (!acl.allowsGroup(AclOperation.READ, request.groupId)) {
      const topics = request.topics.map((topic) => topicError(topic, ErrorCode.GROUP_AUTHORIZATION_FAILED));
      return { denied: newOffsetCommitResponse({ topics }) };
    }
    const byId = acl.context.apiVersion >= COMMIT_BY_ID_VERSION;
    const { allowed, denied } = splitByAccess(request.topics, (topic) => {
      const name = resolveTopicName(acl, topic, byId);
      return name === undefined || acl.allowsTopic(AclOperation.READ, name);
    });
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) =>
        void topics.push(...denied.map((topic) => topicError(topic, ErrorCode.TOPIC_AUTHORIZATION_FAILED))),
    };
  },
  /** Audits only commits from non-members: administrators and standalone consumers. */
  audit: ({ groupId, memberId }, { topics }) => [
    {
      action: 'group.set-offsets',
      rateLimited: true,
      resources:
        memberId === ''
          ? listNames(
              topics,
              ({ name, topicId, partitions }) =>
                partitions.some(succeeded) && `${groupId}: ${name === '' ? uuidToString(topicId) : name}`,
            )
          : [],
    },
  ],
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 1000,
  },
  handle: (broker, context, request) => broker.groups.offsetCommit(request, context),
});

export const txnOffsetCommit = defineApi<TxnOffsetCommitRequest, TxnOffsetCommitResponse>({
  request: txnOffsetCommitRequest,
  response: txnOffsetCommitResponse,
  guard(acl, request) {
    const topicError = (
      { name, topicId, partitions }: TxnOffsetCommitRequestTopic,
      errorCode: ErrorCode,
    ) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    });
    const requestError = !acl.allowsTransactionalId(AclOperation.WRITE, request.transactionalId)
      ? ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
      : acl.allowsGroup(AclOperation.READ, request.groupId)
        ? ErrorCode.NONE
        : ErrorCode.GROUP_AUTHORIZATION_FAILED;
    if (requestError !== ErrorCode.NONE) {
      const topics = request.topics.map((topic) => topicError(topic, requestError));
      return { denied: newTxnOffsetCommitResponse({ topics }) };
    }
    const byId = acl.context.apiVersion >= TXN_COMMIT_BY_ID_VERSION;
    const { allowed, denied } = splitByAccess(request.topics, (topic) => {
      const name = resolveTopicName(acl, topic, byId);
      return name === undefined || acl.allowsTopic(AclOperation.READ, name);
    });
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) =>
        void topics.push(...denied.map((topic) => topicError(topic, ErrorCode.TOPIC_AUTHORIZATION_FAILED))),
    };
  },
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (broker, context, request) => broker.groups.txnOffsetCommit(request, context),
});

export const offsetFetch = defineApi<OffsetFetchRequest, OffsetFetchResponse>({
  request: offsetFetchRequest,
  response: offsetFetchResponse,
  guard: (acl, request) =>
    acl.context.apiVersion >= FETCH_GROUPS_VERSION
      ? multiGroupFetchGuard(acl, request)
      : singleGroupFetchGuard(acl, request),
  chunking: [
    {
      levels: [
        { requestField: 'groups', responseField: 'groups', keyFields: ['groupId'] },
        { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'topicId'] },
        { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
      ],
      size: 100,
    },
    {
      levels: [
        { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
        { requestField: 'partitionIndexes', responseField: 'partitions', keyFields: [] },
      ],
      size: 1000,
    },
  ],
  handle: (broker, context, request) => broker.groups.offsetFetch(request, context),
});

export const offsetDelete = defineApi<OffsetDeleteRequest, OffsetDeleteResponse>({
  request: offsetDeleteRequest,
  response: offsetDeleteResponse,
  guard(acl, request) {
    if (!acl.allowsGroup(AclOperation.DELETE, request.groupId))
      return { denied: newOffsetDeleteResponse({ errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }) };
    const { allowed, denied } = splitByAccess(request.topics, ({ name }) =>
      acl.allowsTopic(AclOperation.READ, name),
    );
    const errorCode = ErrorCode.TOPIC_AUTHORIZATION_FAILED;
    return {
      allowed: { ...request, topics: allowed },
      finish: ({ topics }) =>
        void topics.push(
          ...denied.map(({ name, partitions }) => ({
            name,
            partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
          })),
        ),
    };
  },
  audit: ({ groupId }, { errorCode, topics }) => [
    {
      action: 'group.delete-offsets',
      resources:
        errorCode === ErrorCode.NONE
          ? listNames(topics, ({ name, partitions }) => partitions.some(succeeded) && `${groupId}: ${name}`)
          : [],
    },
  ],
  chunking: {
    levels: [
      { requestField: 'topics', responseField: 'topics', keyFields: ['name'] },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: 500,
  },
  handle: (broker, context, request) => broker.groups.offsetDelete(request, context),
});
