// Sends requests to the leaders of a topic in which a service keeps its state. The consumer does not fit that
// purpose: it hides markers, batch headers and the exact position, and it continues in a recreated topic.
//
// Invariants:
// - All records come from one incarnation of the topic. Once that is deleted, calls fail with
//   StaleStateError.
// - `retry()` repeats a transient failure, after a metadata refresh, until its deadline has passed.
//   It does not wait once the topic has another leader.

import { backoff, InternalLimit, sleep } from '@moldau/primitives';
import { ErrorCode, isTopicRecreated, isZeroUuid } from '@moldau/protocol';
import { newFetchPartition, newFetchRequest, type PartitionData } from '@moldau/protocol/messages/fetch';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/messages/list-offsets';
import type { Cluster, ClusterImage, PartitionInfo, RequestOptions, TopicInfo } from '../cluster/cluster.ts';
import { acquireConnectionKey } from '../cluster/connection-keys.ts';
import { FETCH, FETCH_BY_NAME_VERSION } from '../cluster/fetch-partition.ts';
import { openLogReader } from '../consumer/position/log-reader.ts';
import { brokerError, KafkaError } from '../errors/kafka-error.ts';
import { withAbort } from '../errors/with-abort.ts';
import {
  type CursorFetch,
  type PartitionCursor,
  StaleStateError,
  type StateBatch,
} from './partition-cursor.ts';

const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };
const READ_UNCOMMITTED = 0;
const READ_COMMITTED = 1;
const OFFSET_QUERIES = {
  'log-start': { timestamp: -2, isolationLevel: READ_COMMITTED },
  'last-stable': { timestamp: -1, isolationLevel: READ_COMMITTED },
  'high-watermark': { timestamp: -1, isolationLevel: READ_UNCOMMITTED },
} as const;
/** Applying this many bytes of records blocks the event loop for a few milliseconds. */
const FETCH_BYTES = new InternalLimit('client.state-fetch-bytes', 1024 * 1024, [1, 400]);
const DEFAULT_ATTEMPT_TIMEOUT_MS = 10_000;
const RETRY_BACKOFF = { initial: 20, max: 500 };
const LEADER_MOVED = new Set(['NOT_LEADER_OR_FOLLOWER', 'FENCED_LEADER_EPOCH']);

export interface StateTopicOptions {
  /** Cancels all requests. */
  readonly signal: AbortSignal;
  /** The id of the incarnation to read. Default: that of the first successful fetch. */
  readonly id?: Uint8Array;
  /**
   * After this time without a response, a request is sent to the current leader again. Default: 10,000 ms.
   */
  readonly attemptTimeoutMs?: number;
  /** Limits a Fetch response, except for its first batch. Default: only each partition has a limit. */
  readonly maxFetchBytes?: number;
  /** Called if the first records of a partition were deleted before any was read. */
  readonly onRecordsDeleted?: (startOffset: number) => void;
}

export interface Leader {
  readonly id: number;
  /** The partitions that the broker leads. */
  readonly partitions: readonly PartitionInfo[];
  /** The options for one request to the broker. */
  readonly options: RequestOptions & { readonly timeout: number };
}

/** Receives the unread batches of one partition. The list can be empty. */
type OnBatches = (cursor: PartitionCursor, batches: readonly StateBatch[]) => void;

/** A deadline is a time of the monotonic clock. Every method can throw KafkaError or StaleStateError. */
export class StateTopic {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #options: StateTopicOptions;
  #id: Uint8Array | undefined;
  #isIdFixed: boolean;

  constructor(cluster: Cluster, name: string, options: StateTopicOptions) {
    this.name = name;
    this.#cluster = cluster;
    this.#options = options;
    this.#id = options.id;
    this.#isIdFixed = options.id !== undefined;
  }

  /** The topic's id, or undefined until its leaders were first found. */
  get id(): Uint8Array | undefined {
    return this.#id;
  }

  /** Resolves to true if the topic exists now or has existed before. */
  async wasCreated(deadline: number): Promise<boolean> {
    if (this.#id !== undefined) return true;
    const options = { ...this.#requestOptions(deadline), allowMissing: true };
    return (await this.#cluster.topics([this.name], options)).has(this.name);
  }

  /**
   * Calls `attempt` until it succeeds, it fails with an error that is not transient, or the deadline passes.
   */
  async retry<T>(deadline: number, attempt: () => Promise<T>): Promise<T> {
    const cluster = this.#cluster;
    const { signal } = this.#options;
    for (let failures = 1; ; failures++) {
      signal.throwIfAborted();
      const tried = cluster.image.topics.get(this.name);
      try {
        return await attempt();
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error)) throw error;
        // These responses have no leader hint. A refresh of all topics can wait for a second.
        cluster.refreshMetadata(LEADER_MOVED.has(error.code) ? [this.name] : undefined).catch(() => {});
        if (cluster.clock.monotonic() >= deadline) throw error;
      }
      if ((await this.#backOff(failures, tried)) === 'moved') failures = 0;
    }
  }

  /** Calls `send` with the leader of one partition, and retries as `retry()` does. */
  withLeader<T>(partition: number, deadline: number, send: (leader: Leader) => Promise<T>): Promise<T> {
    return this.retry(deadline, async () => {
      const [leader] = await this.findLeaders([partition], deadline);
      return await send(leader!);
    });
  }

  /**
   * Returns the brokers that lead these partitions. It omits the partitions without a leader.
   *
   * @throws KafkaError LEADER_NOT_AVAILABLE if one of the `required` partitions has no leader
   */
  async findLeaders(
    partitions: readonly number[],
    deadline: number,
    required = partitions,
  ): Promise<Leader[]> {
    const { name } = this;
    const options = this.#requestOptions(deadline);
    const allowMissing = this.#id !== undefined;
    const topic = (await this.#cluster.topics([name], { ...options, allowMissing })).get(name);
    // The first id can be that of an earlier incarnation, which the client has cached.
    if (topic !== undefined && !this.#isIdFixed) this.#id = topic.id;
    if (topic === undefined || isTopicRecreated(this.#id, topic.id))
      throw new StaleStateError('TOPIC_DELETED', 'the topic was deleted', { topic: name });
    const isLed = (partition: number): boolean => (topic.partitions[partition]?.leader ?? -1) >= 0;
    const led = partitions.filter(isLed).map((partition) => topic.partitions[partition]!);
    const offline = required.find((partition) => !isLed(partition));
    if (offline !== undefined || led.length === 0) throw this.#error(ErrorCode.LEADER_NOT_AVAILABLE, offline);
    const byLeader = Map.groupBy(led, ({ leader }) => leader);
    return Array.from(byLeader, ([id, infos]) => ({ id, partitions: infos, options }));
  }

  /**
   * Returns an offset of each of the leader's partitions. A new leader can report an outdated end in a Fetch
   * response, but not in a ListOffsets response (KIP-207).
   *
   * @param which a number selects the first record with at least this timestamp, or else the offset -1
   * @param cursors are checked against the leader's log, because an offset does not show what precedes it
   */
  async listOffsets(
    leader: Leader,
    which: keyof typeof OFFSET_QUERIES | number,
    cursors: readonly PartitionCursor[] = [],
  ): Promise<Map<number, number>> {
    const { timestamp, isolationLevel } =
      typeof which === 'number'
        ? { timestamp: which, isolationLevel: READ_COMMITTED }
        : OFFSET_QUERIES[which];
    const partitions = leader.partitions.map(({ partition, leaderEpoch }) =>
      newListOffsetsPartition({ partitionIndex: partition, timestamp, currentLeaderEpoch: leaderEpoch }),
    );
    const request = newListOffsetsRequest({
      replicaId: -1,
      isolationLevel,
      topics: [{ name: this.name, partitions }],
      timeoutMs: leader.options.timeout,
    });
    const { message, connection } = await this.#cluster.request(
      leader.id,
      LIST_OFFSETS,
      request,
      leader.options,
    );
    const results = new Map(message.topics[0]?.partitions.map((each) => [each.partitionIndex, each]));
    const offsets = new Map<number, number>();
    for (const { partition } of leader.partitions) {
      const result = results.get(partition);
      if (result?.errorCode !== ErrorCode.NONE)
        throw this.#error(result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR, partition);
      offsets.set(partition, result.offset);
    }
    await this.#check(leader, cursors, connection);
    return offsets;
  }

  /**
   * Fetches once from the cursors that the broker leads. If a partition fails, the others still get their
   * batches before the call rejects.
   *
   * @param waitMs how long the broker waits for records
   */
  async fetch(
    leader: Leader,
    cursors: readonly PartitionCursor[],
    waitMs: number,
    onBatches: OnBatches,
  ): Promise<void> {
    const infos = new Map(leader.partitions.map((info) => [info.partition, info]));
    const fetches = new Map<PartitionCursor, CursorFetch>();
    for (const cursor of cursors) {
      const info = infos.get(cursor.partition);
      if (info !== undefined) fetches.set(cursor, cursor.nextFetch(info.leaderEpoch));
    }
    const { results, connection } = await this.#sendFetch(leader, fetches, waitMs);
    const byPartition = new Map(results.map((data) => [data.partitionIndex, data]));
    await this.#check(
      leader,
      cursors.filter(({ partition }) => byPartition.get(partition)?.errorCode === ErrorCode.NONE),
      connection,
    );
    const beforeStart: PartitionCursor[] = [];
    let failure: KafkaError | undefined;
    for (const [cursor, fetch] of fetches) {
      const data = byPartition.get(cursor.partition);
      // A broker that enforces a quota omits the partitions.
      if (data === undefined) failure ??= this.#error(ErrorCode.THROTTLING_QUOTA_EXCEEDED, cursor.partition);
      else if (data.errorCode === ErrorCode.NONE) onBatches(cursor, cursor.onFetched(fetch, data));
      else if (data.errorCode !== ErrorCode.OFFSET_OUT_OF_RANGE)
        failure ??= this.#error(data.errorCode, cursor.partition);
      else {
        cursor.onOutOfRange(fetch);
        beforeStart.push(cursor);
      }
    }
    if (failure !== undefined) throw failure;
    if (beforeStart.length > 0) await this.#skipToStart(leader, beforeStart);
  }

  /** The backoff protects the broker that has failed. It must not delay a request to the next leader. */
  async #backOff(failures: number, tried: TopicInfo | undefined): Promise<'moved' | 'waited'> {
    const cluster = this.#cluster;
    const moved = new AbortController();
    const check = ({ topics }: ClusterImage): void => {
      const isNew = ({ partition, leader }: PartitionInfo): boolean =>
        leader >= 0 && leader !== tried?.partitions[partition]?.leader;
      if (topics.get(this.name)?.partitions.some(isNew) === true) moved.abort();
    };
    const unsubscribe = cluster.onImage(check);
    check(cluster.image);
    const delayMs = backoff(RETRY_BACKOFF, failures, cluster.random);
    await sleep(cluster.clock, delayMs, this.#options.signal, moved.signal);
    unsubscribe();
    return moved.signal.aborted ? 'moved' : 'waited';
  }

  async #sendFetch(
    leader: Leader,
    fetches: ReadonlyMap<PartitionCursor, CursorFetch>,
    maxWaitMs: number,
  ): Promise<{ readonly results: readonly PartitionData[]; readonly connection: symbol }> {
    const { signal } = this.#options;
    const topicId = this.#id!;
    const partitions = Array.from(fetches, ([{ partition }, { offset, leaderEpoch }]) =>
      newFetchPartition({
        partition,
        fetchOffset: offset,
        currentLeaderEpoch: leaderEpoch,
        partitionMaxBytes: FETCH_BYTES.value,
      }),
    );
    const topics = [{ topic: this.name, topicId, partitions }];
    const request = newFetchRequest({ minBytes: 1, maxWaitMs, isolationLevel: READ_COMMITTED, topics });
    request.maxBytes = this.#options.maxFetchBytes ?? request.maxBytes;
    signal.throwIfAborted();
    // After an abort, the connection stays leased until its response, which would delay the next reader.
    const lease = acquireConnectionKey(this.#cluster, 'state');
    const response = this.#cluster
      .request(leader.id, FETCH, request, {
        timeout: leader.options.timeout,
        brokerWaitMs: maxWaitMs,
        connectionKey: lease.key,
        disconnectOnTimeout: true,
        ...(isZeroUuid(topicId) ? { maxVersion: FETCH_BY_NAME_VERSION } : {}),
      })
      .finally(() => lease.release());
    const { message, connection } = await withAbort(response, signal, 'fetch');
    if (message.errorCode !== ErrorCode.NONE) throw this.#error(message.errorCode, undefined);
    const results = message.responses[0]?.partitions ?? [];
    if (!this.#isIdFixed && results.some(({ errorCode }) => errorCode === ErrorCode.NONE)) {
      this.#id = topicId;
      this.#isIdFixed = true;
    }
    return { results, connection };
  }

  async #check(leader: Leader, cursors: readonly PartitionCursor[], connection: symbol): Promise<void> {
    const epochs = new Map(leader.partitions.map(({ partition, leaderEpoch }) => [partition, leaderEpoch]));
    const { signal, timeout } = leader.options;
    for (const cursor of cursors) {
      const leaderEpoch = epochs.get(cursor.partition);
      if (leaderEpoch !== undefined)
        await cursor.check(
          leaderEpoch,
          connection,
          openLogReader(this.#cluster, cursor, { signal, timeout }),
        );
    }
  }

  async #skipToStart(leader: Leader, cursors: readonly PartitionCursor[]): Promise<void> {
    const starts = await this.listOffsets(leader, 'log-start');
    for (const cursor of cursors) {
      cursor.position = Math.max(cursor.position, starts.get(cursor.partition)!);
      this.#options.onRecordsDeleted?.(cursor.position);
    }
  }

  #requestOptions(deadline: number): Leader['options'] {
    const { signal, attemptTimeoutMs = DEFAULT_ATTEMPT_TIMEOUT_MS } = this.#options;
    const remainingMs = Math.max(1, Math.ceil(deadline - this.#cluster.clock.monotonic()));
    return { signal, timeout: Math.min(remainingMs, attemptTimeoutMs), disconnectOnTimeout: true };
  }

  #error(errorCode: number, partition: number | undefined): KafkaError {
    return brokerError(errorCode, { topic: this.name, partition });
  }
}

function isTransient(error: unknown): error is KafkaError {
  return error instanceof KafkaError && (error.retriable || error.code === 'CONNECTION_FAILED');
}
