// Measures the backlog of the share groups that this process coordinates. The values come from
// DescribeShareGroupOffsets, so they equal the lag that kafka-share-groups.sh shows, and they also exist for
// a group without members.
//
// Invariant: a partition whose state cannot be read keeps its last known backlog.
import { ErrorCode } from '@moldau/protocol';
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts';

/** Each partition costs two requests, which share the peer connections with transaction markers. */
const PARTITIONS_PER_CALL = 50;

type ShareGroups = Pick<GroupCoordinator, 'sharePartitions' | 'describeShareGroupOffsets'>;

export interface TopicBacklog {
  readonly groupId: string;
  readonly topic: string;
  readonly records: number;
}

export class ShareBacklog {
  readonly #groups: ShareGroups;
  /** The backlog by group ID, topic name and partition. */
  readonly #known = new Map<string, Map<string, Map<number, number>>>();

  constructor(groups: ShareGroups) {
    this.#groups = groups;
  }

  /** Lists the last known values, and forgets the groups that this broker no longer coordinates. */
  *topics(): Generator<TopicBacklog> {
    for (const [groupId, topics] of this.#known) {
      if (this.#groups.sharePartitions(groupId) === undefined) {
        this.#known.delete(groupId);
        continue;
      }
      for (const [topic, partitions] of topics)
        if (partitions.size > 0)
          yield { groupId, topic, records: partitions.values().reduce((a, b) => a + b) };
    }
  }

  /** Reads the groups' state, which can take as long as a share coordinator is unavailable. */
  async refresh(groupIds: readonly string[]): Promise<void> {
    for (const groupId of groupIds) {
      const topics = new Map<string, Map<number, number>>();
      for (const { name, partitions } of this.#groups.sharePartitions(groupId)?.values() ?? []) {
        const backlog = new Map(this.#known.get(groupId)?.get(name));
        const indexes = [...partitions];
        for (let from = 0; from < indexes.length; from += PARTITIONS_PER_CALL)
          await this.#read(groupId, name, indexes.slice(from, from + PARTITIONS_PER_CALL), backlog);
        topics.set(name, backlog);
      }
      this.#known.set(groupId, topics);
    }
  }

  async #read(
    groupId: string,
    topicName: string,
    partitions: number[],
    backlog: Map<number, number>,
  ): Promise<void> {
    const { groups } = await this.#groups.describeShareGroupOffsets({
      groups: [{ groupId, topics: [{ topicName, partitions }] }],
    });
    for (const { partitionIndex, errorCode, startOffset, lag } of groups[0]?.topics[0]?.partitions ?? []) {
      // Without a start offset, the group has not fetched yet or has nothing to fetch.
      if (errorCode === ErrorCode.NONE && (lag >= 0 || startOffset < 0))
        backlog.set(partitionIndex, Math.max(0, lag));
    }
  }
}
