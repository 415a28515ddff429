// ACL checks for the share APIs. Members need READ on their group. The handlers check READ on each topic. The
// share coordinator's APIs need CLUSTER_ACTION.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newShareAcknowledgeResponse,
  type ShareAcknowledgeRequest,
  type ShareAcknowledgeResponse,
} from '@moldau/protocol/generated/share-acknowledge.ts';
import {
  newShareFetchResponse,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '@moldau/protocol/generated/share-fetch.ts';
import {
  type DescribedGroup,
  newDescribedGroup,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newShareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { AclOperation } from '../../metadata/image/acl-binding.ts';
import { createGroupDescribeGuard } from '../groups/describe-guard.ts';
import {
  CLUSTER_DENIED_MESSAGE,
  GROUP_DENIED_MESSAGE,
  GROUP_TOPICS_DENIED_MESSAGE,
  type Guard,
} from '../guard.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

export const shareFetchGuard: Guard<ShareFetchRequest, ShareFetchResponse> = (acl, request) =>
  acl.allowsGroup(AclOperation.READ, request.groupId ?? '')
    ? { allowed: request }
    : { denied: newShareFetchResponse({ errorCode }) };

export const shareAcknowledgeGuard: Guard<ShareAcknowledgeRequest, ShareAcknowledgeResponse> = (
  acl,
  request,
) =>
  acl.allowsGroup(AclOperation.READ, request.groupId ?? '')
    ? { allowed: request }
    : { denied: newShareAcknowledgeResponse({ errorCode }) };

export const shareGroupHeartbeatGuard: Guard<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse> = (
  acl,
  request,
) => {
  if (!acl.allowsGroup(AclOperation.READ, request.groupId))
    return { denied: newShareGroupHeartbeatResponse({ errorCode }) };
  const canDescribeAll = (request.subscribedTopicNames ?? []).every((topic) =>
    acl.allowsTopic(AclOperation.DESCRIBE, topic),
  );
  return canDescribeAll
    ? { allowed: request }
    : { denied: newShareGroupHeartbeatResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }) };
};

export const shareGroupDescribeGuard = createGroupDescribeGuard<
  ShareGroupDescribeRequest,
  DescribedGroup,
  ShareGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  getTopics: ({ members }) => members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames),
  groupDeniedMessage: GROUP_DENIED_MESSAGE,
  topicsDeniedMessage: GROUP_TOPICS_DENIED_MESSAGE,
});

interface StateRequest {
  readonly topics: readonly {
    readonly topicId: Uint8Array;
    readonly partitions: readonly { readonly partition: number }[];
  }[];
}

/** Requires CLUSTER_ACTION. On denial, every partition in the request gets the error. */
export function shareStateGuard<Request extends StateRequest, Response>(
  ...[acl, request]: Parameters<Guard<Request, Response>>
): ReturnType<Guard<Request, Response>> {
  if (acl.allowsCluster(AclOperation.CLUSTER_ACTION)) return { allowed: request };
  const denial = { errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED, errorMessage: CLUSTER_DENIED_MESSAGE };
  const emptyState = {
    stateEpoch: 0,
    leaderEpoch: 0,
    startOffset: 0,
    deliveryCompleteCount: -1,
    stateBatches: [],
  };
  const results = request.topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partition }) => ({ partition, ...denial, ...emptyState })),
  }));
  return { denied: { results } as Response };
}
