// ACL checks. Members need READ on their group. Describing a group needs DESCRIBE, and deleting it needs
// DELETE.
import { newDeletableGroupResult } from '@moldau/protocol/generated/delete-groups.ts';
import type { DeleteGroupsRequest, DeleteGroupsResponse } from '@moldau/protocol/generated/delete-groups.ts';
import {
  newDescribedGroup,
  type DescribeGroupsRequest,
  type DescribeGroupsResponse,
} from '@moldau/protocol/generated/describe-groups.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newHeartbeatResponse,
  type HeartbeatRequest,
  type HeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';
import {
  newJoinGroupResponse,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '@moldau/protocol/generated/join-group.ts';
import {
  newLeaveGroupResponse,
  type LeaveGroupRequest,
  type LeaveGroupResponse,
} from '@moldau/protocol/generated/leave-group.ts';
import type { ListGroupsRequest, ListGroupsResponse } from '@moldau/protocol/generated/list-groups.ts';
import {
  newSyncGroupResponse,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '@moldau/protocol/generated/sync-group.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import { GROUP_OPERATIONS } from '../authorized-operations.ts';
import type { RequestContext } from '../services.ts';
import { splitByAccess, type Guard } from './guard.ts';
import { GROUP_DENIED_MESSAGE } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

/** From this version, the protocol name in a JoinGroup response is nullable. */
const NULLABLE_PROTOCOL_VERSION = 7;

/** Creates a guard that requires READ on the request's group. */
function requireGroupRead<Request extends { readonly groupId: string }, Response>(
  deny: (request: Request, context: RequestContext) => Response,
): Guard<Request, Response> {
  return (acl, request) =>
    acl.allowsGroup(AclOperation.READ, request.groupId)
      ? { allowed: request }
      : { denied: deny(request, acl.context) };
}

export const joinGroupGuard = requireGroupRead<JoinGroupRequest, JoinGroupResponse>(({ memberId }, { apiVersion }) =>
  newJoinGroupResponse({
    errorCode,
    memberId,
    protocolName: apiVersion < NULLABLE_PROTOCOL_VERSION ? '' : null,
  }),
);
export const syncGroupGuard = requireGroupRead<SyncGroupRequest, SyncGroupResponse>(() =>
  newSyncGroupResponse({ errorCode }),
);
export const heartbeatGuard = requireGroupRead<HeartbeatRequest, HeartbeatResponse>(() =>
  newHeartbeatResponse({ errorCode }),
);
export const leaveGroupGuard = requireGroupRead<LeaveGroupRequest, LeaveGroupResponse>(() =>
  newLeaveGroupResponse({ errorCode }),
);

export const describeGroupsGuard: Guard<DescribeGroupsRequest, DescribeGroupsResponse> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.groups, (group) => acl.allowsGroup(AclOperation.DESCRIBE, group));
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
      groups.push(
        ...denied.map((groupId) => newDescribedGroup({ groupId, errorCode, errorMessage: GROUP_DENIED_MESSAGE })),
      );
    },
  };
};

export const deleteGroupsGuard: Guard<DeleteGroupsRequest, DeleteGroupsResponse> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.groupsNames, (group) => acl.allowsGroup(AclOperation.DELETE, group));
  return {
    allowed: { ...request, groupsNames: allowed },
    finish: ({ results }) =>
      void results.push(...denied.map((groupId) => newDeletableGroupResult({ groupId, errorCode }))),
  };
};

/** A client with DESCRIBE on the cluster sees all groups. Others see the groups that they may describe. */
export const listGroupsGuard: Guard<ListGroupsRequest, ListGroupsResponse> = (acl, request) =>
  acl.allowsCluster(AclOperation.DESCRIBE)
    ? { allowed: request }
    : {
        allowed: request,
        finish(response) {
          response.groups = response.groups.filter(({ groupId }) =>
            acl.allowsGroup(AclOperation.DESCRIBE, groupId),
          );
        },
      };
