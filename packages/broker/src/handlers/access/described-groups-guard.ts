// The shared guard of ConsumerGroupDescribe, ShareGroupDescribe and StreamsGroupDescribe. The client needs
// DESCRIBE on the group and on every topic that the group uses.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import { GROUP_OPERATIONS } from '../authorized-operations.ts';
import { split, type Guard } from './guard.ts';

interface Described {
  readonly groupId: string;
  readonly errorCode: number;
  authorizedOperations: number;
}

interface DescribeRequest {
  readonly groupIds: string[];
  readonly includeAuthorizedOperations: boolean;
}

export interface DescribedGroups<Group> {
  readonly newGroup: (fields: {
    readonly groupId: string;
    readonly errorCode: number;
    readonly errorMessage: string | null;
  }) => Group;
  readonly topicsOf: (group: Group) => Iterable<string>;
  readonly groupRefused: string | null;
  readonly topicsRefused: string;
}

export const describedGroupsGuard =
  <Request extends DescribeRequest, Group extends Described, Response extends { groups: Group[] }>({
    newGroup,
    topicsOf,
    groupRefused,
    topicsRefused,
  }: DescribedGroups<Group>): Guard<Request, Response> =>
  (asking, request) => {
    const { kept, refused } = split(request.groupIds, (group) => asking.group(AclOperation.DESCRIBE, group));
    return {
      allowed: { ...request, groupIds: kept },
      finish(response) {
        response.groups = response.groups.map((group) => {
          const { groupId } = group;
          if (group.errorCode !== ErrorCode.NONE) return group;
          if (![...new Set(topicsOf(group))].every((topic) => asking.topic(AclOperation.DESCRIBE, topic)))
            return newGroup({
              groupId,
              errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
              errorMessage: topicsRefused,
            });
          if (request.includeAuthorizedOperations)
            group.authorizedOperations = asking.operations(GROUP_OPERATIONS, ResourceType.GROUP, groupId);
          return group;
        });
        const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;
        for (const groupId of refused)
          response.groups.push(newGroup({ groupId, errorCode, errorMessage: groupRefused }));
      },
    };
  };
