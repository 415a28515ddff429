// Applies `from: 'latest'` once to a whole group. The first member that finds the group without any offset
// commits the start of every subscribed partition, also of those that other members own. A partition without
// an offset is therefore newer than the group, and starts at its first record.
//
//   list the log ends ──> the group still has no offset? ──> commit them all in one request
//
// Invariants:
// - The log ends are listed before the last check. If two members both commit, each has offsets that precede
//   the first commit, so no record after the group's start is skipped.
// - A commit is never retried without a new check, because it could undo another member's progress.

import { Mutex, partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import type { Cluster } from '../../cluster/cluster.ts';
import type { TopicPartition } from '../../record.ts';
import type { Isolation, StartPoint } from '../assigned-partition.ts';
import { groupError, isCoordinatorMoved } from '../group/group-requests.ts';
import { createOffsetStore } from '../group/offset-store.ts';
import type { Membership } from '../membership.ts';
import { type FoundOffset, listOffsetsOnce, type OffsetQuery } from './list-offsets.ts';

/** After these attempts, the group starts without an unavailable partition, and later reads all of it. */
const MAX_LIST_ATTEMPTS = 5;
const GROUP_LIST_VERSION = 8;
const REQUIRE_STABLE_VERSION = 7;

export interface GroupStartOptions {
  readonly cluster: Cluster;
  readonly groupId: string;
  readonly isolation: Isolation;
  /** Undefined if the application assigns the partitions. */
  readonly membership: Pick<Membership, 'metadata'> | undefined;
  /** False for a consumer that might only be reading the offsets of others. */
  readonly commits: boolean;
  /** Returns the subscribed topics. */
  readonly topics: () => readonly string[];
  /** Returns where a partition starts. It is not `latest` if the partition is newer than the consumer. */
  readonly from: (partition: TopicPartition) => StartPoint | 'error';
}

export class GroupStart {
  readonly #options: GroupStartOptions;
  readonly #mutex = new Mutex();
  #failedLists = 0;

  constructor(options: GroupStartOptions) {
    this.#options = options;
  }

  /**
   * Starts the group, and returns its start offsets by `partitionKey`. Returns undefined if the group already
   * has an offset.
   *
   * @throws KafkaError if a request fails. The caller retries.
   */
  start(
    assigned: readonly TopicPartition[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, FoundOffset> | undefined> {
    return this.#mutex.run(async () => {
      // Listing begins at once, so that the first check does not move the start to a later record.
      const listing = this.#listStarts(assigned, signal);
      listing.catch(() => {});
      if (await this.#hasOffsets(signal)) return undefined;
      const starts = await listing;
      if (await this.#hasOffsets(signal)) return undefined;
      await this.#commit([...starts.values()], signal);
      return starts;
    });
  }

  async #listStarts(
    assigned: readonly TopicPartition[],
    signal: AbortSignal,
  ): Promise<Map<string, FoundOffset>> {
    const { cluster, from, topics } = this.#options;
    const names = [...new Set([...topics(), ...assigned.map(({ topic }) => topic)])];
    const known = await cluster.topics(names, { signal, allowMissing: true });
    const subscribed = names.flatMap((topic) =>
      (known.get(topic)?.partitions ?? []).map((_, partition) => ({ topic, partition })),
    );
    const queries = new Map<string, OffsetQuery>();
    for (const { topic, partition } of [...subscribed, ...assigned]) {
      const at = from({ topic, partition });
      if (at !== 'error') queries.set(partitionKey({ topic, partition }), { topic, partition, at });
    }
    const starts = new Map<string, FoundOffset>();
    const byTime = [...queries.values()].filter(({ at }) => typeof at === 'object');
    // The log end applies if no record matches a time. It is listed first, so that no record is skipped.
    await this.#list(
      byTime.map((query) => ({ ...query, at: 'latest' })),
      starts,
      signal,
    );
    await this.#list([...queries.values()], starts, signal);
    return starts;
  }

  async #list(
    queries: readonly OffsetQuery[],
    starts: Map<string, FoundOffset>,
    signal: AbortSignal,
  ): Promise<void> {
    if (queries.length === 0) return;
    const { cluster, isolation } = this.#options;
    const errors = await listOffsetsOnce(cluster, queries, { isolation, signal }, (found) => {
      for (const [key, start] of found) if (start.offset >= 0) starts.set(key, start);
    });
    for (const key of errors.keys()) starts.delete(key);
    const [error] = errors.values();
    if (error !== undefined && (++this.#failedLists < MAX_LIST_ATTEMPTS || starts.size === 0)) throw error;
  }

  /** Returns whether the group has a committed or a pending offset, in any topic. */
  async #hasOffsets(signal: AbortSignal): Promise<boolean> {
    const { cluster, groupId } = this.#options;
    const { message } = await cluster.request(
      { coordinator: 'group', key: groupId },
      { request: offsetFetchRequest, response: offsetFetchResponse },
      (version) =>
        newOffsetFetchRequest({
          requireStable: version >= REQUIRE_STABLE_VERSION,
          ...(version < GROUP_LIST_VERSION
            ? { groupId, topics: null }
            : { groups: [newOffsetFetchRequestGroup({ groupId, topics: null })] }),
        }),
      { connectionKey: 'group', signal },
    );
    const { errorCode, topics } = message.groups[0] ?? message;
    if (isCoordinatorMoved(errorCode)) cluster.invalidateCoordinator('group', groupId);
    if (errorCode !== 0) throw groupError(errorCode, groupId);
    return topics.some(({ partitions }) =>
      partitions.some(
        (each) => each.committedOffset >= 0 || each.errorCode === ErrorCode.UNSTABLE_OFFSET_COMMIT,
      ),
    );
  }

  async #commit(starts: readonly FoundOffset[], signal: AbortSignal): Promise<void> {
    const { cluster, groupId, membership, commits } = this.#options;
    if (!commits) return;
    const offsets = starts.map(({ timestamp: _timestamp, ...offset }) => offset);
    try {
      // The membership's own commit() accepts only the partitions that the member owns.
      await createOffsetStore(cluster, groupId, membership?.metadata).commit(offsets, signal, 0);
    } catch (error) {
      // A non-member can read while the group rejects its commits. Its auto-commit reports the error.
      if (membership !== undefined) throw error;
    }
  }
}
