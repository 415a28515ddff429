import {
  syncGroupRequest,
  syncGroupResponse,
  newSyncGroupResponse,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '@moldau/protocol/generated/sync-group.ts';
import { syncGroupGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const syncGroup = defineApi<SyncGroupRequest, SyncGroupResponse>({
  request: syncGroupRequest,
  response: syncGroupResponse,
  onArrayTooLong: newSyncGroupResponse,
guard: syncGroupGuard,
  handle(services, context, request) {
    const response = services.groups.syncGroup(request, context);
    // Release the response reservation and any large-request permit while waiting for other members.
    void context.reserveResponseBytes(0);
    return response;
  },
});
