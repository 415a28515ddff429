// StreamsGroupHeartbeat and StreamsGroupDescribe (KIP-1071), and StreamsGroupTopologyDescriptionUpdate
// (KIP-1331), with their ACL checks.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newStreamsGroupHeartbeatResponse,
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '@moldau/protocol/generated/streams-group-heartbeat.ts';
import { isMissingInternalTopics } from '../coordinator/group/streams/streams-status.ts';
import { streamsGroupHeartbeatGuard } from './access/streams-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';
import { createStreamsInternalTopics } from './streams-internal-topics.ts';

export const streamsGroupHeartbeat = defineApi<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>({
  request: streamsGroupHeartbeatRequest,
  response: streamsGroupHeartbeatResponse,
  onArrayTooLong: newStreamsGroupHeartbeatResponse,
guard: streamsGroupHeartbeatGuard,
  async handle(services, context, request) {
    if (!isGroupProtocolEnabled(services, 'streams'))
      return newStreamsGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    const { response, missing } = await services.groups.streamsGroupHeartbeat(request, context);
    if (missing.length === 0) return response;
    const error = await createStreamsInternalTopics(services, context, missing);
    const status = response.status?.find(isMissingInternalTopics);
    if (error !== undefined && status !== undefined) status.statusDetail += `; ${error}`;
    return response;
  },
});
