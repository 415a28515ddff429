import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newStreamsGroupDescribeResponse,
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
  type StreamsGroupDescribeRequest,
  type StreamsGroupDescribeResponse,
} from '@moldau/protocol/generated/streams-group-describe.ts';
import { streamsGroupDescribeGuard } from './access/streams-guards.ts';
import { GROUP_OPERATIONS } from './authorized-operations.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const streamsGroupDescribe = defineApi<StreamsGroupDescribeRequest, StreamsGroupDescribeResponse>({
  request: streamsGroupDescribeRequest,
  response: streamsGroupDescribeResponse,
guard: streamsGroupDescribeGuard,
  chunking: { levels: [{ requestField: 'groupIds', responseField: 'groups', keyFields: [] }], size: 100 },
  async handle(services, _context, request) {
    if (!isGroupProtocolEnabled(services, 'streams')) {
      const errorCode = ErrorCode.UNSUPPORTED_VERSION;
      return newStreamsGroupDescribeResponse({
        groups: request.groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode })),
      });
    }
    const response = await services.groups.streamsGroupDescribe(request);
    if (request.includeAuthorizedOperations)
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    return response;
  },
});
