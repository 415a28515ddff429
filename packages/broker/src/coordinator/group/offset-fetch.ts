// OffsetFetch returns a group's committed offsets. An unknown group has none.
//
// A member that is newly assigned a partition requests stable offsets (KIP-447). No offset is returned while
// a transaction has one pending. Otherwise the member would reprocess records that the transaction is about
// to commit.
import type { CommittedOffset } from './committed-offsets.ts';
import type { GroupState } from './group-state.ts';

export interface FetchTopic {
  readonly topic: string;
  /** The topic's current ID, if it exists. Offsets of a deleted topic with the same name are ignored. */
  readonly topicId: string | undefined;
  readonly partitions: readonly number[];
}

export interface FetchedTopic {
  readonly topic: string;
  readonly partitions: readonly {
    readonly partition: number;
    readonly offset: CommittedOffset | undefined;
    /** True if a stable offset was requested and an open transaction has one pending. */
    readonly isUnstable: boolean;
  }[];
}

/** Returns the offsets of the given partitions, in request order. */
export const fetchOffsets = (
  state: GroupState,
  groupId: string,
  topics: readonly FetchTopic[],
  requireStable: boolean,
): FetchedTopic[] =>
  topics.map(({ topic, topicId, partitions }) => ({
    topic,
    partitions: partitions.map((partition) => ({
      partition,
      offset: current(state.offsets.get(groupId, topic, partition), topicId),
      isUnstable: requireStable && state.pending.has(groupId, topic, partition),
    })),
  }));

/** Returns all offsets of the group. `getTopicId` returns a topic's current ID. */
export function fetchAllOffsets(
  state: GroupState,
  groupId: string,
  topicIdOf: (topic: string) => string | undefined,
  requireStable: boolean,
): FetchedTopic[] {
  const topics: FetchedTopic[] = [];
  for (const [topic, byPartition] of state.offsets.of(groupId)) {
    const topicId = topicIdOf(topic);
    const partitions = [...byPartition]
      .map(([partition, offset]) => ({
        partition,
        offset: current(offset, topicId),
        isUnstable: requireStable && state.pending.has(groupId, topic, partition),
      }))
      .filter(({ offset }) => offset !== undefined);
    if (partitions.length > 0) topics.push({ topic, partitions });
  }
  return topics;
}

const current = (
  offset: CommittedOffset | undefined,
  topicId: string | undefined,
): CommittedOffset | undefined =>
  offset?.topicId !== undefined && topicId !== undefined && offset.topicId !== topicId ? undefined : offset;
