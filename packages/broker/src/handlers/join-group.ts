// The classic group protocol (JoinGroup, SyncGroup, Heartbeat, LeaveGroup) and group administration
// (DescribeGroups, ListGroups, DeleteGroups), with their ACL checks.
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupResponse,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '@moldau/protocol/generated/join-group.ts';
import { joinGroupGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const joinGroup = defineApi<JoinGroupRequest, JoinGroupResponse>({
  request: joinGroupRequest,
  response: joinGroupResponse,
  onArrayTooLong: newJoinGroupResponse,
guard: joinGroupGuard,
  handle(services, context, request) {
    const response = services.groups.joinGroup(request, context);
    // Release the response reservation and any large-request permit while waiting for other members.
    void context.reserveResponseBytes(0);
    return response;
  },
});
