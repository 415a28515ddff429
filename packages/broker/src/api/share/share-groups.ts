// ShareGroupHeartbeat and ShareGroupDescribe (KIP-932).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newShareGroupDescribeResponse,
  shareGroupDescribeRequest,
  type ShareGroupDescribeRequest,
  shareGroupDescribeResponse,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newShareGroupHeartbeatResponse,
  shareGroupHeartbeatRequest,
  type ShareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { defineApi } from '../define-api.ts';
import { isGroupProtocolEnabled } from '../groups/group-protocols.ts';
import { GROUP_OPERATIONS } from '../guard.ts';
import { shareGroupDescribeGuard, shareGroupHeartbeatGuard } from './guards.ts';

export const shareGroupHeartbeat = defineApi<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>({
  request: shareGroupHeartbeatRequest,
  response: shareGroupHeartbeatResponse,
  onArrayTooLong: newShareGroupHeartbeatResponse,
  guard: shareGroupHeartbeatGuard,
  handle: (broker, context, request) =>
    isGroupProtocolEnabled(broker, 'share')
      ? broker.groups.shareGroupHeartbeat(request, context)
      : newShareGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION }),
});

export const shareGroupDescribe = defineApi<ShareGroupDescribeRequest, ShareGroupDescribeResponse>({
  request: shareGroupDescribeRequest,
  response: shareGroupDescribeResponse,
  guard: shareGroupDescribeGuard,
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
