// ShareFetch (KIP-932): acknowledges records and acquires more.
import { ErrorCode, uuidFromString, uuidToString } from '@moldau/protocol';
import {
  newPartitionData,
  newShareFetchResponse,
  type PartitionData,
  shareFetchRequest,
  type ShareFetchRequest,
  shareFetchResponse,
  type ShareFetchResponse,
} from '@moldau/protocol/messages/share-fetch';
import { AclOperation } from '@moldau/protocol/acls';
import type { PartitionImage } from '../../metadata-image/image.ts';
import {
  FINAL_EPOCH,
  INITIAL_EPOCH,
  type SessionPartition,
  type ShareSession,
} from '../../share/share-session-cache.ts';
import { defineApi } from '../define-api.ts';
import { isGroupProtocolEnabled } from '../groups/group-protocols.ts';
import { addCurrentLeader } from '../leader-partition.ts';
import type { RequestContext, BrokerContext } from '../context.ts';
import { type AcquiredPartitionRecords, acquireRecords } from './acquire-records.ts';
import { returnPermits } from './acquire-share-permits.ts';
import { claimRecords } from './claim-records.ts';
import {
  acknowledge,
  type AcknowledgeResult,
  listRequestedPartitions,
  type RequestedPartition,
  resolveShareSession,
} from './share-session-request.ts';
import { partitionIdKey } from '../../storage/partition-log.ts';

/** The `shareAcquireMode` value that makes `maxRecords` a strict limit. */
const RECORD_LIMIT_MODE = 1;

export const shareFetch = defineApi<ShareFetchRequest, ShareFetchResponse>({
  request: shareFetchRequest,
  response: shareFetchResponse,
  guard: (acl, request) =>
    acl.allowsGroup(AclOperation.READ, request.groupId ?? '')
      ? { allowed: request }
      : { denied: newShareFetchResponse({ errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED }) },
  async handle(broker, context, request) {
    const { groupId, memberId, shareSessionEpoch: epoch } = request;
    const failed = (errorCode: ErrorCode, errorMessage: string | null = null): ShareFetchResponse =>
      newShareFetchResponse({ errorCode, errorMessage });
    if (!isGroupProtocolEnabled(broker, 'share')) return failed(ErrorCode.UNSUPPORTED_VERSION);
    if (groupId === null || !memberId)
      return failed(ErrorCode.INVALID_REQUEST, 'The group ID and member ID are required.');
    const { maxWaitMs, minBytes, maxBytes, maxRecords } = request;
    if (request.isRenewAck && [maxWaitMs, minBytes, maxBytes, maxRecords].some((limit) => limit !== 0))
      return failed(
        ErrorCode.INVALID_REQUEST,
        'A renew acknowledgement must set maxWaitMs, minBytes, maxBytes and maxRecords to 0.',
      );
    const requested = await listRequestedPartitions(broker, context, request.topics);
    if (epoch === INITIAL_EPOCH && requested.some(({ batches }) => batches.length > 0))
      return failed(
        ErrorCode.INVALID_REQUEST,
        'The first request of a share session must not contain acknowledgements.',
      );
    const session = resolveShareSession(
      broker,
      context,
      { groupId, memberId, shareSessionEpoch: epoch },
      true,
    );
    if (typeof session === 'number') return failed(session);
    session.isWorker ||= request.isWorker;
    const added = await updateSessionPartitions(broker, context, session, request, requested);
    if (added === undefined) {
      broker.shares.sessions.end(session);
      return failed(ErrorCode.SHARE_SESSION_LIMIT_REACHED);
    }
    await broker.scheduler.yieldIfNeeded(context.connection);
    const config = broker.shares.getConfig(groupId);
    returnPermits(broker, session, request.unusedPermits);
    const acknowledged = await acknowledge(broker, context, session, requested, request.isRenewAck);
    if (epoch === FINAL_EPOCH) broker.shares.sessions.end(session);
    await session.released;
    const fetched =
      session.isWorker && maxRecords === 0
        ? await claimRecords(broker, context, session, requested, epoch === INITIAL_EPOCH)
        : await acquireForRequest(broker, context, session, request, acknowledged);
    const response = await buildShareFetchResponse(broker, context, config.recordLockDurationMs, {
      added: epoch === FINAL_EPOCH || maxRecords <= 0 ? [] : added,
      fetched,
      acknowledged,
    });
    // Only Moldau's client sets `trimsBatches`. Other clients get exactly Kafka's response.
    response.supportsIdleWait = request.trimsBatches;
    response.isRateLimited = session.lastGrant !== undefined;
    return Object.assign(response, session.recalls.take());
  },
});

/**
 * Adds the requested partitions to the session and removes the partitions in `forgottenTopicsData`. Returns
 * the partitions that are new to the session, or undefined if a requested partition would exceed the limit on
 * partitions in share sessions.
 */
async function updateSessionPartitions(
  { shares: { sessions }, scheduler }: BrokerContext,
  context: RequestContext,
  session: ShareSession,
  { forgottenTopicsData }: ShareFetchRequest,
  requested: readonly RequestedPartition[],
): Promise<SessionPartition[] | undefined> {
  const added: SessionPartition[] = [];
  let fits = true;
  await scheduler.forEach(context.connection, requested, ({ partition }) => {
    if (!fits || session.has(partition)) return;
    added.push(partition);
    fits = sessions.add(session, partition);
  });
  if (!fits) return undefined;
  for (const { topicId, partitions } of forgottenTopicsData) {
    const id = uuidToString(topicId);
    await scheduler.forEach(context.connection, partitions, (partition) =>
      sessions.removePartition(session, { topicId: id, partition }),
    );
  }
  return added;
}

async function acquireForRequest(
  broker: BrokerContext,
  context: RequestContext,
  session: ShareSession,
  request: ShareFetchRequest,
  acknowledged: readonly AcknowledgeResult[],
): Promise<readonly AcquiredPartitionRecords[]> {
  const fetchesNothing = request.isRenewAck || request.maxRecords <= 0 || request.maxBytes <= 0;
  if (request.shareSessionEpoch === FINAL_EPOCH || fetchesNothing) return [];
  // The worker must first claim those records. Otherwise it could receive jobs that it has finished.
  if (session.isWorker && acknowledged.some(({ failure }) => failure !== undefined)) return [];
  return acquireRecords(broker, context, session, {
    // Do not wait for records if an acknowledgement failed, so that the client learns of the failure
    // promptly.
    maxWaitMs: acknowledged.some(({ failure }) => failure !== undefined) ? 0 : request.maxWaitMs,
    // The results of acknowledgements must not wait that long.
    maxIdleWaitMs: acknowledged.length > 0 || broker.fence.pausesAcquisition ? 0 : request.maxIdleWaitMs,
    trimsBatches: request.trimsBatches,
    minBytes: Math.max(1, request.minBytes),
    maxBytes: Math.min(request.maxBytes, broker.config.fetchMaxBytes),
    maxRecords: request.maxRecords,
    freeSlots: request.freeSlots < 0 ? Infinity : request.freeSlots,
    batchSize: Math.max(1, request.batchSize),
    strict: request.shareAcquireMode === RECORD_LIMIT_MODE,
  });
}

interface ShareFetchResults {
  /**
   * Partitions that this request added to the session. The response lists them even if they have no records.
   * As in Kafka 4.4, it does not if the request asks for no records.
   */
  readonly added: readonly SessionPartition[];
  readonly fetched: readonly AcquiredPartitionRecords[];
  readonly acknowledged: readonly AcknowledgeResult[];
}

async function buildShareFetchResponse(
  broker: BrokerContext,
  context: RequestContext,
  acquisitionLockTimeoutMs: number,
  { added, fetched, acknowledged }: ShareFetchResults,
): Promise<ShareFetchResponse> {
  const response = newShareFetchResponse({ acquisitionLockTimeoutMs });
  const topics = new Map<string, PartitionData[]>();
  const partitions = new Map<string, PartitionData>();
  const getOrAddPartition = ({ topicId, partition }: SessionPartition): PartitionData => {
    const key = partitionIdKey({ topicId, partition });
    let data = partitions.get(key);
    if (data === undefined) {
      data = newPartitionData({ partitionIndex: partition });
      partitions.set(key, data);
      const topicPartitions = topics.get(topicId);
      if (topicPartitions === undefined) {
        const first = [data];
        topics.set(topicId, first);
        response.responses.push({ topicId: uuidFromString(topicId), partitions: first });
      } else topicPartitions.push(data);
    }
    return data;
  };
  const addLeaderIfMoved = (
    data: PartitionData,
    error: ErrorCode,
    image: PartitionImage | undefined,
  ): void => {
    if (error === ErrorCode.NOT_LEADER_OR_FOLLOWER && image !== undefined)
      addCurrentLeader(broker, context, image, data, response);
  };
  await broker.scheduler.forEach(context.connection, added, getOrAddPartition);
  let bytes = 0;
  await broker.scheduler.forEach(
    context.connection,
    fetched,
    ({ partition, error, image, acquired, records }) => {
      const data = getOrAddPartition(partition);
      data.errorCode = error;
      data.acquiredRecords = acquired.map((range) => ({ ...range }));
      data.records = [...records];
      for (const chunk of records) bytes += chunk.length;
      addLeaderIfMoved(data, error, image);
    },
  );
  await broker.scheduler.forEach(context.connection, acknowledged, ({ partition, failure, image }) => {
    if (failure === undefined) getOrAddPartition(partition).acknowledgeErrorCode = ErrorCode.NONE;
    else {
      const data = getOrAddPartition(partition);
      data.acknowledgeErrorCode = failure.error;
      data.acknowledgeErrorMessage = failure.message;
      addLeaderIfMoved(data, failure.error, image);
    }
  });
  const { quotas, clock } = broker;
  // The records are already acquired, so they are returned even if the client is throttled.
  if (quotas.active && bytes > 0) context.throttle(quotas.recordFetch(context, bytes, clock.monotonic()));
  return response;
}
