// DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932), with their ACL
// checks.
//
// Describing offsets needs DESCRIBE on the group and on each topic. Altering offsets needs READ on the group,
// and deleting them needs DELETE on the group. Altering and deleting also need READ on each topic.
import {
  type AlterShareGroupOffsetsRequest,
  alterShareGroupOffsetsRequest,
  type AlterShareGroupOffsetsResponse,
  alterShareGroupOffsetsResponse,
  newAlterShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/alter-share-group-offsets';
import {
  type DeleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsRequest,
  type DeleteShareGroupOffsetsResponse,
  deleteShareGroupOffsetsResponse,
  newDeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/delete-share-group-offsets';
import {
  type DescribeShareGroupOffsetsRequest,
  describeShareGroupOffsetsRequest,
  type DescribeShareGroupOffsetsResponse,
  describeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsResponseGroup,
  newDescribeShareGroupOffsetsResponsePartition,
} from '@moldau/protocol/messages/describe-share-group-offsets';
import { ErrorCode, ZERO_UUID } from '@moldau/protocol';
import { AclOperation } from '@moldau/protocol/acls';
import type { ChunkLevel } from '../chunking.ts';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { isGroupProtocolEnabled } from '../groups/group-protocols.ts';
import { GROUP_DENIED_MESSAGE, type Guard, splitByAccess, TOPIC_DENIED_MESSAGE } from '../guard.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;
const TOPIC_DENIAL = { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage: TOPIC_DENIED_MESSAGE };

const describeShareGroupOffsetsGuard: Guard<
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse
> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.groups, ({ groupId }) =>
    acl.allowsGroup(AclOperation.DESCRIBE, groupId),
  );
  return {
    allowed: { ...request, groups: allowed },
    finish(response) {
      const requestedTopics = new Map(allowed.map(({ groupId, topics }) => [groupId, topics]));
      for (const group of response.groups) {
        const requested = requestedTopics.get(group.groupId) ?? undefined;
        const { allowed: visible, denied: hidden } = splitByAccess(group.topics, ({ topicName }) =>
          acl.allowsTopic(AclOperation.DESCRIBE, topicName),
        );
        group.topics = visible;
        // If the request asked for all topics, omit the denied ones so that their names are not revealed.
        if (requested === undefined) continue;
        for (const { topicName, partitions } of hidden)
          group.topics.push({
            topicName,
            topicId: ZERO_UUID,
            partitions: partitions.map(({ partitionIndex }) =>
              newDescribeShareGroupOffsetsResponsePartition({
                partitionIndex,
                startOffset: -1,
                ...TOPIC_DENIAL,
              }),
            ),
          });
      }
      for (const { groupId } of denied)
        response.groups.push(
          newDescribeShareGroupOffsetsResponseGroup({
            groupId,
            errorCode,
            errorMessage: GROUP_DENIED_MESSAGE,
          }),
        );
    },
  };
};

/** The number of elements per chunk when a large request is split (see `chunking.ts`). */
const CHUNK_SIZE = 1000;
const DISABLED = { errorCode: ErrorCode.UNSUPPORTED_VERSION };
const TOPIC_LEVEL: Omit<ChunkLevel, 'responseField'> = { requestField: 'topics', keyFields: ['topicName'] };

export const describeShareGroupOffsets = defineApi<
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse
>({
  request: describeShareGroupOffsetsRequest,
  response: describeShareGroupOffsetsResponse,
  guard: describeShareGroupOffsetsGuard,
  chunking: {
    levels: [
      { requestField: 'groups', responseField: 'groups', keyFields: ['groupId'] },
      { ...TOPIC_LEVEL, responseField: 'topics' },
      { requestField: 'partitions', responseField: 'partitions', keyFields: [] },
    ],
    // Each element can be another group.
    size: 100,
  },
  handle: (broker, _context, request) =>
    isGroupProtocolEnabled(broker, 'share')
      ? broker.groups.describeShareGroupOffsets(request)
      : newDescribeShareGroupOffsetsResponse({
          groups: request.groups.map(({ groupId }) =>
            newDescribeShareGroupOffsetsResponseGroup({ groupId, ...DISABLED }),
          ),
        }),
});

export const alterShareGroupOffsets = defineApi<
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse
>({
  request: alterShareGroupOffsetsRequest,
  response: alterShareGroupOffsetsResponse,
  guard(acl, request) {
    if (!acl.allowsGroup(AclOperation.READ, request.groupId))
      return { denied: newAlterShareGroupOffsetsResponse({ errorCode, errorMessage: GROUP_DENIED_MESSAGE }) };
    const { allowed, denied } = splitByAccess(request.topics, ({ topicName }) =>
      acl.allowsTopic(AclOperation.READ, topicName),
    );
    return {
      allowed: { ...request, topics: allowed },
      finish(response) {
        // A response with a group-level error lists no topics.
        if (response.errorCode !== ErrorCode.NONE) return;
        for (const { topicName, partitions } of denied)
          response.responses.push({
            topicName,
            topicId: ZERO_UUID,
            partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...TOPIC_DENIAL })),
          });
      },
    };
  },
  audit: ({ groupId }, { responses }) => [
    {
      action: 'group.set-offsets',
      resources: listNames(
        responses,
        ({ topicName, partitions }) => partitions.some(succeeded) && `${groupId}: ${topicName}`,
      ),
    },
  ],
  chunking: {
    levels: [
      { ...TOPIC_LEVEL, responseField: 'responses' },
      { requestField: 'partitions', responseField: 'partitions', keyFields: ['partitionIndex'] },
    ],
    size: CHUNK_SIZE,
  },
  handle: (broker, _context, request) =>
    isGroupProtocolEnabled(broker, 'share')
      ? broker.groups.alterShareGroupOffsets(request)
      : newAlterShareGroupOffsetsResponse(DISABLED),
});

export const deleteShareGroupOffsets = defineApi<
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse
>({
  request: deleteShareGroupOffsetsRequest,
  response: deleteShareGroupOffsetsResponse,
  guard(acl, request) {
    if (!acl.allowsGroup(AclOperation.DELETE, request.groupId))
      return {
        denied: newDeleteShareGroupOffsetsResponse({ errorCode, errorMessage: GROUP_DENIED_MESSAGE }),
      };
    const { allowed, denied } = splitByAccess(request.topics, ({ topicName }) =>
      acl.allowsTopic(AclOperation.READ, topicName),
    );
    return {
      allowed: { ...request, topics: allowed },
      finish(response) {
        if (response.errorCode !== ErrorCode.NONE) return;
        for (const { topicName } of denied)
          response.responses.push({ topicName, topicId: ZERO_UUID, ...TOPIC_DENIAL });
      },
    };
  },
  audit: ({ groupId }, { responses }) => [
    {
      action: 'group.delete-offsets',
      resources: listNames(responses, (topic) => succeeded(topic) && `${groupId}: ${topic.topicName}`),
    },
  ],
  chunking: { levels: [{ ...TOPIC_LEVEL, responseField: 'responses' }], size: CHUNK_SIZE },
  handle: (broker, _context, request) =>
    isGroupProtocolEnabled(broker, 'share')
      ? broker.groups.deleteShareGroupOffsets(request)
      : newDeleteShareGroupOffsetsResponse(DISABLED),
});
