import {
  leaveGroupRequest,
  leaveGroupResponse,
  type LeaveGroupRequest,
  type LeaveGroupResponse,
} from '@moldau/protocol/generated/leave-group.ts';
import { leaveGroupGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const leaveGroup = defineApi<LeaveGroupRequest, LeaveGroupResponse>({
  request: leaveGroupRequest,
  response: leaveGroupResponse,
guard: leaveGroupGuard,
  chunking: {
    levels: [{ requestField: 'members', responseField: 'members', keyFields: ['memberId', 'groupInstanceId'] }],
    size: 500,
  },
  handle: (services, context, request) => services.groups.leaveGroup(request, context),
});
