// ShareGroupHeartbeat and ShareGroupDescribe (KIP-932).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newShareGroupHeartbeatResponse,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { shareGroupHeartbeatGuard } from './access/share-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const shareGroupHeartbeat = defineApi<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>({
  request: shareGroupHeartbeatRequest,
  response: shareGroupHeartbeatResponse,
  onArrayTooLong: newShareGroupHeartbeatResponse,
guard: shareGroupHeartbeatGuard,
  handle: (services, context, request) =>
    isGroupProtocolEnabled(services, 'share')
      ? services.groups.shareGroupHeartbeat(request, context)
      : newShareGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION }),
});
