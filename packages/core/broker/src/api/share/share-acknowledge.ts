// ShareAcknowledge (KIP-932): acknowledges records without fetching more. The final request of a session
// releases the records that the member still holds.
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import {
  newPartitionData,
  newShareAcknowledgeResponse,
  shareAcknowledgeRequest,
  type ShareAcknowledgeRequest,
  shareAcknowledgeResponse,
  type ShareAcknowledgeResponse,
} from '@moldau/protocol/messages/share-acknowledge';
import { AclOperation } from '@moldau/protocol/acls';
import { FINAL_EPOCH } from '../../share/share-session-cache.ts';
import { defineApi } from '../define-api.ts';
import { addCurrentLeader } from '../leader-partition.ts';
import { isGroupProtocolEnabled } from '../groups/group-protocols.ts';
import type { RequestContext, BrokerContext } from '../context.ts';
import { returnPermits } from './acquire-share-permits.ts';
import {
  acknowledge,
  listRequestedPartitions,
  resolveShareSession,
  type AcknowledgeResult,
} from './share-session-request.ts';

export const shareAcknowledge = defineApi<ShareAcknowledgeRequest, ShareAcknowledgeResponse>({
  request: shareAcknowledgeRequest,
  response: shareAcknowledgeResponse,
  guard: (acl, request) =>
    acl.allowsGroup(AclOperation.READ, request.groupId ?? '')
      ? { allowed: request }
      : { denied: newShareAcknowledgeResponse({ errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }) },
  async handle(broker, context, request) {
    if (!isGroupProtocolEnabled(broker, 'share'))
      return newShareAcknowledgeResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    const { groupId, memberId, shareSessionEpoch } = request;
    if (groupId === null || !memberId)
      return newShareAcknowledgeResponse({
        errorCode: ErrorCode.INVALID_REQUEST,
        errorMessage: 'The group ID and member ID are required.',
      });
    const session = resolveShareSession(broker, context, { groupId, memberId, shareSessionEpoch }, false);
    if (typeof session === 'number') return newShareAcknowledgeResponse({ errorCode: session });
    const { recordLockDurationMs } = broker.shares.getConfig(groupId);
    const requested = await listRequestedPartitions(broker, context, request.topics);
    returnPermits(broker, session, request.unusedPermits);
    const acknowledged = await acknowledge(broker, context, session, requested, request.isRenewAck);
    if (shareSessionEpoch === FINAL_EPOCH) broker.shares.sessions.end(session);
    await session.released;
    const response = buildAcknowledgeResponse(broker, context, acknowledged, recordLockDurationMs);
    return Object.assign(response, session.recalls.take());
  },
});

function buildAcknowledgeResponse(
  broker: BrokerContext,
  context: RequestContext,
  acknowledged: readonly AcknowledgeResult[],
  acquisitionLockTimeoutMs: number,
): ShareAcknowledgeResponse {
  const response = newShareAcknowledgeResponse({ acquisitionLockTimeoutMs });
  for (const [topicId, partitions] of Map.groupBy(acknowledged, ({ partition }) => partition.topicId))
    response.responses.push({
      topicId: uuidFromString(topicId),
      partitions: partitions.map(({ partition, failure, image }) => {
        const data = newPartitionData({
          partitionIndex: partition.partition,
          errorCode: failure?.error ?? ErrorCode.NONE,
          errorMessage: failure?.message ?? null,
        });
        if (data.errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER && image !== undefined)
          addCurrentLeader(broker, context, image, data, response);
        return data;
      }),
    });
  return response;
}
