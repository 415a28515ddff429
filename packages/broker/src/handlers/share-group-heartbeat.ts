// ShareGroupHeartbeat: a member of a share group joins, lives, is told which partitions to read, and leaves (KIP-932).
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newShareGroupHeartbeatResponse,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { SHARE_VERSION } from '../image/features.ts';
import { shareGroupHeartbeat as guard } from './access/share-guards.ts';
import { defineApi } from './services.ts';

export const shareGroupHeartbeat = defineApi<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse>({
  request: shareGroupHeartbeatRequest,
  response: shareGroupHeartbeatResponse,
  tooLong: newShareGroupHeartbeatResponse,
  guard,
  handle: ({ groups, metadata }, context, request) =>
    metadata.image.features.has(SHARE_VERSION)
      ? groups.shareGroupHeartbeat(request, context)
      : newShareGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION }),
});
