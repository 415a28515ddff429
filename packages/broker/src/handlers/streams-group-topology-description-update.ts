import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newStreamsGroupTopologyDescriptionUpdateResponse,
  streamsGroupTopologyDescriptionUpdateRequest,
  streamsGroupTopologyDescriptionUpdateResponse,
  type StreamsGroupTopologyDescriptionUpdateRequest,
  type StreamsGroupTopologyDescriptionUpdateResponse,
} from '@moldau/protocol/generated/streams-group-topology-description-update.ts';
import { streamsGroupTopologyDescriptionUpdateGuard } from './access/streams-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const streamsGroupTopologyDescriptionUpdate = defineApi<StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse>({
  request: streamsGroupTopologyDescriptionUpdateRequest,
  response: streamsGroupTopologyDescriptionUpdateResponse,
guard: streamsGroupTopologyDescriptionUpdateGuard,
  handle(services, _context, request) {
    const { groups, config } = services;
    const errorCode = ErrorCode.UNSUPPORTED_VERSION;
    if (!isGroupProtocolEnabled(services, 'streams')) return newStreamsGroupTopologyDescriptionUpdateResponse({ errorCode });
    if (!config.streams.storesDescriptions)
      return newStreamsGroupTopologyDescriptionUpdateResponse({
        errorCode,
        errorMessage: 'The broker has no streams group topology description plugin configured.',
      });
    return groups.streamsGroupTopologyDescriptionUpdate(request);
  },
});
