// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), with their ACL checks.
//
// Members need READ on their group and DESCRIBE on the topics that they subscribe to.
import {
  type ConsumerGroupDescribeRequest,
  consumerGroupDescribeRequest,
  type ConsumerGroupDescribeResponse,
  consumerGroupDescribeResponse,
  type DescribedGroup,
  newConsumerGroupDescribeResponse,
  newDescribedGroup,
} from '@moldau/protocol/messages/consumer-group-describe';
import {
  type ConsumerGroupHeartbeatRequest,
  consumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
  consumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import { defineApi } from '../define-api.ts';
import { GROUP_DENIED_MESSAGE, GROUP_OPERATIONS, GROUP_TOPICS_DENIED_MESSAGE } from '../guard.ts';
import { createGroupDescribeGuard } from './describe-guard.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

export const consumerGroupHeartbeat = defineApi<
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse
>({
  request: consumerGroupHeartbeatRequest,
  response: consumerGroupHeartbeatResponse,
  onArrayTooLong: newConsumerGroupHeartbeatResponse,
  guard(acl, request) {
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
  },
  handle(broker, context, request) {
    const { access, groups, scheduler } = broker;
    if (!isGroupProtocolEnabled(broker, 'consumer'))
      return newConsumerGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    return groups.consumerGroupHeartbeat(request, {
      apiVersion: context.apiVersion,
      clientId: context.clientId,
      clientHost: context.clientHost,
      mayDescribe: (topic) =>
        !access.enabled || access.isAllowed(context, AclOperation.DESCRIBE, ResourceType.TOPIC, topic),
      yieldIfNeeded: () => scheduler.yieldIfNeeded(context.connection),
    });
  },
});

export const consumerGroupDescribe = defineApi<ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse>({
  request: consumerGroupDescribeRequest,
  response: consumerGroupDescribeResponse,
  guard: createGroupDescribeGuard<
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
  }),
  chunking: {
    levels: [{ requestField: 'groupIds', responseField: 'groups', keyFields: [] }],
    size: 100,
  },
  async handle(broker, context, request) {
    if (!isGroupProtocolEnabled(broker, 'consumer')) {
      const errorCode = ErrorCode.UNSUPPORTED_VERSION;
      return newConsumerGroupDescribeResponse({
        groups: request.groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode })),
      });
    }
    const response = await broker.groups.consumerGroupDescribe(request, context);
    if (request.includeAuthorizedOperations) {
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    }
    return response;
  },
});
