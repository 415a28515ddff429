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
  newDescribedGroup,
  type DescribedGroup,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import {
  newShareGroupHeartbeatResponse,
  type ShareGroupHeartbeatRequest,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/generated/share-group-heartbeat.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { describedGroupsGuard } from './described-groups-guard.ts';
import type { Guard } from './guard.ts';
import { CLUSTER_REFUSED, GROUP_REFUSED, TOPICS_REFUSED } from './refusal-text.ts';

const errorCode = ErrorCode.GROUP_AUTHORIZATION_FAILED;

export const shareFetchGuard: Guard<ShareFetchRequest, ShareFetchResponse> = (asking, request) =>
  asking.group(AclOperation.READ, request.groupId ?? '')
    ? { allowed: request }
    : { refused: newShareFetchResponse({ errorCode }) };

export const shareAcknowledgeGuard: Guard<ShareAcknowledgeRequest, ShareAcknowledgeResponse> = (asking, request) =>
  asking.group(AclOperation.READ, request.groupId ?? '')
    ? { allowed: request }
    : { refused: newShareAcknowledgeResponse({ errorCode }) };

export const shareGroupHeartbeatGuard: Guard<ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse> = (
  asking,
  request,
) => {
  if (!asking.group(AclOperation.READ, request.groupId))
    return { refused: newShareGroupHeartbeatResponse({ errorCode }) };
  const seesAll = (request.subscribedTopicNames ?? []).every((topic) =>
    asking.topic(AclOperation.DESCRIBE, topic),
  );
  return seesAll
    ? { allowed: request }
    : { refused: newShareGroupHeartbeatResponse({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }) };
};

export const shareGroupDescribeGuard = describedGroupsGuard<
  ShareGroupDescribeRequest,
  DescribedGroup,
  ShareGroupDescribeResponse
>({
  newGroup: newDescribedGroup,
  topicsOf: ({ members }) => members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames),
  groupRefused: GROUP_REFUSED,
  topicsRefused: TOPICS_REFUSED,
});

interface StateRequest {
  readonly topics: readonly {
    readonly topicId: Uint8Array;
    readonly partitions: readonly { readonly partition: number }[];
  }[];
}

/** Requires CLUSTER_ACTION. On denial, every partition in the request gets the error. */
export function betweenBrokers<Request extends StateRequest, Response>(
  ...[asking, request]: Parameters<Guard<Request, Response>>
): ReturnType<Guard<Request, Response>> {
  if (asking.cluster(AclOperation.CLUSTER_ACTION)) return { allowed: request };
  const refusal = { errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED, errorMessage: CLUSTER_REFUSED };
  const unknown = {
    stateEpoch: 0,
    leaderEpoch: 0,
    startOffset: 0,
    deliveryCompleteCount: -1,
    stateBatches: [],
  };
  const results = request.topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partition }) => ({ partition, ...refusal, ...unknown })),
  }));
  return { refused: { results } as Response };
}
