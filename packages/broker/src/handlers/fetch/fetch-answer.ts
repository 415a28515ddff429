// Builds the Fetch response from the partition reads. An incremental response includes only partitions that
// have changed.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newAbortedTransaction,
  newFetchResponse,
  newFetchableTopicResponse,
  newNodeEndpoint,
  newPartitionData,
  type FetchResponse,
  type FetchableTopicResponse,
  type PartitionData,
} from '@moldau/protocol/generated/fetch.ts';
import { reachedBroker } from '../../image/broker-endpoint.ts';
import type { RequestContext, Services } from '../services.ts';
import type { FetchSession } from './fetch-session.ts';
import { TARGETS_BETWEEN_PAUSES, type FetchTopic } from './fetch-targets.ts';
import type { FetchLimits, FetchPass, TargetRead } from './read-targets.ts';

/** From this version, the response can name the current leader (KIP-951). */
const LEADER_VERSION = 16;

/** Builds the response. If it is sent, the caller must then call `recordResponseInSession`. */
export async function fetchAnswer(
  services: Services,
  { apiVersion: version, connection }: RequestContext,
  pass: FetchPass,
  limits: FetchLimits,
  session: FetchSession | undefined,
  incremental: boolean,
): Promise<FetchResponse> {
  const response = newFetchResponse({ sessionId: session?.id ?? 0 });
  const topics = new AnsweredTopics(response);
  const leaders = new Set<number>();
  let done = 0;
  for (const read of pass.reads) {
    done += 1;
    if (done % TARGETS_BETWEEN_PAUSES === 0) await limits.pause();
    if (incremental && !hasNews(read)) continue;
    topics.of(read.target.topic).partitions.push(partitionData(read, limits.readCommitted, version));
    if (namesLeader(read, version)) leaders.add(read.led.image?.leader ?? -1);
  }
  for (const id of leaders) {
    const broker = reachedBroker(services.metadata.image.brokers, id, connection.listener);
    if (broker === undefined) continue;
    const { host, port, rack } = broker;
    response.nodeEndpoints.push(newNodeEndpoint({ nodeId: id, host, port, rack }));
  }
  return response;
}

function hasNews(read: TargetRead): boolean {
  const { target } = read;
  return (
    read.slice.byteLength > 0 ||
    read.error !== ErrorCode.NONE ||
    read.diverging !== undefined ||
    read.nearReplica >= 0 ||
    target.toldError ||
    target.toldHighWatermark !== read.highWatermark ||
    target.toldLogStartOffset !== read.logStartOffset
  );
}

/** Records in the session what the response reported to the client. */
export function noteAnswered(pass: FetchPass, session: FetchSession, incremental: boolean): void {
  // Moving one partition within the session does not affect whether the others have changed.
  for (const read of pass.reads) if (!incremental || hasNews(read)) noteTold(session, read);
}

function noteTold(session: FetchSession, read: TargetRead): void {
  const { target } = read;
  target.toldHighWatermark = read.highWatermark;
  target.toldLogStartOffset = read.logStartOffset;
  target.toldError = read.error !== ErrorCode.NONE;
  if (read.slice.byteLength > 0) session.targets.rotate(target);
}

/**
 * Groups partition responses by topic. A topic's reads are usually adjacent, but a session interleaves them.
 */
class AnsweredTopics {
  readonly #response: FetchResponse;
  readonly #known = new Map<FetchTopic, FetchableTopicResponse>();
  #last: FetchTopic | undefined;

  constructor(response: FetchResponse) {
    this.#response = response;
  }

  of(topic: FetchTopic): FetchableTopicResponse {
    const { responses } = this.#response;
    if (topic === this.#last) return responses.at(-1) as FetchableTopicResponse;
    const known = this.#known.get(topic);
    if (known !== undefined) return known;
    const answered = newFetchableTopicResponse({ topic: topic.name, topicId: topic.id });
    responses.push(answered);
    this.#known.set(topic, answered);
    this.#last = topic;
    return answered;
  }
}

function namesLeader(read: TargetRead, version: number): boolean {
  return (
    version >= LEADER_VERSION &&
    read.led.image !== undefined &&
    (read.error === ErrorCode.NOT_LEADER_OR_FOLLOWER || read.error === ErrorCode.FENCED_LEADER_EPOCH)
  );
}

function abortedTransaction({ producerId, firstOffset }: TargetRead['aborted'][number]) {
  return newAbortedTransaction({ producerId, firstOffset });
}

function partitionData(read: TargetRead, readCommitted: boolean, version: number): PartitionData {
  const data = newPartitionData({
    partitionIndex: read.target.index,
    errorCode: read.error,
    highWatermark: read.highWatermark,
    lastStableOffset: read.lastStableOffset,
    logStartOffset: read.logStartOffset,
    preferredReadReplica: read.nearReplica,
    abortedTransactions: readCommitted ? read.aborted.map(abortedTransaction) : null,
    records: read.slice.buffers,
  });
  if (read.diverging !== undefined) {
    data.divergingEpoch.epoch = read.diverging.epoch;
    data.divergingEpoch.endOffset = read.diverging.endOffset;
  }
  if (namesLeader(read, version) && read.led.image !== undefined) {
    data.currentLeader.leaderId = read.led.image.leader;
    data.currentLeader.leaderEpoch = read.led.image.leaderEpoch;
  }
  return data;
}
