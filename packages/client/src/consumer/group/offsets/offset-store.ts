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

import { ErrorCode, isZeroUuid, uuidEquals } from '@moldau/protocol';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/generated/offset-commit.ts';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/generated/offset-fetch.ts';

import type { Cluster } from '../../../cluster/cluster.ts';
import { backoff } from '../../../connection/backoff.ts';
import { commitChannel } from '../../../diagnostics/channels.ts';
import { aborted, brokerError, clientError, KafkaError } from '../../../errors/kafka-error.ts';
import type { TopicPartition } from '../../../record.ts';
import type { CommittedAnswer, GroupMetadata, OffsetToCommit } from '../../membership.ts';
import { coordinatorMoved, groupError, mayRetry } from '../group-errors.ts';
import {
  areKnown,
  fetchedOffsets,
  offsetCommitOf,
  offsetFetchOf,
  refusedCommits,
  TOPIC_IDS_FROM,
  type RefusedPartition,
  type TopicIds,
} from './offset-requests.ts';

/** Access to a group's committed offsets without membership, for manually assigned partitions. */
export interface OffsetStore {
  /**
   * Fetches committed offsets, omitting partitions that have none. Waits for pending transactional commits
   * (`RequireStable`).
   *
   * @throws KafkaError
   */
  committed(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<readonly OffsetToCommit[]>;
  /**
   * Like `committed()`, but makes a single attempt.
   *
   * @throws KafkaError for a non-retriable error
   */
  committedOnce(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<CommittedAnswer>;
  /**
   * Commits offsets, retrying retriable errors for up to API_TIMEOUT_MS.
   *
   * @throws KafkaError
   */
  commit(offsets: readonly OffsetToCommit[], signal?: AbortSignal): Promise<void>;
}

/**
 * Equals Java's `default.api.timeout.ms`. It is long enough for a coordinator failover, regardless of
 * `requestTimeout`. Callers can stop earlier with a signal.
 */
const LONGEST_TRYING = 60_000;

/** The member on whose behalf offsets are committed and fetched. */
export interface Committer {
  /** The current member id and generation. */
  readonly metadata: GroupMetadata;
  /** Whether OffsetFetch must carry the member id and epoch (KIP-848). */
  readonly checksReads: boolean;
  /**
   * Called when the coordinator rejects `member`. Resolves if the request should be retried with the current
   * `metadata`.
   *
   * @throws KafkaError otherwise
   */
  refused(errorCode: number, member: GroupMetadata, signal: AbortSignal | undefined): Promise<void>;
}

/**
 * Creates an offset store for a non-member. Its commits use generation -1, and fail with UNKNOWN_MEMBER_ID
 * while the group has members.
 */
export function createOffsetStore(cluster: Cluster, groupId: string): OffsetStore {
  const nobody = { groupId, generationId: -1, memberId: '', groupInstanceId: null };
  return new GroupOffsets(cluster, groupId, {
    metadata: nobody,
    checksReads: false,
    async refused(errorCode) {
      throw groupError(errorCode, groupId);
    },
  });
}

/** Error codes that concern the member's id or generation. */
const MEMBER_CODES: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.ILLEGAL_GENERATION,
  ErrorCode.FENCED_INSTANCE_ID,
  ErrorCode.REBALANCE_IN_PROGRESS,
  ErrorCode.STALE_MEMBER_EPOCH,
  ErrorCode.FENCED_MEMBER_EPOCH,
]);

export class GroupOffsets implements OffsetStore {
  readonly #cluster: Cluster;
  readonly #groupId: string;
  readonly #committer: Committer;
  #last: Promise<unknown> = Promise.resolve();

  constructor(cluster: Cluster, groupId: string, committer: Committer) {
    this.#cluster = cluster;
    this.#groupId = groupId;
    this.#committer = committer;
  }

  /** @param check called before each attempt. It throws if the offsets may no longer be committed. */
  commit(
    offsets: readonly OffsetToCommit[],
    signal?: AbortSignal,
    check: () => void = () => {},
  ): Promise<void> {
    if (offsets.length === 0) return Promise.resolve();
    const run = (): Promise<void> => this.#commit(offsets, signal, check);
    const mine = this.#last.then(() => {
      if (!commitChannel.hasSubscribers) return run();
      return commitChannel.tracePromise(run, {
        clientId: this.#cluster.clientId,
        group: this.#groupId,
        offsets,
      });
    });
    this.#last = mine.catch(() => {});
    return mine;
  }

  async #commit(
    offsets: readonly OffsetToCommit[],
    signal: AbortSignal | undefined,
    check: () => void,
  ): Promise<void> {
    const end = this.#cluster.clock.monotonic() + LONGEST_TRYING;
    let left = offsets;
    const meant = new Map<string, Uint8Array>();
    for (let failures = 0; ;) {
      throwIfAborted(signal, 'a commit');
      check();
      const member = this.#committer.metadata;
      const problem = await this.#try(async () => {
        const ids = await this.#ids(left, signal);
        this.#sameTopics(ids, meant);
        const { message } = await this.#cluster.request(
          { coordinator: 'group', key: this.#groupId },
          { request: offsetCommitRequest, response: offsetCommitResponse },
          (version) => offsetCommitOf(member, left, ids, version),
          {
            lane: 'group',
            signal,
            ...(areKnown(topicsOf(left), ids) ? {} : { maxVersion: TOPIC_IDS_FROM - 1 }),
          },
        );
        return refusedCommits(message, ids, left);
      });
      if (Array.isArray(problem)) {
        const first = problem[0];
        if (first === undefined) return;
        const memberCode = problem.find(({ errorCode }) => MEMBER_CODES.has(errorCode))?.errorCode;
        if (memberCode !== undefined) {
          await this.#committer.refused(memberCode, member, signal);
        } else {
          this.#look(problem);
          const bad = problem.find(({ errorCode }) => !mayRetry(errorCode) && !isAboutId(errorCode));
          if (bad !== undefined) throw this.#error(bad);
          const refused = new Set(problem.map(({ topic, partition }) => `${topic}/${partition}`));
          left = left.filter(({ topic, partition }) => refused.has(`${topic}/${partition}`));
        }
        if (this.#cluster.clock.monotonic() >= end) throw this.#error(first);
      } else if (!problem.retriable || this.#cluster.clock.monotonic() >= end) throw problem;
      await this.#pause(++failures, signal);
    }
  }

  async committed(
    partitions: readonly TopicPartition[],
    signal?: AbortSignal,
  ): Promise<readonly OffsetToCommit[]> {
    const end = this.#cluster.clock.monotonic() + LONGEST_TRYING;
    const all: OffsetToCommit[] = [];
    let left = partitions;
    for (let failures = 0; ;) {
      const { found, open, why } = await this.committedOnce(left, signal);
      for (const offset of found) all.push(offset);
      if (why === undefined) return all;
      // Keep waiting for open transactions. A topic that is still unknown at the deadline has been deleted.
      if (isAboutId(why.errorCode) && this.#cluster.clock.monotonic() >= end) throw why;
      left = open;
      await this.#pause(++failures, signal);
    }
  }

  async committedOnce(partitions: readonly TopicPartition[], signal?: AbortSignal): Promise<CommittedAnswer> {
    if (partitions.length === 0) return { found: [], open: [] };
    throwIfAborted(signal, 'reading committed offsets');
    let found: readonly OffsetToCommit[] = [];
    const member = this.#committer.checksReads ? this.#committer.metadata : undefined;
    const problem = await this.#try(async () => {
      const ids = await this.#ids(partitions, signal);
      const { message } = await this.#cluster.request(
        { coordinator: 'group', key: this.#groupId },
        { request: offsetFetchRequest, response: offsetFetchResponse },
        (version) => offsetFetchOf(this.#groupId, member, partitions, ids, version),
        {
          lane: 'group',
          signal,
          ...(areKnown(topicsOf(partitions), ids) ? {} : { maxVersion: TOPIC_IDS_FROM - 1 }),
        },
      );
      const { errorCode, offsets, refused } = fetchedOffsets(message, ids, partitions);
      if (errorCode !== 0) return partitions.map((partition) => ({ ...partition, errorCode }));
      found = offsets;
      return [...refused];
    });
    if (!Array.isArray(problem)) {
      if (problem.retriable) return { found, open: partitions, why: problem };
      throw problem;
    }
    const first = problem[0];
    if (first === undefined) return { found, open: [] };
    if (MEMBER_CODES.has(first.errorCode)) {
      await this.#committer.refused(first.errorCode, this.#committer.metadata, signal);
    } else {
      this.#look(problem);
      const bad = problem.find(({ errorCode }) => !mayRetry(errorCode) && !isAboutId(errorCode));
      if (bad !== undefined) throw this.#error(bad);
    }
    return {
      found,
      open: problem,
      why: this.#error(problem.find(({ errorCode }) => isAboutId(errorCode)) ?? first),
    };
  }

  /** Returns the failed partitions, or the KafkaError if the whole request failed. */
  async #try(ask: () => Promise<RefusedPartition[]>): Promise<RefusedPartition[] | KafkaError> {
    try {
      return await ask();
    } catch (error) {
      if (error instanceof KafkaError) return error;
      throw error;
    }
  }

  async #ids(partitions: readonly TopicPartition[], signal: AbortSignal | undefined): Promise<TopicIds> {
    const names = topicsOf(partitions);
    const known = this.#cluster.image.topics;
    const topics = names.every((name) => known.has(name))
      ? known
      : await this.#cluster.topics(names, { signal, allowMissing: true });
    return new Map(names.flatMap((name) => (topics.has(name) ? [[name, topics.get(name)!.id]] : [])));
  }

  /**
   * Ensures that no topic was recreated between attempts, because the offsets would not apply to it.
   *
   * @throws KafkaError UNKNOWN_TOPIC_ID
   */
  #sameTopics(ids: TopicIds, meant: Map<string, Uint8Array>): void {
    for (const [topic, id] of ids) {
      const first = meant.get(topic);
      if (first === undefined) meant.set(topic, id);
      else if (!isZeroUuid(first) && !uuidEquals(first, id)) {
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
  #look(problem: readonly RefusedPartition[]): void {
    if (problem.some(({ errorCode }) => coordinatorMoved(errorCode))) {
      this.#cluster.coordinatorMoved('group', this.#groupId);
    }
    if (problem.some(({ errorCode }) => isAboutId(errorCode))) {
      this.#cluster.refreshMetadata('the coordinator does not know a topic').catch(() => {});
    }
  }

  #error({ errorCode, topic, partition }: RefusedPartition): KafkaError {
    return brokerError(errorCode, { group: this.#groupId, topic, partition });
  }

  #pause(failures: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, closed, retryBackoff, random } = this.#cluster;
    return new Promise((resolve, reject) => {
      const ends = [closed, ...(signal === undefined ? [] : [signal])];
      const settle = (): void => {
        timer.cancel();
        for (const end of ends) end.removeEventListener('abort', settle);
        if (closed.aborted) reject(clientError('CLOSED', 'the client has been closed'));
        else resolve();
      };
      const timer = clock.setTimer(backoff(retryBackoff, failures, random), settle);
      for (const end of ends) end.addEventListener('abort', settle);
      if (ends.some((end) => end.aborted)) settle();
    });
  }
}

const topicsOf = (partitions: readonly TopicPartition[]): string[] => [
  ...new Set(partitions.map(({ topic }) => topic)),
];

/** Whether the topic is unknown to the coordinator, because it is new or was recreated. */
const isAboutId = (code: number | undefined): boolean =>
  code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION || code === ErrorCode.UNKNOWN_TOPIC_ID;

function throwIfAborted(signal: AbortSignal | undefined, what: string): void {
  if (signal?.aborted === true) throw aborted(signal, what);
}
