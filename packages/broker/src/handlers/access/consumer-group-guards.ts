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
import { createGroupDescribeGuard } from './described-groups-guard.ts';
import type { Guard } from './guard.ts';
import { GROUP_DENIED_MESSAGE, GROUP_TOPICS_DENIED_MESSAGE } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

export const consumerGroupHeartbeatGuard: Guard<ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse> = (
  acl,
  request,
) => {
  if (!acl.allowsGroup(AclOperation.READ, request.groupId))
    return { denied: newConsumerGroupHeartbeatResponse({ errorCode }) };
  const canDescribeAll = (request.subscribedTopicNames ?? []).every((topic) =>
    acl.allowsTopic(AclOperation.DESCRIBE, topic),
  );
  return canDescribeAll
    ? { allowed: request }
    : {
        denied: newConsumerGroupHeartbeatResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }),
      };
};

export const consumerGroupDescribeGuard = createGroupDescribeGuard<
  ConsumerGroupDescribeRequest,
  DescribedGroup,
  ConsumerGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  getTopics: ({ members }) =>
    members.flatMap(({ assignment, targetAssignment, subscribedTopicNames }) => [
      ...subscribedTopicNames,
      ...[...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(
        ({ topicName }) => topicName,
      ),
    ]),
  groupDeniedMessage: GROUP_DENIED_MESSAGE,
  topicsDeniedMessage: GROUP_TOPICS_DENIED_MESSAGE,
});
