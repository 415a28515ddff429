import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsResponse,
  type ListGroupsRequest,
  type ListGroupsResponse,
} from '@moldau/protocol/generated/list-groups.ts';
import { listGroupsGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const listGroups = defineApi<ListGroupsRequest, ListGroupsResponse>({
  request: listGroupsRequest,
  response: listGroupsResponse,
  onArrayTooLong: newListGroupsResponse,
guard: listGroupsGuard,
  handle: (services, context, request) => services.groups.listGroups(request, context),
});
