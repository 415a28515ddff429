import {
  deleteGroupsRequest,
  deleteGroupsResponse,
  type DeleteGroupsRequest,
  type DeleteGroupsResponse,
} from '@moldau/protocol/generated/delete-groups.ts';
import { deleteGroupsGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const deleteGroups = defineApi<DeleteGroupsRequest, DeleteGroupsResponse>({
  request: deleteGroupsRequest,
  response: deleteGroupsResponse,
guard: deleteGroupsGuard,
  chunking: {
    levels: [{ requestField: 'groupsNames', responseField: 'results', keyFields: [] }],
    size: 100,
  },
  handle: (services, context, request) => services.groups.deleteGroups(request, context),
});
