// Commits and fetches a group's offsets at its coordinator, with retries.
//
//   commit ──> OffsetCommit ──ok──> done
//                  ├─ coordinator moved or loading, timeout, unknown topic ──> retry with backoff
//                  ├─ stale generation or rebalance in progress ──> `onRejected` decides whether to retry
//                  └─ any other error ──> fail
//
// Invariants:
// - Commits are serialized, so a retry cannot overwrite a later commit.
// - A commit resolves only if the coordinator acknowledged every partition.

import { backoff, Mutex, partitionKey, sleep } from '@moldau/primitives';
import { ErrorCode, isTopicRecreated, isZeroUuid, uuidToString } from '@moldau/protocol';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  type OffsetCommitRequest,
  offsetCommitRequest,
  type OffsetCommitResponse,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopic,
  newOffsetFetchRequestTopics,
  type OffsetFetchRequest,
  offsetFetchRequest,
  type OffsetFetchResponse,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import type { Cluster } from '../../cluster/cluster.ts';
import { commitChannel } from '../../diagnostics/channels.ts';
import { abortedError, brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import type { CommitGuard, CommittedOffsetsResult, GroupMetadata, OffsetToCommit } from '../membership.ts';
import { groupError, isCoordinatorMoved, isRetriableGroupError } from './group-requests.ts';
import { byTopicAndPartition, partitionsByTopic } from './partition-set.ts';

/** The first version of OffsetCommit and OffsetFetch that identifies topics by id. */
const TOPIC_IDS_VERSION = 10;
const GROUP_LIST_VERSION = 8;
const REQUIRE_STABLE_VERSION = 7;

const hasAllTopicIds = (topics: Iterable<string>, ids: TopicIds): boolean =>
  [...topics].every((topic) => {
    const id = ids.get(topic);
    return id !== undefined && !isZeroUuid(id);
  });

/** Reads and commits a group's offsets without joining the group. Used for manually assigned partitions. */
export interface OffsetStore {
  /**
   * Fetches committed offsets, omitting partitions that have none. Waits for pending transactional commits
   * (`RequireStable`).
   *
   * @throws KafkaError if the offsets cannot be fetched
   */
  committed(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<readonly OffsetToCommit[]>;
  /**
   * Like `committed()`, but makes a single attempt.
   *
   * @throws KafkaError for a non-retriable error
   */
  tryFetchCommitted(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<CommittedOffsetsResult>;
  /**
   * Commits offsets, retrying retriable errors for up to `timeout` ms (default: API_TIMEOUT_MS).
   *
   * @throws KafkaError for a non-retriable error, or when that time has passed
   */
  commit(
    offsets: readonly OffsetToCommit[],
    signal?: AbortSignal,
    timeout?: number,
    guard?: CommitGuard,
  ): Promise<void>;
}

/**
 * How long a commit is retried, in ms. An offset fetch uses this limit only when it fails because a topic is
 * unknown.
 *
 * The value equals the default of Java's `default.api.timeout.ms`. It is long enough for a coordinator
 * failover, regardless of `requestTimeout`. Callers can stop earlier with a signal.
 */
const API_TIMEOUT_MS = 60_000;

/** Error codes that concern the member's id or generation. */
const MEMBERSHIP_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.ILLEGAL_GENERATION,
  ErrorCode.FENCED_INSTANCE_ID,
  ErrorCode.REBALANCE_IN_PROGRESS,
  ErrorCode.STALE_MEMBER_EPOCH,
  ErrorCode.FENCED_MEMBER_EPOCH,
]);

/**
 * Creates an offset store that commits for any partition.
 *
 * @param member The commits fail once this member or its generation is gone. Without it, they use generation
 *   -1, and fail with UNKNOWN_MEMBER_ID while the group has members.
 */
export function createOffsetStore(cluster: Cluster, groupId: string, member?: GroupMetadata): OffsetStore {
  return new GroupOffsets(cluster, groupId, {
    metadata: member ?? { groupId, generationId: -1, memberId: '', groupInstanceId: null },
    validatesOffsetFetch: false,
    async onRejected(errorCode) {
      throw groupError(errorCode, groupId);
    },
  });
}

/** Topic ids by name. If an id is missing, the request must use a version that identifies topics by name. */
export type TopicIds = ReadonlyMap<string, Uint8Array>;

/** A partition that has an error in the response. */
export interface FailedPartition extends TopicPartition {
  readonly errorCode: number;
}

/** The member on whose behalf offsets are committed and fetched. */
export interface OffsetOwner {
  /** The current member id and generation. */
  readonly metadata: GroupMetadata;
  /** Whether OffsetFetch must carry the member id and epoch (KIP-848). */
  readonly validatesOffsetFetch: boolean;
  /**
   * Called when the coordinator rejects `member`. Resolves if the request should be retried with the current
   * `metadata`.
   *
   * @throws KafkaError if the request must not be retried
   */
  onRejected(errorCode: number, member: GroupMetadata, signal: AbortSignal | undefined): Promise<void>;
}

export class GroupOffsets implements OffsetStore {
  readonly #cluster: Cluster;
  readonly #groupId: string;
  readonly #owner: OffsetOwner;
  readonly #commits = new Mutex();

  constructor(cluster: Cluster, groupId: string, owner: OffsetOwner) {
    this.#cluster = cluster;
    this.#groupId = groupId;
    this.#owner = owner;
  }

  commit(
    offsets: readonly OffsetToCommit[],
    signal?: AbortSignal,
    timeout: number = API_TIMEOUT_MS,
    guard?: CommitGuard,
  ): Promise<void> {
    if (offsets.length === 0) return Promise.resolve();
    const run = (): Promise<void> => this.#commit(offsets, signal, timeout, guard);
    return this.#commits.run(() => {
      if (!commitChannel.hasSubscribers) return run();
      return commitChannel.tracePromise(run, {
        clientId: this.#cluster.clientId,
        group: this.#groupId,
        offsets: offsets.map(({ topicId: _topicId, ...offset }) => offset),
      });
    });
  }

  async #commit(
    offsets: readonly OffsetToCommit[],
    signal: AbortSignal | undefined,
    timeout: number,
    guard: CommitGuard | undefined,
  ): Promise<void> {
    const deadline = this.#cluster.clock.monotonic() + timeout;
    let remaining = offsets;
    const originalIds = new Map(
      offsets.flatMap(({ topic, topicId }) => (topicId ? [[topic, topicId] as const] : [])),
    );
    for (let failures = 0; ;) {
      throwIfAborted(signal, 'a commit');
      guard?.check();
      const member = this.#owner.metadata;
      const outcome = await this.#attempt(async () => {
        const ids = await this.#resolveTopicIds(remaining, signal);
        this.#checkNotRecreated(ids, originalIds);
        const { message } = await this.#cluster.request(
          { coordinator: 'group', key: this.#groupId },
          { request: offsetCommitRequest, response: offsetCommitResponse },
          (version) => {
            guard?.check();
            guard?.onWrite();
            return buildOffsetCommitRequest(member, remaining, ids, version);
          },
          {
            connectionKey: 'group',
            signal,
            ...(hasAllTopicIds(topicNames(remaining), ids) ? {} : { maxVersion: TOPIC_IDS_VERSION - 1 }),
          },
        );
        guard?.release();
        return parseOffsetCommitResponse(message, ids, remaining);
      });
      if (Array.isArray(outcome)) {
        const first = outcome[0];
        if (first === undefined) return;
        const membershipErrorCode = outcome.find(({ errorCode }) =>
          MEMBERSHIP_ERRORS.has(errorCode),
        )?.errorCode;
        if (membershipErrorCode !== undefined) {
          await this.#owner.onRejected(membershipErrorCode, member, signal);
        } else {
          this.#invalidateStale(outcome);
          const fatal = outcome.find(
            ({ errorCode }) => !isRetriableGroupError(errorCode) && !isUnknownTopic(errorCode),
          );
          if (fatal !== undefined) throw this.#error(fatal);
          const failedKeys = new Set(outcome.map(partitionKey));
          remaining = remaining.filter((offset) => failedKeys.has(partitionKey(offset)));
        }
        if (this.#cluster.clock.monotonic() >= deadline) throw this.#error(first);
      } else if (!outcome.retriable || this.#cluster.clock.monotonic() >= deadline) throw outcome;
      await this.#sleepBackoff(++failures, signal);
    }
  }

  async committed(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<readonly OffsetToCommit[]> {
    const deadline = this.#cluster.clock.monotonic() + API_TIMEOUT_MS;
    const all: OffsetToCommit[] = [];
    let remaining = partitions;
    for (let failures = 0; ;) {
      const { found, pending, error } = await this.tryFetchCommitted(remaining, signal);
      for (const offset of found) all.push(offset);
      if (error === undefined) return all;
      // The deadline applies only to unknown topics. A topic that is still unknown at the deadline is treated
      // as deleted. Other retriable errors, such as those caused by a pending transactional commit, are
      // retried without a time limit.
      if (isUnknownTopic(error.errorCode) && this.#cluster.clock.monotonic() >= deadline) throw error;
      remaining = pending;
      await this.#sleepBackoff(++failures, signal);
    }
  }

  async tryFetchCommitted(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<CommittedOffsetsResult> {
    if (partitions.length === 0) return { found: [], pending: [] };
    throwIfAborted(signal, 'reading committed offsets');
    let found: readonly OffsetToCommit[] = [];
    const member = this.#owner.validatesOffsetFetch ? this.#owner.metadata : undefined;
    const outcome = await this.#attempt(async () => {
      const ids = await this.#resolveTopicIds(partitions, signal);
      const { message } = await this.#cluster.request(
        { coordinator: 'group', key: this.#groupId },
        { request: offsetFetchRequest, response: offsetFetchResponse },
        (version) => buildOffsetFetchRequest(this.#groupId, member, partitions, ids, version),
        {
          connectionKey: 'group',
          signal,
          ...(hasAllTopicIds(topicNames(partitions), ids) ? {} : { maxVersion: TOPIC_IDS_VERSION - 1 }),
        },
      );
      const { errorCode, offsets, failed } = parseOffsetFetchResponse(message, ids, partitions);
      if (errorCode !== 0) return partitions.map((partition) => ({ ...partition, errorCode }));
      found = offsets;
      return [...failed];
    });
    if (!Array.isArray(outcome)) {
      if (outcome.retriable) return { found, pending: partitions, error: outcome };
      throw outcome;
    }
    const first = outcome[0];
    if (first === undefined) return { found, pending: [] };
    if (MEMBERSHIP_ERRORS.has(first.errorCode)) {
      await this.#owner.onRejected(first.errorCode, this.#owner.metadata, signal);
    } else {
      this.#invalidateStale(outcome);
      const fatal = outcome.find(
        ({ errorCode }) => !isRetriableGroupError(errorCode) && !isUnknownTopic(errorCode),
      );
      if (fatal !== undefined) throw this.#error(fatal);
    }
    return {
      found,
      pending: outcome,
      error: this.#error(outcome.find(({ errorCode }) => isUnknownTopic(errorCode)) ?? first),
    };
  }

  /** Returns the failed partitions, or the KafkaError if the whole request failed. */
  async #attempt(send: () => Promise<FailedPartition[]>): Promise<FailedPartition[] | KafkaError> {
    try {
      return await send();
    } catch (error) {
      if (error instanceof KafkaError) return error;
      throw error;
    }
  }

  async #resolveTopicIds(
    partitions: readonly TopicPartition[],
    signal: AbortSignal | undefined,
  ): Promise<TopicIds> {
    const names = topicNames(partitions);
    const known = this.#cluster.image.topics;
    const topics = names.every((name) => known.has(name))
      ? known
      : await this.#cluster.topics(names, { signal, allowMissing: true });
    return new Map(names.flatMap((name) => (topics.has(name) ? [[name, topics.get(name)!.id]] : [])));
  }

  /**
   * Checks that no topic was recreated since it was read, because the offsets would not apply to the new
   * topic. Stores the first id of each topic in `originalIds`.
   *
   * @throws KafkaError UNKNOWN_TOPIC_ID if a topic was recreated
   */
  #checkNotRecreated(ids: TopicIds, originalIds: Map<string, Uint8Array>): void {
    for (const [topic, id] of ids) {
      const originalId = originalIds.get(topic);
      if (originalId === undefined) originalIds.set(topic, id);
      else if (isTopicRecreated(originalId, id)) {
        throw brokerError(ErrorCode.UNKNOWN_TOPIC_ID, {
          topic,
          group: this.#groupId,
          message: 'the topic was deleted and recreated, so its old offsets were not committed',
          retriable: false,
        });
      }
    }
  }

  /** Invalidates the cached coordinator or metadata if the errors show that it is stale. */
  #invalidateStale(outcome: readonly FailedPartition[]): void {
    if (outcome.some(({ errorCode }) => isCoordinatorMoved(errorCode))) {
      this.#cluster.invalidateCoordinator('group', this.#groupId);
    }
    if (outcome.some(({ errorCode }) => isUnknownTopic(errorCode))) {
      this.#cluster.refreshMetadata().catch(() => {});
    }
  }

  #error({ errorCode, topic, partition }: FailedPartition): KafkaError {
    return brokerError(errorCode, { group: this.#groupId, topic, partition });
  }

  async #sleepBackoff(failures: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, closed, retryBackoff, random } = this.#cluster;
    await sleep(clock, backoff(retryBackoff, failures, random), closed, signal);
    if (closed.aborted) throw clientError('CLOSED', 'the client has been closed');
  }
}

const topicNames = (partitions: readonly TopicPartition[]): string[] => [
  ...new Set(partitions.map(({ topic }) => topic)),
];

/**
 * Whether the error code means that the coordinator does not know the topic, for example because the topic is
 * new or was recreated.
 */
const isUnknownTopic = (code: number | undefined): boolean =>
  code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION || code === ErrorCode.UNKNOWN_TOPIC_ID;

function buildOffsetCommitRequest(
  member: GroupMetadata,
  offsets: readonly OffsetToCommit[],
  ids: TopicIds,
  version: number,
): OffsetCommitRequest {
  const byTopic = Map.groupBy(offsets.toSorted(byTopicAndPartition), ({ topic }) => topic);
  return newOffsetCommitRequest({
    groupId: member.groupId,
    generationIdOrMemberEpoch: member.generationId,
    memberId: member.memberId,
    groupInstanceId: version >= 7 ? member.groupInstanceId : null,
    topics: [...byTopic].map(([topic, partitions]) =>
      newOffsetCommitRequestTopic({
        ...(version >= TOPIC_IDS_VERSION ? { topicId: ids.get(topic)! } : { name: topic }),
        partitions: partitions.map(({ partition, offset, leaderEpoch, metadata }) =>
          newOffsetCommitRequestPartition({
            partitionIndex: partition,
            committedOffset: offset,
            committedLeaderEpoch: leaderEpoch,
            committedMetadata: metadata ?? '',
          }),
        ),
      }),
    ),
  });
}

/**
 * Returns the partitions whose commit failed.
 *
 * @throws KafkaError PROTOCOL_ERROR if the response omits a requested partition
 */
function parseOffsetCommitResponse(
  response: OffsetCommitResponse,
  ids: TopicIds,
  requested: readonly TopicPartition[],
): FailedPartition[] {
  const names = namesById(ids);
  const returned = response.topics.flatMap(({ name, topicId, partitions }) =>
    partitions.map(({ partitionIndex, errorCode }) => ({
      topic: names.get(uuidToString(topicId)) ?? name,
      partition: partitionIndex,
      errorCode,
    })),
  );
  checkAllReturned(requested, returned);
  return returned.filter(({ errorCode }) => errorCode !== 0);
}

/** @param member the member whose epoch the coordinator should validate (KIP-848), if any */
function buildOffsetFetchRequest(
  groupId: string,
  member: GroupMetadata | undefined,
  partitions: readonly TopicPartition[],
  ids: TopicIds,
  version: number,
): OffsetFetchRequest {
  const topics = partitionsByTopic(partitions);
  const requireStable = version >= REQUIRE_STABLE_VERSION;
  if (version < GROUP_LIST_VERSION) {
    return newOffsetFetchRequest({
      groupId,
      topics: topics.map(({ topic, partitions: indexes }) =>
        newOffsetFetchRequestTopic({ name: topic, partitionIndexes: indexes }),
      ),
      requireStable,
    });
  }
  return newOffsetFetchRequest({
    requireStable,
    groups: [
      newOffsetFetchRequestGroup({
        groupId,
        memberId: member?.memberId ?? null,
        memberEpoch: member?.generationId ?? -1,
        topics: topics.map(({ topic, partitions: indexes }) =>
          newOffsetFetchRequestTopics({
            ...(version >= TOPIC_IDS_VERSION ? { topicId: ids.get(topic)! } : { name: topic }),
            partitionIndexes: indexes,
          }),
        ),
      }),
    ],
  });
}

interface FetchedOffsets {
  /** The group-level error code. */
  readonly errorCode: number;
  readonly offsets: readonly OffsetToCommit[];
  readonly failed: readonly FailedPartition[];
}

/**
 * Parses an OffsetFetch response.
 *
 * @throws KafkaError PROTOCOL_ERROR if the response omits a requested partition. Treating the omission as "no
 *   committed offset" would skip or reprocess records.
 */
function parseOffsetFetchResponse(
  response: OffsetFetchResponse,
  ids: TopicIds,
  requested: readonly TopicPartition[],
): FetchedOffsets {
  const names = namesById(ids);
  const [group] = response.groups;
  const topics =
    group === undefined
      ? response.topics
      : group.topics.map(({ name, topicId, partitions }) => ({
          name: names.get(uuidToString(topicId)) ?? name,
          partitions,
        }));
  const offsets: OffsetToCommit[] = [];
  const failed: FailedPartition[] = [];
  const returned: TopicPartition[] = [];
  for (const { name, partitions } of topics) {
    for (const { partitionIndex, committedOffset, committedLeaderEpoch, metadata, errorCode } of partitions) {
      const topicPartition = { topic: name, partition: partitionIndex };
      returned.push(topicPartition);
      if (errorCode !== 0) failed.push({ ...topicPartition, errorCode });
      else if (committedOffset >= 0) {
        offsets.push({
          ...topicPartition,
          offset: committedOffset,
          leaderEpoch: committedLeaderEpoch,
          metadata: metadata ?? '',
        });
      }
    }
  }
  const errorCode = group?.errorCode ?? response.errorCode;
  if (errorCode === 0) checkAllReturned(requested, returned);
  return { errorCode, offsets, failed };
}

function checkAllReturned(requested: readonly TopicPartition[], returned: readonly TopicPartition[]): void {
  const returnedKeys = new Set(returned.map(partitionKey));
  for (const { topic, partition } of requested) {
    if (returnedKeys.has(partitionKey({ topic, partition }))) continue;
    throw clientError('PROTOCOL_ERROR', "the coordinator's response omits the partition", {
      topic,
      partition,
    });
  }
}

const namesById = (ids: TopicIds): ReadonlyMap<string, string> =>
  new Map([...ids].filter(([, id]) => !isZeroUuid(id)).map(([name, id]) => [uuidToString(id), name]));

function throwIfAborted(signal: AbortSignal | undefined, description: string): void {
  if (signal?.aborted === true) throw abortedError(signal, description);
}
