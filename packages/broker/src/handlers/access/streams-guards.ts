// Members need READ on their group and DESCRIBE on every topic in their topology.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  type DescribedGroup,
  type StreamsGroupDescribeRequest,
  type StreamsGroupDescribeResponse,
} from '@moldau/protocol/generated/streams-group-describe.ts';
import {
  newStreamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import {
  newStreamsGroupTopologyDescriptionUpdateResponse,
  type StreamsGroupTopologyDescriptionUpdateRequest,
  type StreamsGroupTopologyDescriptionUpdateResponse,
} from '@moldau/protocol/generated/streams-group-topology-description-update.ts';
import { topologyTopicNames } from '../../coordinator/group/streams/streams-request-problem.ts';
import { describedTopics } from '../../coordinator/group/streams/topology-description.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { createGroupDescribeGuard } from './described-groups-guard.ts';
import type { Guard } from './guard.ts';

export const streamsGroupHeartbeatGuard: Guard<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse> = (
  acl,
  request,
) => {
  const deny = (errorCode: number) => ({ denied: newStreamsGroupHeartbeatResponse({ errorCode }) });
  if (!acl.allowsGroup(AclOperation.READ, request.groupId)) return deny(ErrorCode.GROUP_AUTHORIZATION_FAILED);
  const topics = request.topology === null ? [] : [...topologyTopicNames(request.topology)];
  return topics.every((topic) => acl.allowsTopic(AclOperation.DESCRIBE, topic))
    ? { allowed: request }
    : deny(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
};

export const streamsGroupTopologyDescriptionUpdateGuard: Guard<
  StreamsGroupTopologyDescriptionUpdateRequest,
  StreamsGroupTopologyDescriptionUpdateResponse
> = (acl, request) =>
  acl.allowsGroup(AclOperation.READ, request.groupId)
    ? { allowed: request }
    : {
        denied: newStreamsGroupTopologyDescriptionUpdateResponse({
          errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED,
          errorMessage: 'Group authorization failed.',
        }),
      };

export const streamsGroupDescribeGuard = createGroupDescribeGuard<
  StreamsGroupDescribeRequest,
  DescribedGroup,
  StreamsGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  getTopics: ({ topology, topologyDescription }) => [
    ...topologyTopicNames({ subtopologies: topology?.subtopologies ?? [] }),
    ...(topologyDescription === null ? [] : describedTopics(topologyDescription)),
  ],
  groupDeniedMessage: null,
  topicsDeniedMessage: 'The described group uses topics that the client is not authorized to describe.',
});
