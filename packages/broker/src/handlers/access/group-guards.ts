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
import { split, type Guard } from './guard.ts';
import { GROUP_REFUSED } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

/** From this version, the protocol name in a JoinGroup response is nullable. */
const NO_PROTOCOL_VERSION = 7;

/** Creates a guard that requires READ on the request's group. */
function member<Request extends { readonly groupId: string }, Response>(
  refuse: (request: Request, context: RequestContext) => Response,
): Guard<Request, Response> {
  return (asking, request) =>
    asking.group(AclOperation.READ, request.groupId)
      ? { allowed: request }
      : { refused: refuse(request, asking.context) };
}

export const joinGroupGuard = member<JoinGroupRequest, JoinGroupResponse>(({ memberId }, { apiVersion }) =>
  newJoinGroupResponse({
    errorCode,
    memberId,
    protocolName: apiVersion < NO_PROTOCOL_VERSION ? '' : null,
  }),
);
export const syncGroupGuard = member<SyncGroupRequest, SyncGroupResponse>(() =>
  newSyncGroupResponse({ errorCode }),
);
export const heartbeatGuard = member<HeartbeatRequest, HeartbeatResponse>(() =>
  newHeartbeatResponse({ errorCode }),
);
export const leaveGroupGuard = member<LeaveGroupRequest, LeaveGroupResponse>(() =>
  newLeaveGroupResponse({ errorCode }),
);

export const describeGroupsGuard: Guard<DescribeGroupsRequest, DescribeGroupsResponse> = (asking, request) => {
  const { kept, refused } = split(request.groups, (group) => asking.group(AclOperation.DESCRIBE, group));
  return {
    allowed: { ...request, groups: kept },
    finish({ groups }) {
      if (request.includeAuthorizedOperations) {
        for (const group of groups)
          if (group.errorCode === ErrorCode.NONE)
            group.authorizedOperations = asking.operations(
              GROUP_OPERATIONS,
              ResourceType.GROUP,
              group.groupId,
            );
      }
      groups.push(
        ...refused.map((groupId) => newDescribedGroup({ groupId, errorCode, errorMessage: GROUP_REFUSED })),
      );
    },
  };
};

export const deleteGroupsGuard: Guard<DeleteGroupsRequest, DeleteGroupsResponse> = (asking, request) => {
  const { kept, refused } = split(request.groupsNames, (group) => asking.group(AclOperation.DELETE, group));
  return {
    allowed: { ...request, groupsNames: kept },
    finish: ({ results }) =>
      void results.push(...refused.map((groupId) => newDeletableGroupResult({ groupId, errorCode }))),
  };
};

/** A client with DESCRIBE on the cluster sees all groups. Others see the groups that they may describe. */
export const listGroupsGuard: Guard<ListGroupsRequest, ListGroupsResponse> = (asking, request) =>
  asking.cluster(AclOperation.DESCRIBE)
    ? { allowed: request }
    : {
        allowed: request,
        finish(response) {
          response.groups = response.groups.filter(({ groupId }) =>
            asking.group(AclOperation.DESCRIBE, groupId),
          );
        },
      };
