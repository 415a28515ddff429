// The ACL check that ConsumerGroupDescribe, ShareGroupDescribe and StreamsGroupDescribe have in common. The
// client needs DESCRIBE on the group and on every topic that the group uses.
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import { GROUP_OPERATIONS, type Guard, splitByAccess } from '../guard.ts';

interface DescribedGroupFields {
  readonly groupId: string;
  readonly errorCode: number;
  authorizedOperations: number;
}

interface DescribeRequest {
  readonly groupIds: string[];
  readonly includeAuthorizedOperations: boolean;
}

export interface DescribeGuardOptions<Group> {
  readonly newGroup: (fields: {
    readonly groupId: string;
    readonly errorCode: number;
    readonly errorMessage: string | null;
  }) => Group;
  readonly getTopics: (group: Group) => Iterable<string>;
  readonly groupDeniedMessage: string | null;
  readonly topicsDeniedMessage: string;
}

export const createGroupDescribeGuard =
  <
    Request extends DescribeRequest,
    Group extends DescribedGroupFields,
    Response extends { groups: Group[] },
  >({
    newGroup,
    getTopics,
    groupDeniedMessage,
    topicsDeniedMessage,
  }: DescribeGuardOptions<Group>): Guard<Request, Response> =>
  (acl, request) => {
    const { allowed, denied } = splitByAccess(request.groupIds, (group) =>
      acl.allowsGroup(AclOperation.DESCRIBE, group),
    );
    return {
      allowed: { ...request, groupIds: allowed },
      finish(response) {
        response.groups = response.groups.map((group) => {
          const { groupId } = group;
          if (group.errorCode !== ErrorCode.NONE) return group;
          if (![...new Set(getTopics(group))].every((topic) => acl.allowsTopic(AclOperation.DESCRIBE, topic)))
            return newGroup({
              groupId,
              errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
              errorMessage: topicsDeniedMessage,
            });
          if (request.includeAuthorizedOperations)
            group.authorizedOperations = acl.authorizedOperations(
              GROUP_OPERATIONS,
              ResourceType.GROUP,
              groupId,
            );
          return group;
        });
        const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;
        for (const groupId of denied)
          response.groups.push(newGroup({ groupId, errorCode, errorMessage: groupDeniedMessage }));
      },
    };
  };
