// The logic that ShareFetch and ShareAcknowledge share: session lookup and acknowledgements.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { PartitionImage } from '../../image/image.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import { AcknowledgeType, type AcknowledgedBatch, type Refusal } from '../../share/delivery.ts';
import { INITIAL_EPOCH, type SessionPartition, type ShareSession } from '../../share/share-sessions.ts';
import { ledPartition, type LedPartition } from '../led-partition.ts';
import type { RequestContext, Services } from '../services.ts';

/** One partition of a request, with its acknowledgements. */
export interface AskedPartition {
  readonly partition: SessionPartition;
  readonly batches: readonly AcknowledgedBatch[];
}

export interface AskedTopic {
  readonly topicId: Uint8Array;
  readonly partitions: readonly {
    readonly partitionIndex: number;
    readonly acknowledgementBatches: readonly AcknowledgedBatch[];
  }[];
}

/**
 * Lists the request's partitions. If one is listed twice, the last entry wins, as in Kafka. Otherwise a
 * request could repeat an acknowledgement thousands of times.
 */
export async function askedPartitions(
  { turns }: Services,
  { connection }: RequestContext,
  topics: readonly AskedTopic[],
): Promise<AskedPartition[]> {
  const asked = new Map<string, AskedPartition>();
  await turns.each(connection, partitionsOf(topics), (one) =>
    asked.set(`${one.partition.topicId}:${one.partition.partition}`, one),
  );
  return asked.values().toArray();
}

function* partitionsOf(topics: readonly AskedTopic[]): Generator<AskedPartition> {
  for (const { topicId, partitions } of topics) {
    const id = uuidToString(topicId);
    for (const { partitionIndex, acknowledgementBatches } of partitions)
      yield { partition: { topicId: id, partition: partitionIndex }, batches: acknowledgementBatches };
  }
}

/** Returns the member's session, or an error. Creates one only if `canCreate` is set. */
export function sessionOf(
  { shares }: Services,
  context: RequestContext,
  request: { readonly groupId: string; readonly memberId: string; readonly shareSessionEpoch: number },
  mayBegin: boolean,
): ShareSession | ErrorCode {
  const { groupId, memberId, shareSessionEpoch: epoch } = request;
  if (epoch !== INITIAL_EPOCH) return shares.sessions.take(groupId, memberId, epoch);
  return mayBegin
    ? shares.sessions.create(groupId, memberId, context)
    : ErrorCode.INVALID_SHARE_SESSION_EPOCH;
}

/** Returns the partition if the client may read it and this broker leads it, else the error. */
export function readableShare(
  services: Services,
  context: RequestContext,
  { topicId, partition }: SessionPartition,
): LedPartition {
  const name = services.metadata.image.topicNamesById.get(topicId);
  if (name === undefined) return refused(ErrorCode.UNKNOWN_TOPIC_ID);
  if (!services.access.may(context, AclOperation.READ, ResourceType.TOPIC, name))
    return refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  return ledPartition(services, name, partition);
}

const refused = (error: ErrorCode): LedPartition => ({
  error,
  partition: undefined,
  image: undefined,
  topic: undefined,
});

/** The result of one partition's acknowledgements. */
export interface Acknowledged {
  readonly partition: SessionPartition;
  readonly refusal: Refusal | undefined;
  /** The partition's metadata, used to name the current leader. */
  readonly image: PartitionImage | undefined;
}

/** The number of partitions acknowledged concurrently. */
const TOLD_AT_ONCE = 100;

/** Applies the acknowledgements and resolves once they are durable. */
export async function acknowledge(
  services: Services,
  context: RequestContext,
  session: ShareSession,
  asked: readonly AskedPartition[],
  mayRenew: boolean,
): Promise<Acknowledged[]> {
  const told = asked.filter(({ batches }) => batches.length > 0);
  const acknowledged: Acknowledged[] = [];
  for (let from = 0; from < told.length; from += TOLD_AT_ONCE) {
    await services.turns.pause(context.connection);
    const some = told
      .slice(from, from + TOLD_AT_ONCE)
      .map((one) => acknowledgeOne(services, context, session, one, mayRenew));
    acknowledged.push(...(await Promise.all(some)));
  }
  return acknowledged;
}

async function acknowledgeOne(
  services: Services,
  context: RequestContext,
  { groupId, memberId }: ShareSession,
  { partition, batches }: AskedPartition,
  mayRenew: boolean,
): Promise<Acknowledged> {
  const invalid = problemOf(batches, mayRenew);
  if (invalid !== undefined) return { partition, refusal: invalid, image: undefined };
  const led = readableShare(services, context, partition);
  if (led.partition === undefined)
    return { partition, refusal: { error: led.error, message: '' }, image: led.image };
  const share = services.shares.partitions.find({ groupId, ...partition });
  const refusal =
    share === undefined
      ? { error: ErrorCode.INVALID_RECORD_STATE, message: 'No records of this partition are acquired.' }
      : await share.acknowledge(memberId, batches);
  return { partition, refusal, image: led.image };
}

/** Validates the structure of the acknowledgements, regardless of the partition's state. */
function problemOf(batches: readonly AcknowledgedBatch[], mayRenew: boolean): Refusal | undefined {
  const invalid = (message: string): Refusal => ({ error: ErrorCode.INVALID_REQUEST, message });
  const last = mayRenew ? AcknowledgeType.RENEW : AcknowledgeType.REJECT;
  let before = -1;
  for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
    if (firstOffset > lastOffset)
      return invalid('The first offset of an acknowledgement is greater than its last offset.');
    if (firstOffset <= before) return invalid('Acknowledgements overlap or are out of order.');
    before = lastOffset;
    const types = acknowledgeTypes.length;
    if (types === 0 || (types > 1 && types !== lastOffset - firstOffset + 1))
      return invalid('An acknowledgement must have either one type or one type per offset.');
    if (acknowledgeTypes.some((type) => type < AcknowledgeType.GAP || type > last))
      return invalid('Invalid acknowledgement type.');
  }
  return undefined;
}
