// SyncGroup: the leader hands in the assignment, every member gets its part.
import {
  syncGroupRequest,
  syncGroupResponse,
  newSyncGroupResponse,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '@moldau/protocol/generated/sync-group.ts';
import { syncGroup as guard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const syncGroup = defineApi<SyncGroupRequest, SyncGroupResponse>({
  request: syncGroupRequest,
  response: syncGroupResponse,
  tooLong: newSyncGroupResponse,
  guard,
  handle(services, context, request) {
    const answer = services.groups.syncGroup(request, context);
    // It waits for other members.
    void context.answerRoom(0);
    return answer;
  },
});
