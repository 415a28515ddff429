// ACL checks. Describing offsets needs DESCRIBE on the group and on each topic. Altering them needs READ on
// the group, and deleting them needs DELETE. Both also need READ on each topic.
import {
  newAlterShareGroupOffsetsResponse,
  type AlterShareGroupOffsetsRequest,
  type AlterShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import {
  newDeleteShareGroupOffsetsResponse,
  type DeleteShareGroupOffsetsRequest,
  type DeleteShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import {
  newDescribeShareGroupOffsetsResponseGroup,
  newDescribeShareGroupOffsetsResponsePartition,
  type DescribeShareGroupOffsetsRequest,
  type DescribeShareGroupOffsetsResponse,
} from '@moldau/protocol/generated/describe-share-group-offsets.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { ZERO_UUID } from '@moldau/protocol/uuid.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { split, type Guard } from './guard.ts';
import { GROUP_REFUSED, TOPIC_REFUSED } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;
const NO_TOPIC = { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage: TOPIC_REFUSED };

export const describeShareGroupOffsetsGuard: Guard<
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse
> = (asking, request) => {
  const { kept, refused } = split(request.groups, ({ groupId }) =>
    asking.group(AclOperation.DESCRIBE, groupId),
  );
  return {
    allowed: { ...request, groups: kept },
    finish(response) {
      for (const group of response.groups) {
        const asked = kept.find(({ groupId }) => groupId === group.groupId)?.topics ?? undefined;
        const { kept: seen, refused: unseen } = split(group.topics, ({ topicName }) =>
          asking.topic(AclOperation.DESCRIBE, topicName),
        );
        group.topics = seen;
        // If the request named no topics, omit the denied ones instead of revealing them.
        if (asked === undefined) continue;
        for (const { topicName, partitions } of unseen)
          group.topics.push({
            topicName,
            topicId: ZERO_UUID,
            partitions: partitions.map(({ partitionIndex }) =>
              newDescribeShareGroupOffsetsResponsePartition({ partitionIndex, startOffset: -1, ...NO_TOPIC }),
            ),
          });
      }
      for (const { groupId } of refused)
        response.groups.push(
          newDescribeShareGroupOffsetsResponseGroup({ groupId, errorCode, errorMessage: GROUP_REFUSED }),
        );
    },
  };
};

export const alterShareGroupOffsetsGuard: Guard<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse> = (
  asking,
  request,
) => {
  if (!asking.group(AclOperation.READ, request.groupId))
    return { refused: newAlterShareGroupOffsetsResponse({ errorCode, errorMessage: GROUP_REFUSED }) };
  const { kept, refused } = split(request.topics, ({ topicName }) =>
    asking.topic(AclOperation.READ, topicName),
  );
  return {
    allowed: { ...request, topics: kept },
    finish(response) {
      // A response with a group-level error lists no topics.
      if (response.errorCode !== ErrorCode.NONE) return;
      for (const { topicName, partitions } of refused)
        response.responses.push({
          topicName,
          topicId: ZERO_UUID,
          partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...NO_TOPIC })),
        });
    },
  };
};

export const deleteShareGroupOffsetsGuard: Guard<
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse
> = (asking, request) => {
  if (!asking.group(AclOperation.DELETE, request.groupId))
    return { refused: newDeleteShareGroupOffsetsResponse({ errorCode, errorMessage: GROUP_REFUSED }) };
  const { kept, refused } = split(request.topics, ({ topicName }) =>
    asking.topic(AclOperation.READ, topicName),
  );
  return {
    allowed: { ...request, topics: kept },
    finish(response) {
      if (response.errorCode !== ErrorCode.NONE) return;
      for (const { topicName } of refused)
        response.responses.push({ topicName, topicId: ZERO_UUID, ...NO_TOPIC });
    },
  };
};
