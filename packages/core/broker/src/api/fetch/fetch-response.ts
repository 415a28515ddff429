// Builds the Fetch response from a `FetchPass`, which holds one read of each visited partition. An
// incremental response includes only partitions that have changed.
import { ErrorCode } from '@moldau/protocol';
import {
  type FetchableTopicResponse,
  type FetchResponse,
  newAbortedTransaction,
  newFetchableTopicResponse,
  newFetchResponse,
  newPartitionData,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';
import { addCurrentLeader } from '../leader-partition.ts';
import type { RequestContext, BrokerContext } from '../context.ts';
import type { FetchSession } from './fetch-session.ts';
import { TARGETS_PER_STEP, type FetchTopic } from './fetch-targets.ts';
import { type FetchLimits, type FetchPass, isUrgent, type TargetRead } from './read-targets.ts';

/** From this version, the response can name the current leader (KIP-951). */
const CURRENT_LEADER_VERSION = 16;

/**
 * Builds the response. If the fetch has a session and the caller sends this response, the caller must also
 * call `recordResponseInSession`.
 */
export async function buildFetchResponse(
  broker: BrokerContext,
  context: RequestContext,
  pass: FetchPass,
  limits: FetchLimits,
  session: FetchSession | undefined,
  incremental: boolean,
): Promise<FetchResponse> {
  const response = newFetchResponse({ sessionId: session?.id ?? 0 });
  const topics = new TopicResponses(response);
  let processed = 0;
  for (const read of pass.reads) {
    processed += 1;
    if (processed % TARGETS_PER_STEP === 0) await limits.yieldIfNeeded();
    if (incremental && !hasChanged(read)) continue;
    const data = toPartitionData(read, limits.readCommitted);
    topics.getOrAdd(read.target.topic).partitions.push(data);
    if (includesCurrentLeader(read, context.apiVersion) && read.resolved.image !== undefined)
      addCurrentLeader(broker, context, read.resolved.image, data, response);
  }
  return response;
}

/** Whether an incremental response must include the read. */
export function hasChanged(read: TargetRead): boolean {
  const { target } = read;
  return (
    read.slice.byteLength > 0 ||
    isUrgent(read) ||
    target.reportedError ||
    target.reportedHighWatermark !== read.highWatermark ||
    target.reportedLogStartOffset !== read.logStartOffset
  );
}

/** Updates the session with the offsets and errors that the response reported to the client. */
export function recordResponseInSession(pass: FetchPass, session: FetchSession, incremental: boolean): void {
  // `recordReported` may move a partition to the back of the session's read order. That does not affect
  // `hasChanged` for the other partitions.
  for (const read of pass.reads) if (!incremental || hasChanged(read)) recordReported(session, read);
}

function recordReported(session: FetchSession, read: TargetRead): void {
  const { target } = read;
  target.reportedHighWatermark = read.highWatermark;
  target.reportedLogStartOffset = read.logStartOffset;
  target.reportedError = read.error !== ErrorCode.NONE;
  if (read.slice.byteLength > 0) session.targets.changes.rotate(target);
}

/**
 * Groups partition responses by topic. The reads of one topic are usually adjacent, but a fetch session can
 * interleave topics.
 */
class TopicResponses {
  readonly #response: FetchResponse;
  readonly #known = new Map<FetchTopic, FetchableTopicResponse>();
  #last: FetchTopic | undefined;

  constructor(response: FetchResponse) {
    this.#response = response;
  }

  getOrAdd(topic: FetchTopic): FetchableTopicResponse {
    const { responses } = this.#response;
    if (topic === this.#last) return responses.at(-1) as FetchableTopicResponse;
    const known = this.#known.get(topic);
    if (known !== undefined) return known;
    const topicResponse = newFetchableTopicResponse({ topic: topic.name, topicId: topic.id });
    responses.push(topicResponse);
    this.#known.set(topic, topicResponse);
    this.#last = topic;
    return topicResponse;
  }
}

function includesCurrentLeader(read: TargetRead, version: number): boolean {
  return (
    version >= CURRENT_LEADER_VERSION &&
    read.resolved.image !== undefined &&
    (read.error === ErrorCode.NOT_LEADER_OR_FOLLOWER || read.error === ErrorCode.FENCED_LEADER_EPOCH)
  );
}

function toAbortedTransaction({ producerId, firstOffset }: TargetRead['aborted'][number]) {
  return newAbortedTransaction({ producerId, firstOffset });
}

function toPartitionData(read: TargetRead, readCommitted: boolean): PartitionData {
  const data = newPartitionData({
    partitionIndex: read.target.index,
    errorCode: read.error,
    highWatermark: read.highWatermark,
    lastStableOffset: read.lastStableOffset,
    logStartOffset: read.logStartOffset,
    preferredReadReplica: read.preferredReadReplica,
    abortedTransactions: readCommitted ? read.aborted.map(toAbortedTransaction) : null,
    records: read.slice.buffers,
  });
  if (read.diverging !== undefined) {
    data.divergingEpoch.epoch = read.diverging.epoch;
    data.divergingEpoch.endOffset = read.diverging.endOffset;
  }
  return data;
}
