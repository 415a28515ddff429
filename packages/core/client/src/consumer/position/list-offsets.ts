// Looks up the earliest offset, the latest offset or the offset for a timestamp with ListOffsets.

import { backoff, partitionKey } from '@moldau/primitives';
import { ErrorCode, isRetriable, refreshesMetadata } from '@moldau/protocol';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
  newListOffsetsTopic,
  type ListOffsetsTopic,
} from '@moldau/protocol/messages/list-offsets';

import type { Cluster } from '../../cluster/cluster.ts';
import { cancellableSleep } from '../../cluster/wait.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { StartPoint } from '../assigned-partition.ts';

export interface OffsetQuery {
  readonly topic: string;
  readonly partition: number;
  readonly at: StartPoint;
}

export interface FoundOffset {
  readonly topic: string;
  readonly partition: number;
  /** The offset, or -1 if no record has a timestamp at or after the requested time. */
  readonly offset: number;
  /** The record's timestamp for a lookup by time, otherwise -1. */
  readonly timestamp: number;
  /** The leader epoch, or -1 if unknown. */
  readonly leaderEpoch: number;
}

export interface ListOffsetsOptions {
  readonly isolation: 'read_committed' | 'read_uncommitted';
  readonly signal?: AbortSignal | undefined;
  /** Total timeout in ms. Default: the client's `requestTimeout`. */
  readonly timeout?: number | undefined;
}

const EARLIEST = -2;
const LATEST = -1;

const API = { request: listOffsetsRequest, response: listOffsetsResponse };

/**
 * Resolves all queries, retrying retriable errors until the timeout. The result is keyed by `partitionKey`.
 *
 * @throws KafkaError for a non-retriable error, or when the timeout expires
 */
export async function listOffsets(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: ListOffsetsOptions,
): Promise<Map<string, FoundOffset>> {
  const found = new Map<string, FoundOffset>();
  const onFound = (results: ReadonlyMap<string, FoundOffset>): void => {
    for (const [key, result] of results) found.set(key, result);
  };
  const deadline = cluster.clock.monotonic() + (options.timeout ?? cluster.requestTimeout);
  let remaining: readonly OffsetQuery[] = queries;
  for (let attempt = 0; ; attempt++) {
    const timeout = Math.max(1, Math.ceil(deadline - cluster.clock.monotonic()));
    const errors = await sendToLeaders(
      cluster,
      remaining,
      { ...options, timeout, allowMissing: false },
      onFound,
    );
    remaining = remaining.filter(({ topic, partition }) => !found.has(partitionKey({ topic, partition })));
    if (remaining.length === 0) return found;
    const remainingMs = deadline - cluster.clock.monotonic();
    const [firstError] = errors.values();
    if (remainingMs <= 0)
      throw firstError ?? clientError('TIMED_OUT', 'ListOffsets timed out', { retriable: true });
    const delayMs = Math.min(backoff(cluster.retryBackoff, attempt + 1, cluster.random), remainingMs);
    await cancellableSleep(cluster, delayMs, options.signal, 'ListOffsets');
  }
}

/**
 * Sends one request to each leader and passes each response to `onFound` as it arrives, so a slow leader does
 * not delay the results of the others. Returns the retriable errors by `partitionKey`.
 *
 * @throws KafkaError for a non-retriable error
 */
export function listOffsetsOnce(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: ListOffsetsOptions,
  onFound: (results: ReadonlyMap<string, FoundOffset>) => void,
): Promise<ReadonlyMap<string, KafkaError>> {
  return sendToLeaders(
    cluster,
    queries,
    { timeout: cluster.requestTimeout, ...options, allowMissing: true },
    onFound,
  );
}

type AttemptOptions = ListOffsetsOptions & {
  /** Report an unknown topic as a partition error instead of waiting for it. */
  readonly allowMissing: boolean;
};

async function sendToLeaders(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: AttemptOptions,
  onFound: (results: ReadonlyMap<string, FoundOffset>) => void,
): Promise<ReadonlyMap<string, KafkaError>> {
  const { signal, timeout = cluster.requestTimeout, allowMissing } = options;
  const names = [...new Set(queries.map(({ topic }) => topic))];
  const topics = await cluster.topics(names, { signal, timeout, allowMissing });
  const byLeader = new Map<number, EpochQuery[]>();
  const errors = new Map<string, KafkaError>();
  for (const query of queries) {
    const info = topics.get(query.topic)?.partitions[query.partition];
    if (info === undefined || info.leader < 0) {
      const code = info === undefined ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION : ErrorCode.LEADER_NOT_AVAILABLE;
      const { topic, partition } = query;
      errors.set(partitionKey({ topic, partition }), brokerError(code, { topic, partition }));
      continue;
    }
    const list = byLeader.get(info.leader);
    const withEpoch = { ...query, leaderEpoch: info.leaderEpoch };
    if (list === undefined) byLeader.set(info.leader, [withEpoch]);
    else list.push(withEpoch);
  }
  await Promise.all(
    [...byLeader].map(async ([leader, list]) => {
      const results = await sendToLeader(cluster, leader, list, options, timeout, errors);
      if (results.size > 0) onFound(results);
    }),
  );
  const [firstError] = errors.values();
  if (firstError !== undefined) void cluster.refreshMetadata().catch(() => {});
  return errors;
}

interface EpochQuery extends OffsetQuery {
  /** The current leader epoch according to the client's metadata. */
  readonly leaderEpoch: number;
}

// oxlint-disable-next-line eslint/max-params -- one step of `sendToLeaders`
async function sendToLeader(
  cluster: Cluster,
  leader: number,
  queries: readonly EpochQuery[],
  options: ListOffsetsOptions,
  timeout: number,
  errors: Map<string, KafkaError>,
): Promise<ReadonlyMap<string, FoundOffset>> {
  const { isolation, signal } = options;
  const request = {
    replicaId: -1,
    topics: toRequestTopics(queries),
    timeoutMs: Math.min(timeout, cluster.requestTimeout),
  };
  const results = new Map<string, FoundOffset>();
  const broker = String(leader);
  const omitted = 'the response omits the partition';
  let fallbackError = clientError('PROTOCOL_ERROR', omitted, { broker, retriable: true });
  try {
    const { message } = await cluster.request(
      leader,
      API,
      (version) =>
        newListOffsetsRequest(
          version >= 2 ? { ...request, isolationLevel: isolation === 'read_committed' ? 1 : 0 } : request,
        ),
      { signal, timeout },
    );
    for (const { name: topic, partitions } of message.topics) {
      for (const { partitionIndex: partition, errorCode, offset, timestamp, leaderEpoch } of partitions) {
        const key = partitionKey({ topic, partition });
        if (errorCode === 0) results.set(key, { topic, partition, offset, timestamp, leaderEpoch });
        else {
          const error = brokerError(errorCode, { topic, partition, broker });
          if (!isRetriable(errorCode) && !refreshesMetadata(errorCode)) throw error;
          errors.set(key, error);
        }
      }
    }
  } catch (error) {
    if (!(error instanceof KafkaError && error.retriable) || signal?.aborted === true) throw error;
    fallbackError = error;
  }
  for (const { topic, partition } of queries) {
    const key = partitionKey({ topic, partition });
    if (!results.has(key) && !errors.has(key)) errors.set(key, fallbackError);
  }
  return results;
}

function toRequestTopics(queries: readonly EpochQuery[]): ListOffsetsTopic[] {
  const topics = new Map<string, ListOffsetsTopic>();
  for (const { topic: name, partition: partitionIndex, at, leaderEpoch: currentLeaderEpoch } of queries) {
    let topic = topics.get(name);
    if (topic === undefined) topics.set(name, (topic = newListOffsetsTopic({ name })));
    const timestamp = at === 'earliest' ? EARLIEST : at === 'latest' ? LATEST : at.time;
    topic.partitions.push(newListOffsetsPartition({ partitionIndex, currentLeaderEpoch, timestamp }));
  }
  return [...topics.values()];
}
