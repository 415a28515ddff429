// ShareGroupHeartbeat and ShareGroupDescribe (KIP-932).
import { ErrorCode } from '@moldau/protocol';
import {
  type DescribedGroup,
  newDescribedGroup,
  newShareGroupDescribeResponse,
  shareGroupDescribeRequest,
  type ShareGroupDescribeRequest,
  shareGroupDescribeResponse,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  newShareGroupHeartbeatResponse,
  shareGroupHeartbeatRequest,
  type ShareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import type { BrokerContext, RequestContext } from '../context.ts';
import { defineApi } from '../define-api.ts';
import { createGroupDescribeGuard } from '../groups/describe-guard.ts';
import { isGroupProtocolEnabled } from '../groups/group-protocols.ts';
import { GROUP_DENIED_MESSAGE, GROUP_OPERATIONS, GROUP_TOPICS_DENIED_MESSAGE } from '../guard.ts';

export const shareGroupHeartbeat = defineApi<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>({
  request: shareGroupHeartbeatRequest,
  response: shareGroupHeartbeatResponse,
  onArrayTooLong: newShareGroupHeartbeatResponse,
  guard(acl, request) {
    if (!acl.allowsGroup(AclOperation.READ, request.groupId))
      return { denied: newShareGroupHeartbeatResponse({ errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }) };
    const canDescribeAll = (request.subscribedTopicNames ?? []).every((topic) =>
      acl.allowsTopic(AclOperation.DESCRIBE, topic),
    );
    return canDescribeAll
      ? { allowed: request }
      : { denied: newShareGroupHeartbeatResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }) };
  },
  async handle(broker, context, request) {
    if (!isGroupProtocolEnabled(broker, 'share'))
      return newShareGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    const response = await broker.groups.shareGroupHeartbeat(request, context);
    if (request.workerRetryTopic === '') return response;
    return {
      ...response,
      supportsWorkers: true,
      hasScheduler: broker.deliversSchedules,
      allowsRetryTopic: allowsReadAndWrite(broker, context, request.workerRetryTopic),
    };
  },
});

export const shareGroupDescribe = defineApi<ShareGroupDescribeRequest, ShareGroupDescribeResponse>({
  request: shareGroupDescribeRequest,
  response: shareGroupDescribeResponse,
  guard: createGroupDescribeGuard<ShareGroupDescribeRequest, DescribedGroup, ShareGroupDescribeResponse>({
    newGroup: newDescribedGroup,
    getTopics: ({ members }) => members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames),
    groupDeniedMessage: GROUP_DENIED_MESSAGE,
    topicsDeniedMessage: GROUP_TOPICS_DENIED_MESSAGE,
  }),
  chunking: { levels: [{ requestField: 'groupIds', responseField: 'groups', keyFields: [] }], size: 100 },
  async handle(broker, _context, request) {
    if (!isGroupProtocolEnabled(broker, 'share')) {
      const errorCode = ErrorCode.UNSUPPORTED_VERSION;
      return newShareGroupDescribeResponse({
        groups: request.groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode })),
      });
    }
    const response = await broker.groups.shareGroupDescribe(request);
    if (request.includeAuthorizedOperations)
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    return response;
  },
});

function allowsReadAndWrite({ access }: BrokerContext, context: RequestContext, topic: string): boolean {
  return [AclOperation.READ, AclOperation.WRITE].every((operation) =>
    access.isAllowed(context, operation, ResourceType.TOPIC, topic),
  );
}
