// ShareFetch (KIP-932): acknowledges records and acquires more.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newNodeEndpoint,
  newPartitionData,
  newShareFetchResponse,
  shareFetchRequest,
  shareFetchResponse,
  type PartitionData,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '@moldau/protocol/generated/share-fetch.ts';
import { reachedBroker } from '../image/broker-endpoint.ts';
import { uuidFromString, uuidToString } from '@moldau/protocol/uuid.ts';
import type { PartitionImage } from '../image/image.ts';
import {
  FINAL_EPOCH,
  INITIAL_EPOCH,
  type SessionPartition,
  type ShareSession,
} from '../share/share-sessions.ts';
import { shareFetchGuard } from './access/share-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';
import {
  acknowledge,
  askedPartitions,
  sessionOf,
  type Acknowledged,
  type AskedPartition,
} from './share/share-session-request.ts';
import { takeRecords, type TakenRecords } from './share/take-records.ts';

/** The `shareAcquireMode` that never acquires more than `maxRecords`. */
const RECORD_LIMIT = 1;

export const shareFetch = defineApi<ShareFetchRequest, ShareFetchResponse>({
  request: shareFetchRequest,
  response: shareFetchResponse,
guard: shareFetchGuard,
  async handle(services, context, request) {
    const { groupId, memberId, shareSessionEpoch: epoch } = request;
    const failed = (errorCode: ErrorCode, errorMessage: string | null = null): ShareFetchResponse =>
      newShareFetchResponse({ errorCode, errorMessage });
    if (!isGroupProtocolEnabled(services, 'share')) return failed(ErrorCode.UNSUPPORTED_VERSION);
    if (groupId === null || !memberId)
      return failed(ErrorCode.INVALID_REQUEST, 'The group ID and member ID are required.');
    const { maxWaitMs, minBytes, maxBytes, maxRecords } = request;
    if (request.isRenewAck && [maxWaitMs, minBytes, maxBytes, maxRecords].some((limit) => limit !== 0))
      return failed(ErrorCode.INVALID_REQUEST, 'A renew acknowledgement must set maxWaitMs, minBytes, maxBytes and maxRecords to 0.');
    const asked = await askedPartitions(services, context, request.topics);
    if (epoch === INITIAL_EPOCH && asked.some(({ batches }) => batches.length > 0))
      return failed(ErrorCode.INVALID_REQUEST, 'The first request of a share session must not contain acknowledgements.');
    const session = sessionOf(services, context, { groupId, memberId, shareSessionEpoch: epoch }, true);
    if (typeof session === 'number') return failed(session);
    const added = await changePartitions(services, context, session, request, asked);
    if (added === undefined) {
      services.shares.sessions.end(session);
      return failed(ErrorCode.SHARE_SESSION_LIMIT_REACHED);
    }
    await services.turns.pause(context.connection);
    const config = services.shares.configOf(groupId);
    const acknowledged = await acknowledge(services, context, session, asked, request.isRenewAck);
    if (epoch === FINAL_EPOCH) services.shares.sessions.end(session);
    await session.released;
    const taken = await take(services, context, session, request, acknowledged);
    return responseOf(services, context, config.recordLockDurationMs, {
      added: epoch === FINAL_EPOCH ? [] : added,
      taken,
      acknowledged,
    });
  },
});

/** Returns the partitions that are new to the session, or undefined if the partition limit is reached. */
async function changePartitions(
  { shares: { sessions }, turns }: Services,
  context: RequestContext,
  session: ShareSession,
  { forgottenTopicsData }: ShareFetchRequest,
  asked: readonly AskedPartition[],
): Promise<SessionPartition[] | undefined> {
  const added: SessionPartition[] = [];
  let fits = true;
  await turns.each(context.connection, asked, ({ partition }) => {
    if (!session.has(partition)) added.push(partition);
    fits &&= sessions.add(session, partition);
  });
  for (const { topicId, partitions } of forgottenTopicsData) {
    const id = uuidToString(topicId);
    await turns.each(context.connection, partitions, (partition) =>
      sessions.forget(session, { topicId: id, partition }),
    );
  }
  return fits ? added : undefined;
}

async function take(
  services: Services,
  context: RequestContext,
  session: ShareSession,
  request: ShareFetchRequest,
  acknowledged: readonly Acknowledged[],
): Promise<readonly TakenRecords[]> {
  const wantsNone = request.isRenewAck || request.maxRecords <= 0 || request.maxBytes <= 0;
  if (request.shareSessionEpoch === FINAL_EPOCH || wantsNone) return [];
  return takeRecords(services, context, session, {
    // Do not wait if an acknowledgement failed, so that the client learns of it promptly.
    maxWaitMs: acknowledged.some(({ refusal }) => refusal !== undefined) ? 0 : request.maxWaitMs,
    minBytes: Math.max(1, request.minBytes),
    maxBytes: Math.min(request.maxBytes, services.settings.fetchMaxBytes),
    maxRecords: request.maxRecords,
    batchSize: Math.max(1, request.batchSize),
    strict: request.shareAcquireMode === RECORD_LIMIT,
  });
}

interface Results {
  /** Partitions that this request added to the session. The response lists them even without records. */
  readonly added: readonly SessionPartition[];
  readonly taken: readonly TakenRecords[];
  readonly acknowledged: readonly Acknowledged[];
}

async function responseOf(
  services: Services,
  context: RequestContext,
  acquisitionLockTimeoutMs: number,
  { added, taken, acknowledged }: Results,
): Promise<ShareFetchResponse> {
  const response = newShareFetchResponse({ acquisitionLockTimeoutMs });
  const leaders = new Set<number>();
  const topics = new Map<string, PartitionData[]>();
  const partitions = new Map<string, PartitionData>();
  const dataOf = ({ topicId, partition }: SessionPartition): PartitionData => {
    const key = `${topicId}:${partition}`;
    let data = partitions.get(key);
    if (data === undefined) {
      data = newPartitionData({ partitionIndex: partition });
      partitions.set(key, data);
      const ofTopic = topics.get(topicId);
      if (ofTopic === undefined) {
        const first = [data];
        topics.set(topicId, first);
        response.responses.push({ topicId: uuidFromString(topicId), partitions: first });
      } else ofTopic.push(data);
    }
    return data;
  };
  const tellLeader = (data: PartitionData, error: ErrorCode, image: PartitionImage | undefined): void => {
    if (error !== ErrorCode.NOT_LEADER_OR_FOLLOWER || image === undefined) return;
    data.currentLeader = { leaderId: image.leader, leaderEpoch: image.leaderEpoch };
    leaders.add(image.leader);
  };
  await services.turns.each(context.connection, added, dataOf);
  let bytes = 0;
  await services.turns.each(context.connection, taken, ({ partition, error, image, acquired, records }) => {
    const data = dataOf(partition);
    data.errorCode = error;
    data.acquiredRecords = acquired.map((range) => ({ ...range }));
    data.records = [...records];
    for (const piece of records) bytes += piece.length;
    tellLeader(data, error, image);
  });
  await services.turns.each(context.connection, acknowledged, ({ partition, refusal, image }) => {
    if (refusal === undefined) dataOf(partition).acknowledgeErrorCode = ErrorCode.NONE;
    else {
      const data = dataOf(partition);
      data.acknowledgeErrorCode = refusal.error;
      data.acknowledgeErrorMessage = refusal.message;
      tellLeader(data, refusal.error, image);
    }
  });
  for (const id of leaders) {
    const broker = reachedBroker(services.metadata.image.brokers, id, context.connection.listener);
    if (broker === undefined) continue;
    const { host, port, rack } = broker;
    response.nodeEndpoints.push(newNodeEndpoint({ nodeId: id, host, port, rack }));
  }
  const { quotas, clock } = services;
  // The records are already acquired, so they are returned even if the client is throttled.
  if (quotas.active && bytes > 0) context.throttle(quotas.fetched(context, bytes, clock.monotonic()));
  return response;
}
