// The classic group protocol (JoinGroup, SyncGroup, Heartbeat, LeaveGroup) and group administration
// (DescribeGroups, ListGroups, DeleteGroups), with their ACL checks.
//
// Members need READ on their group. Describing a group needs DESCRIBE, and deleting it needs DELETE.
import {
  type DeleteGroupsRequest,
  deleteGroupsRequest,
  type DeleteGroupsResponse,
  deleteGroupsResponse,
  newDeletableGroupResult,
} from '@moldau/protocol/messages/delete-groups';
import {
  type DescribeGroupsRequest,
  describeGroupsRequest,
  type DescribeGroupsResponse,
  describeGroupsResponse,
  newDescribedGroup,
} from '@moldau/protocol/messages/describe-groups';
import { ErrorCode } from '@moldau/protocol';
import {
  type HeartbeatRequest,
  heartbeatRequest,
  type HeartbeatResponse,
  heartbeatResponse,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  type JoinGroupRequest,
  joinGroupRequest,
  type JoinGroupResponse,
  joinGroupResponse,
  newJoinGroupResponse,
} from '@moldau/protocol/messages/join-group';
import {
  type LeaveGroupRequest,
  leaveGroupRequest,
  type LeaveGroupResponse,
  leaveGroupResponse,
  newLeaveGroupResponse,
} from '@moldau/protocol/messages/leave-group';
import {
  type ListGroupsRequest,
  listGroupsRequest,
  type ListGroupsResponse,
  listGroupsResponse,
  newListGroupsResponse,
} from '@moldau/protocol/messages/list-groups';
import {
  newSyncGroupResponse,
  type SyncGroupRequest,
  syncGroupRequest,
  type SyncGroupResponse,
  syncGroupResponse,
} from '@moldau/protocol/messages/sync-group';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { GROUP_DENIED_MESSAGE, GROUP_OPERATIONS, type Guard, splitByAccess } from '../guard.ts';
import type { RequestContext } from '../context.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

/** From this version, the protocol name in a JoinGroup response is nullable. */
const NULLABLE_PROTOCOL_VERSION = 7;
/** From this version, a group in a DescribeGroups response has an error message. */
const ERROR_MESSAGE_VERSION = 6;

/** Creates a guard that requires READ on the request's group. */
function requireGroupRead<Request extends { readonly groupId: string }, Response>(
  deny: (request: Request, context: RequestContext) => Response,
): Guard<Request, Response> {
  return (acl, request) =>
    acl.allowsGroup(AclOperation.READ, request.groupId)
      ? { allowed: request }
      : { denied: deny(request, acl.context) };
}

export const joinGroup = defineApi<JoinGroupRequest, JoinGroupResponse>({
  request: joinGroupRequest,
  response: joinGroupResponse,
  onArrayTooLong: newJoinGroupResponse,
  guard: requireGroupRead(({ memberId }, { apiVersion }) =>
    newJoinGroupResponse({
      errorCode,
      memberId,
      protocolName: apiVersion < NULLABLE_PROTOCOL_VERSION ? '' : null,
    }),
  ),
  handle(broker, context, request) {
    const response = broker.groups.joinGroup(request, context);
    // Waiting for other members can take a long time, so release the memory reserved for the response. The
    // request then also stops counting towards the broker's limit on concurrent large requests.
    void context.reserveResponseBytes(0);
    return response;
  },
});

export const syncGroup = defineApi<SyncGroupRequest, SyncGroupResponse>({
  request: syncGroupRequest,
  response: syncGroupResponse,
  onArrayTooLong: newSyncGroupResponse,
  guard: requireGroupRead(() => newSyncGroupResponse({ errorCode })),
  handle(broker, context, request) {
    const response = broker.groups.syncGroup(request, context);
    // As in JoinGroup, release the request's resources while waiting for other members.
    void context.reserveResponseBytes(0);
    return response;
  },
});

export const heartbeat = defineApi<HeartbeatRequest, HeartbeatResponse>({
  request: heartbeatRequest,
  response: heartbeatResponse,
  guard: requireGroupRead(() => newHeartbeatResponse({ errorCode })),
  handle: (broker, context, request) => broker.groups.heartbeat(request, context),
});

export const leaveGroup = defineApi<LeaveGroupRequest, LeaveGroupResponse>({
  request: leaveGroupRequest,
  response: leaveGroupResponse,
  guard: requireGroupRead(() => newLeaveGroupResponse({ errorCode })),
  chunking: {
    levels: [
      { requestField: 'members', responseField: 'members', keyFields: ['memberId', 'groupInstanceId'] },
    ],
    size: 500,
  },
  handle: (broker, context, request) => broker.groups.leaveGroup(request, context),
});

export const describeGroups = defineApi<DescribeGroupsRequest, DescribeGroupsResponse>({
  request: describeGroupsRequest,
  response: describeGroupsResponse,
  guard(acl, request) {
    const { allowed, denied } = splitByAccess(request.groups, (group) =>
      acl.allowsGroup(AclOperation.DESCRIBE, group),
    );
    return {
      allowed: { ...request, groups: allowed },
      finish({ groups }) {
        if (request.includeAuthorizedOperations) {
          for (const group of groups)
            if (group.errorCode === ErrorCode.NONE)
              group.authorizedOperations = acl.authorizedOperations(
                GROUP_OPERATIONS,
                ResourceType.GROUP,
                group.groupId,
              );
        }
        const errorMessage = acl.context.apiVersion < ERROR_MESSAGE_VERSION ? null : GROUP_DENIED_MESSAGE;
        groups.push(...denied.map((groupId) => newDescribedGroup({ groupId, errorCode, errorMessage })));
      },
    };
  },
  chunking: {
    levels: [{ requestField: 'groups', responseField: 'groups', keyFields: [] }],
    size: 100,
  },
  async handle(broker, context, request) {
    const response = await broker.groups.describeGroups(request, context);
    if (request.includeAuthorizedOperations) {
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    }
    return response;
  },
});

export const listGroups = defineApi<ListGroupsRequest, ListGroupsResponse>({
  request: listGroupsRequest,
  response: listGroupsResponse,
  onArrayTooLong: newListGroupsResponse,
  /** A client with DESCRIBE on the cluster sees all groups. Others see the groups that they may describe. */
  guard: (acl, request) =>
    acl.allowsCluster(AclOperation.DESCRIBE)
      ? { allowed: request }
      : {
          allowed: request,
          finish(response) {
            response.groups = response.groups.filter(({ groupId }) =>
              acl.allowsGroup(AclOperation.DESCRIBE, groupId),
            );
          },
        },
  handle: (broker, context, request) => broker.groups.listGroups(request, context),
});

export const deleteGroups = defineApi<DeleteGroupsRequest, DeleteGroupsResponse>({
  request: deleteGroupsRequest,
  response: deleteGroupsResponse,
  guard(acl, request) {
    const { allowed, denied } = splitByAccess(request.groupsNames, (group) =>
      acl.allowsGroup(AclOperation.DELETE, group),
    );
    return {
      allowed: { ...request, groupsNames: allowed },
      finish: ({ results }) =>
        void results.push(...denied.map((groupId) => newDeletableGroupResult({ groupId, errorCode }))),
    };
  },
  audit: (_, { results }) => [
    {
      action: 'group.delete',
      resources: listNames(results, (group) => succeeded(group) && group.groupId),
    },
  ],
  chunking: {
    levels: [{ requestField: 'groupsNames', responseField: 'results', keyFields: [] }],
    size: 100,
  },
  handle: (broker, context, request) => broker.groups.deleteGroups(request, context),
});
