// Looks up the earliest offset, the latest offset or the offset for a timestamp with ListOffsets.

import { ErrorCode, isRetriable, refreshesMetadata } from '@moldau/protocol';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
  newListOffsetsTopic,
  type ListOffsetsTopic,
} from '@moldau/protocol/generated/list-offsets.ts';

import type { Cluster } from '../../cluster/cluster.ts';
import { pause } from '../../cluster/pause.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import { partitionKey, type StartPoint } from '../assigned-partition.ts';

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
 * @throws KafkaError
 */
export async function listOffsets(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: ListOffsetsOptions,
): Promise<Map<string, FoundOffset>> {
  const found = new Map<string, FoundOffset>();
  const take = (answers: ReadonlyMap<string, FoundOffset>): void => {
    for (const [key, answer] of answers) found.set(key, answer);
  };
  const deadline = cluster.clock.monotonic() + (options.timeout ?? cluster.requestTimeout);
  let open: readonly OffsetQuery[] = queries;
  for (let attempt = 0; ; attempt++) {
    const timeout = Math.max(1, Math.ceil(deadline - cluster.clock.monotonic()));
    const problems = await ask(cluster, open, { ...options, timeout, allowMissing: false }, take);
    open = open.filter(({ topic, partition }) => !found.has(partitionKey(topic, partition)));
    if (open.length === 0) return found;
    const left = deadline - cluster.clock.monotonic();
    const [problem] = problems.values();
    if (left <= 0)
      throw problem ?? clientError('TIMED_OUT', 'ListOffsets timed out', { retriable: true });
    const wait = Math.min(cluster.retryBackoff.max, cluster.retryBackoff.initial * 2 ** attempt, left);
    await pause(cluster, wait, options.signal, 'ListOffsets');
  }
}

/**
 * Sends one request to each leader and passes each response to `onFound` as it arrives, so a slow leader
 * delays no other. Returns the retriable errors by `partitionKey`.
 *
 * @throws KafkaError for a non-retriable error
 */
export function listOffsetsOnce(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: ListOffsetsOptions,
  take: (answers: ReadonlyMap<string, FoundOffset>) => void,
): Promise<ReadonlyMap<string, KafkaError>> {
  return ask(cluster, queries, { timeout: cluster.requestTimeout, ...options, allowMissing: true }, take);
}

type AskOptions = ListOffsetsOptions & {
  /** Report an unknown topic as a partition error instead of waiting for it. */
  readonly allowMissing: boolean;
};

async function ask(
  cluster: Cluster,
  queries: readonly OffsetQuery[],
  options: AskOptions,
  take: (answers: ReadonlyMap<string, FoundOffset>) => void,
): Promise<ReadonlyMap<string, KafkaError>> {
  const { signal, timeout = cluster.requestTimeout, allowMissing } = options;
  const names = [...new Set(queries.map(({ topic }) => topic))];
  const topics = await cluster.topics(names, { signal, timeout, allowMissing });
  const byLeader = new Map<number, EpochQuery[]>();
  const problems = new Map<string, KafkaError>();
  for (const query of queries) {
    const info = topics.get(query.topic)?.partitions[query.partition];
    if (info === undefined || info.leader < 0) {
      const code = info === undefined ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION : ErrorCode.LEADER_NOT_AVAILABLE;
      const { topic, partition } = query;
      problems.set(partitionKey(topic, partition), brokerError(code, { topic, partition }));
      continue;
    }
    const list = byLeader.get(info.leader);
    const withEpoch = { ...query, leaderEpoch: info.leaderEpoch };
    if (list === undefined) byLeader.set(info.leader, [withEpoch]);
    else list.push(withEpoch);
  }
  await Promise.all(
    [...byLeader].map(async ([leader, list]) => {
      const answers = await askLeader(cluster, leader, list, options, timeout, problems);
      if (answers.size > 0) take(answers);
    }),
  );
  const [problem] = problems.values();
  if (problem !== undefined) void cluster.refreshMetadata(`ListOffsets: ${problem.code}`).catch(() => {});
  return problems;
}

interface EpochQuery extends OffsetQuery {
  /** The current leader epoch according to the client's metadata. */
  readonly leaderEpoch: number;
}

// oxlint-disable-next-line eslint/max-params -- one step of `sendToLeaders`
async function askLeader(
  cluster: Cluster,
  leader: number,
  queries: readonly EpochQuery[],
  options: ListOffsetsOptions,
  timeout: number,
  problems: Map<string, KafkaError>,
): Promise<ReadonlyMap<string, FoundOffset>> {
  const { isolation, signal } = options;
  const request = {
    replicaId: -1,
    topics: topicsOf(queries),
    timeoutMs: Math.min(timeout, cluster.requestTimeout),
  };
  const answers = new Map<string, FoundOffset>();
  const broker = String(leader);
  const silent = 'the response omits the partition';
  let problem = clientError('PROTOCOL_ERROR', silent, { broker, retriable: true });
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
        const key = partitionKey(topic, partition);
        if (errorCode === 0) answers.set(key, { topic, partition, offset, timestamp, leaderEpoch });
        else {
          const error = brokerError(errorCode, { topic, partition, broker });
          if (!isRetriable(errorCode) && !refreshesMetadata(errorCode)) throw error;
          problems.set(key, error);
        }
      }
    }
  } catch (error) {
    if (!(error instanceof KafkaError && error.retriable) || signal?.aborted === true) throw error;
    problem = error;
  }
  for (const { topic, partition } of queries) {
    const key = partitionKey(topic, partition);
    if (!answers.has(key) && !problems.has(key)) problems.set(key, problem);
  }
  return answers;
}

function topicsOf(queries: readonly EpochQuery[]): ListOffsetsTopic[] {
  const topics = new Map<string, ListOffsetsTopic>();
  for (const { topic: name, partition: partitionIndex, at, leaderEpoch: currentLeaderEpoch } of queries) {
    let topic = topics.get(name);
    if (topic === undefined) topics.set(name, (topic = newListOffsetsTopic({ name })));
    const timestamp = at === 'earliest' ? EARLIEST : at === 'latest' ? LATEST : at.time;
    topic.partitions.push(newListOffsetsPartition({ partitionIndex, currentLeaderEpoch, timestamp }));
  }
  return [...topics.values()];
}
