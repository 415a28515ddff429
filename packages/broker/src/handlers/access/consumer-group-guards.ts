// Members need READ on their group and DESCRIBE on the topics that they subscribe to.
import {
  newDescribedGroup,
  type ConsumerGroupDescribeRequest,
  type ConsumerGroupDescribeResponse,
  type DescribedGroup,
} from '@moldau/protocol/generated/consumer-group-describe.ts';
import {
  newConsumerGroupHeartbeatResponse,
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { describedGroupsGuard } from './described-groups-guard.ts';
import type { Guard } from './guard.ts';
import { GROUP_REFUSED, TOPICS_REFUSED } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

export const consumerGroupHeartbeatGuard: Guard<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse> = (
  asking,
  request,
) => {
  if (!asking.group(AclOperation.READ, request.groupId))
    return { refused: newConsumerGroupHeartbeatResponse({ errorCode }) };
  const seesAll = (request.subscribedTopicNames ?? []).every((topic) =>
    asking.topic(AclOperation.DESCRIBE, topic),
  );
  return seesAll
    ? { allowed: request }
    : {
        refused: newConsumerGroupHeartbeatResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
      };
};

export const consumerGroupDescribeGuard = describedGroupsGuard<
  ConsumerGroupDescribeRequest,
  DescribedGroup,
  ConsumerGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  topicsOf: ({ members }) =>
    members.flatMap(({ assignment, targetAssignment, subscribedTopicNames }) => [
      ...subscribedTopicNames,
      ...[...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(
        ({ topicName }) => topicName,
      ),
    ]),
  groupRefused: GROUP_REFUSED,
  topicsRefused: TOPICS_REFUSED,
});
