import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newStreamsGroupTopologyDescriptionUpdateResponse as newResponse,
  streamsGroupTopologyDescriptionUpdateRequest,
  streamsGroupTopologyDescriptionUpdateResponse,
  type StreamsGroupTopologyDescriptionUpdateRequest as Request,
  type StreamsGroupTopologyDescriptionUpdateResponse as Response,
} from '@moldau/protocol/generated/streams-group-topology-description-update.ts';
import { streamsGroupTopologyDescriptionUpdate as guard } from './access/streams-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const streamsGroupTopologyDescriptionUpdate = defineApi<Request, Response>({
  request: streamsGroupTopologyDescriptionUpdateRequest,
  response: streamsGroupTopologyDescriptionUpdateResponse,
  guard,
  handle(services, _context, request) {
    const { groups, settings } = services;
    const errorCode = ErrorCode.UNSUPPORTED_VERSION;
    if (!isGroupProtocolEnabled(services, 'streams')) return newResponse({ errorCode });
    if (!settings.streams.storesDescriptions)
      return newResponse({
        errorCode,
        errorMessage: 'The broker has no streams group topology description plugin configured.',
      });
    return groups.streamsGroupTopologyDescriptionUpdate(request);
  },
});
