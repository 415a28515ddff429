// Computes consumer lag from committed offsets and end offsets. For any number of groups, this needs one
// OffsetFetch request per coordinator and two ListOffsets requests per leader.
//
// OffsetFetch does not distinguish an unknown group from a group without offsets. If a group has no offsets,
// we describe it to check that it exists.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';

import type { KafkaError } from '../../errors/kafka-error.ts';
import type { TopicPartition } from '../../record.ts';
import { withSharedDeadline, type CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/admin-context.ts';
import { oneOrMany, Results, type OneOrMany } from '../core/results.ts';
import { getTopicMetadata } from '../core/executor.ts';
import { listOffsets } from '../list-offsets.ts';
import { committedOffsets, type CommittedOffset } from './group-offsets.ts';
import { describeGroups } from './describe-groups.ts';

interface PartitionLag extends TopicPartition {
  /** The committed offset, or undefined if there is none. */
  readonly committed: number | undefined;
  /** The log start offset, or undefined if it could not be fetched. */
  readonly start: number | undefined;
  /** The offset after the last record that the group can read, or undefined if it could not be fetched. */
  readonly end: number | undefined;
  /**
   * The number of offsets from `committed` to `end`. If `committed` is below the log start offset, the count
   * begins at `start` instead. Undefined if `committed` or `end` is unknown.
   */
  readonly lag: number | undefined;
  readonly metadata: string;
}

export interface GroupLag {
  readonly group: string;
  /**
   * All partitions of the topics in the `topics` option, or by default of the topics for which the group has
   * committed offsets.
   */
  readonly partitions: readonly PartitionLag[];
  /** The sum of all known partition lags. */
  readonly total: number;
}

export interface LagOptions extends CallOptions {
  /**
   * The isolation level that determines `end`. Defaults to `read_committed`, which measures lag up to the
   * last stable offset.
   */
  readonly isolation?: 'read_committed' | 'read_uncommitted';
  /**
   * The topics to report, even if they have no committed offsets. Defaults to the topics with committed
   * offsets.
   */
  readonly topics?: readonly string[];
}

export function groupLag(context: AdminContext): OneOrMany<string, GroupLag, LagOptions> {
  return oneOrMany(async (groups, options = {}) => {
    const call = withSharedDeadline(context.cluster.clock, options);
    const committed = await failUnknownGroups(context, await committedOffsets(context)(groups, call), call);
    const wanted = new Set(
      options.topics ?? committed.values.flatMap((offsets) => offsets.map(({ topic }) => topic)),
    );
    const partitions = await listPartitions(context, [...wanted], call);
    // A request for an offline partition would be retried until the timeout.
    const online = partitions.filter(({ leader }) => leader >= 0);
    const [starts, ends] = await Promise.all([
      offsetsAt(context, online, 'earliest', call),
      offsetsAt(context, online, 'latest', { ...call, isolation: options.isolation ?? 'read_committed' }),
    ]);
    return new Results(
      Array.from(committed, (result) => {
        if (result.error !== undefined) return result;
        const topics = new Set(options.topics ?? result.value.map(({ topic }) => topic));
        const groupOffsets = result.value.filter(({ topic }) => topics.has(topic));
        return {
          item: result.item,
          value: computeLag(result.item, groupOffsets, topics, partitions, starts, ends),
        };
      }),
    );
  });
}

type Committed = Results<string, readonly CommittedOffset[]>;

/** Replaces the result of each group that does not exist with an error. */
async function failUnknownGroups(
  context: AdminContext,
  committed: Committed,
  call: CallOptions,
): Promise<Committed> {
  const groupsWithoutOffsets = Array.from(committed).flatMap(({ item, value }) =>
    value?.length === 0 ? [item] : [],
  );
  if (groupsWithoutOffsets.length === 0) return committed;
  const missing = new Map<string, KafkaError>();
  for (const { item, error } of await describeGroups(context)(groupsWithoutOffsets, call))
    if (error?.errorCode === ErrorCode.GROUP_ID_NOT_FOUND) missing.set(item, error);
  return new Results(
    Array.from(committed, (result) => {
      const error = missing.get(result.item);
      return error === undefined ? result : { item: result.item, error };
    }),
  );
}

async function listPartitions(
  context: AdminContext,
  topics: readonly string[],
  call: CallOptions,
): Promise<readonly (TopicPartition & { readonly leader: number })[]> {
  if (topics.length === 0) return [];
  let known = await getTopicMetadata(context, topics, call);
  // The cached metadata can predate the election of a leader.
  if (known.values().some(({ partitions }) => partitions.some(({ leader }) => leader < 0))) {
    await context.cluster.refreshMetadata();
    known = await getTopicMetadata(context, topics, call);
  }
  return Array.from(known.values()).flatMap(({ name, partitions }) =>
    partitions.map(({ partition, leader }) => ({ topic: name, partition, leader })),
  );
}

async function offsetsAt(
  context: AdminContext,
  partitions: readonly TopicPartition[],
  at: 'earliest' | 'latest',
  options: Parameters<ReturnType<typeof listOffsets>>[1] & object,
): Promise<ReadonlyMap<string, number>> {
  const results = await listOffsets(context)(
    partitions.map((partition) => ({ ...partition, at })),
    options,
  );
  const offsets = new Map<string, number>();
  for (const { item, value } of results) {
    if (value !== undefined) offsets.set(partitionKey(item), value.offset);
  }
  return offsets;
}

/** Computes the lag of one group from its committed offsets and the start and end offsets. */
export function computeLag(
  group: string,
  committed: readonly CommittedOffset[],
  topics: ReadonlySet<string>,
  partitions: readonly TopicPartition[],
  starts: ReadonlyMap<string, number>,
  ends: ReadonlyMap<string, number>,
): GroupLag {
  const byKey = new Map(committed.map((offset) => [partitionKey(offset), offset]));
  // Also include the partitions of deleted topics that still have committed offsets. Such partitions appear
  // in `committed` but not in `partitions`.
  const all = new Map<string, TopicPartition>();
  for (const partition of [...partitions.filter(({ topic }) => topics.has(topic)), ...committed]) {
    all.set(partitionKey(partition), partition);
  }
  const rows = Array.from(all, ([key, { topic, partition }]) => {
    const commit = byKey.get(key);
    const start = starts.get(key);
    const end = ends.get(key);
    const from =
      commit === undefined || start === undefined ? commit?.offset : Math.max(commit.offset, start);
    return {
      topic,
      partition,
      committed: commit?.offset,
      start,
      end,
      lag: from === undefined || end === undefined ? undefined : Math.max(0, end - from),
      metadata: commit?.metadata ?? '',
    };
  });
  rows.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
  return { group, partitions: rows, total: rows.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}
