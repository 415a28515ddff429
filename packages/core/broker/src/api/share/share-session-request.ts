// The logic common to ShareFetch and ShareAcknowledge: session lookup and acknowledgements.
import { ErrorCode, uuidToString } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import type { PartitionImage } from '../../metadata-image/image.ts';
import {
  AcknowledgeType,
  type AcknowledgedBatch,
  type AcknowledgeError,
  type Claim,
} from '../../share/delivery.ts';
import type { SharePartition } from '../../share/share-partition.ts';
import { INITIAL_EPOCH, type SessionPartition, type ShareSession } from '../../share/share-session-cache.ts';
import { findLeaderPartition, type LeaderLookup } from '../leader-partition.ts';
import type { RequestContext, BrokerContext } from '../context.ts';

/** A group's retries must never be skipped. */
export const RETRY_TOPIC_PREFIX = '_retries.';

/** One partition of a request, with its acknowledgements. */
export interface RequestedPartition {
  readonly partition: SessionPartition;
  readonly batches: readonly AcknowledgedBatch[];
  readonly claims?: readonly Claim[];
}

export interface RequestedTopic {
  readonly topicId: Uint8Array;
  readonly partitions: readonly {
    readonly partitionIndex: number;
    readonly acknowledgementBatches: readonly AcknowledgedBatch[];
    readonly claims?: readonly Claim[];
  }[];
}

/**
 * Lists the request's partitions. If a partition is listed twice, the last entry wins, as in Kafka. Without
 * this deduplication, a request could repeat an acknowledgement thousands of times.
 */
export async function listRequestedPartitions(
  { scheduler }: BrokerContext,
  { connection }: RequestContext,
  topics: readonly RequestedTopic[],
): Promise<RequestedPartition[]> {
  const requested: RequestedPartition[] = [];
  // The positions in `requested`, by topic ID and partition. A string key for each partition would take most
  // of the time of a large request.
  const positions = new Map<string, Map<number, number>>();
  await scheduler.forEach(connection, iteratePartitions(topics), (entry) => {
    const { topicId, partition } = entry.partition;
    let ofTopic = positions.get(topicId);
    if (ofTopic === undefined) positions.set(topicId, (ofTopic = new Map<number, number>()));
    const position = ofTopic.get(partition) ?? requested.length;
    ofTopic.set(partition, position);
    requested[position] = entry;
  });
  return requested;
}

function* iteratePartitions(topics: readonly RequestedTopic[]): Generator<RequestedPartition> {
  for (const { topicId, partitions } of topics) {
    const id = uuidToString(topicId);
    for (const { partitionIndex, acknowledgementBatches, claims } of partitions)
      yield {
        partition: { topicId: id, partition: partitionIndex },
        batches: acknowledgementBatches,
        ...(claims && { claims }),
      };
  }
}

/**
 * Returns the member's share session, or an error. A request with the initial epoch creates a session if
 * `canCreate` is true, and fails otherwise.
 */
export function resolveShareSession(
  { shares }: BrokerContext,
  context: RequestContext,
  request: { readonly groupId: string; readonly memberId: string; readonly shareSessionEpoch: number },
  canCreate: boolean,
): ShareSession | ErrorCode {
  const { groupId, memberId, shareSessionEpoch: epoch } = request;
  if (epoch !== INITIAL_EPOCH) return shares.sessions.advance(groupId, memberId, epoch);
  return canCreate
    ? shares.sessions.create(groupId, memberId, context)
    : ErrorCode.INVALID_SHARE_SESSION_EPOCH;
}

/** Returns the partition if the client may read it and this broker leads it, else the error. */
export function findAuthorizedPartition(
  broker: BrokerContext,
  context: RequestContext,
  { topicId, partition }: SessionPartition,
): LeaderLookup {
  const name = broker.metadata.image.topicNamesById.get(topicId);
  if (name === undefined) return failedLookup(ErrorCode.UNKNOWN_TOPIC_ID);
  if (!broker.access.isAllowed(context, AclOperation.READ, ResourceType.TOPIC, name))
    return failedLookup(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  return findLeaderPartition(broker, name, partition);
}

/** Returns the share partition of a partition that this broker leads, and loads it if necessary. */
export function openSharePartition(
  { shares }: BrokerContext,
  { groupId, isWorker }: ShareSession,
  id: SessionPartition,
  { partition, image, topic }: Exclude<LeaderLookup, { partition: undefined }>,
): SharePartition | Promise<SharePartition | ErrorCode> {
  const startsAtEarliest = isWorker && topic.name.startsWith(RETRY_TOPIC_PREFIX);
  return shares.partitions.get(
    { groupId, ...id },
    { partition, leaderEpoch: image.leaderEpoch, isWorker, startsAtEarliest },
  );
}

const failedLookup = (error: ErrorCode): LeaderLookup => ({
  error,
  partition: undefined,
  image: undefined,
  topic: undefined,
});

/** The result of one partition's acknowledgements. */
export interface AcknowledgeResult {
  readonly partition: SessionPartition;
  readonly failure: AcknowledgeError | undefined;
  /** The partition's metadata. The response takes the current leader from it. */
  readonly image: PartitionImage | undefined;
}

/** The number of partitions acknowledged concurrently. */
const ACKNOWLEDGE_CONCURRENCY = 100;

/**
 * Applies each partition's acknowledgements. Resolves once the accepted acknowledgements are durable, with
 * one result for each partition that has acknowledgements.
 */
export async function acknowledge(
  broker: BrokerContext,
  context: RequestContext,
  session: ShareSession,
  requested: readonly RequestedPartition[],
  allowsRenew: boolean,
): Promise<AcknowledgeResult[]> {
  const withAcks = requested.filter(({ batches }) => batches.length > 0);
  const acknowledged: AcknowledgeResult[] = [];
  for (let from = 0; from < withAcks.length; from += ACKNOWLEDGE_CONCURRENCY) {
    await broker.scheduler.yieldIfNeeded(context.connection);
    const inFlight = withAcks
      .slice(from, from + ACKNOWLEDGE_CONCURRENCY)
      .map((entry) => acknowledgePartition(broker, context, session, entry, allowsRenew));
    acknowledged.push(...(await Promise.all(inFlight)));
  }
  return acknowledged;
}

async function acknowledgePartition(
  broker: BrokerContext,
  context: RequestContext,
  { groupId, memberId, isWorker, recalls }: ShareSession,
  { partition, batches }: RequestedPartition,
  allowsRenew: boolean,
): Promise<AcknowledgeResult> {
  const invalid = validateAcknowledgements(batches, allowsRenew, isWorker);
  if (invalid !== undefined) return { partition, failure: invalid, image: undefined };
  const resolved = findAuthorizedPartition(broker, context, partition);
  if (resolved.partition === undefined)
    return { partition, failure: { error: resolved.error, message: '' }, image: resolved.image };
  const share = broker.shares.partitions.find({ groupId, ...partition });
  const failure =
    share === undefined
      ? { error: ErrorCode.INVALID_RECORD_STATE, message: 'No records of this partition are acquired.' }
      : await share.acknowledge(memberId, recalls.discardPurged(partition, batches));
  return { partition, failure, image: resolved.image };
}

/** Validates the structure of the acknowledgements, regardless of the partition's state. */
function validateAcknowledgements(
  batches: readonly AcknowledgedBatch[],
  allowsRenew: boolean,
  allowsReturn: boolean,
): AcknowledgeError | undefined {
  const invalid = (message: string): AcknowledgeError => ({ error: ErrorCode.INVALID_REQUEST, message });
  const maxType = allowsRenew ? AcknowledgeType.RENEW : AcknowledgeType.REJECT;
  const isValid = (type: number): boolean =>
    type === AcknowledgeType.RETURN ? allowsReturn : type >= AcknowledgeType.GAP && type <= maxType;
  let previousLastOffset = -1;
  for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
    if (firstOffset > lastOffset)
      return invalid('The first offset of an acknowledgement is greater than its last offset.');
    if (firstOffset <= previousLastOffset) return invalid('Acknowledgements overlap or are out of order.');
    previousLastOffset = lastOffset;
    const typeCount = acknowledgeTypes.length;
    if (typeCount === 0 || (typeCount > 1 && typeCount !== lastOffset - firstOffset + 1))
      return invalid('An acknowledgement must have either one type or one type per offset.');
    if (!acknowledgeTypes.every(isValid)) return invalid('Invalid acknowledgement type.');
  }
  return undefined;
}
