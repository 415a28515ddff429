// OffsetFetch returns a group's committed offsets. An unknown group has none.
//
// A member that is newly assigned a partition requests stable offsets (KIP-447). No offset is returned while
// a transaction has one pending. Otherwise the member would reprocess records that the transaction is about
// to commit.
import type { OffsetAndMetadata } from './committed-offsets.ts';
import type { GroupMetadataManager } from './group-state.ts';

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
    readonly offset: OffsetAndMetadata | undefined;
    /** True if a stable offset was requested and an open transaction has one pending. */
    readonly isUnstable: boolean;
  }[];
}

/** Returns the offsets of the given partitions, in request order. */
export const fetchOffsets = (
  state: GroupMetadataManager,
  groupId: string,
  topics: readonly FetchTopic[],
  requireStable: boolean,
): FetchedTopic[] =>
  topics.map(({ topic, topicId, partitions }) => ({
    topic,
    partitions: partitions.map((partition) => ({
      partition,
      offset: ifCurrentTopic(state.offsets.get(groupId, topic, partition), topicId),
      isUnstable: requireStable && state.pendingOffsets.has(groupId, topic, partition),
    })),
  }));

/** Returns all offsets of the group. `getTopicId` returns a topic's current ID. */
export function fetchAllOffsets(
  state: GroupMetadataManager,
  groupId: string,
  getTopicId: (topic: string) => string | undefined,
  requireStable: boolean,
): FetchedTopic[] {
  const topics: FetchedTopic[] = [];
  for (const [topic, byPartition] of state.offsets.forGroup(groupId)) {
    const topicId = getTopicId(topic);
    const partitions = [...byPartition]
      .map(([partition, offset]) => ({
        partition,
        offset: ifCurrentTopic(offset, topicId),
        isUnstable: requireStable && state.pendingOffsets.has(groupId, topic, partition),
      }))
      .filter(({ offset }) => offset !== undefined);
    if (partitions.length > 0) topics.push({ topic, partitions });
  }
  return topics;
}

const ifCurrentTopic = (
  offset: OffsetAndMetadata | undefined,
  topicId: string | undefined,
): OffsetAndMetadata | undefined =>
  offset?.topicId !== undefined && topicId !== undefined && offset.topicId !== topicId ? undefined : offset;
