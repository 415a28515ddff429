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
import { topicsOfTopology } from '../../coordinator/group/streams/streams-request-problem.ts';
import { describedTopics } from '../../coordinator/group/streams/topology-description.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { describedGroupsGuard } from './described-groups-guard.ts';
import type { Guard } from './guard.ts';

export const streamsGroupHeartbeatGuard: Guard<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse> = (
  asking,
  request,
) => {
  const refused = (errorCode: number) => ({ refused: newStreamsGroupHeartbeatResponse({ errorCode }) });
  if (!asking.group(AclOperation.READ, request.groupId)) return refused(ErrorCode.GROUP_AUTHORIZATION_FAILED);
  const topics = request.topology === null ? [] : [...topicsOfTopology(request.topology)];
  return topics.every((topic) => asking.topic(AclOperation.DESCRIBE, topic))
    ? { allowed: request }
    : refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
};

export const streamsGroupTopologyDescriptionUpdateGuard: Guard<
  StreamsGroupTopologyDescriptionUpdateRequest,
  StreamsGroupTopologyDescriptionUpdateResponse
> = (asking, request) =>
  asking.group(AclOperation.READ, request.groupId)
    ? { allowed: request }
    : {
        refused: newStreamsGroupTopologyDescriptionUpdateResponse({
          errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED,
          errorMessage: 'Group authorization failed.',
        }),
      };

export const streamsGroupDescribeGuard = describedGroupsGuard<
  StreamsGroupDescribeRequest,
  DescribedGroup,
  StreamsGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  topicsOf: ({ topology, topologyDescription }) => [
    ...topicsOfTopology({ subtopologies: topology?.subtopologies ?? [] }),
    ...(topologyDescription === null ? [] : describedTopics(topologyDescription)),
  ],
  groupRefused: null,
  topicsRefused: 'The described group uses topics that the client is not authorized to describe.',
});
