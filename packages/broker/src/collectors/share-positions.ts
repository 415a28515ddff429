// Reads how far the share groups of one broker have come, so that the lag tracker can treat them like
// consumer groups. The positions are the state that the share coordinators store, so they also exist for a
// group without members.
//
// Invariant: a partition whose state cannot be read keeps its last known position.
import { ErrorCode } from '@moldau/protocol';
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts';
import type { ShareGroupServices } from '../share/share-group-services.ts';
import type { GroupPosition, TrackedGroup } from './consumer-lag.ts';

/** Each partition costs one request, which shares the peer connections with transaction markers. */
const CONCURRENT_READS = 100;

type ShareGroups = Pick<GroupCoordinator, 'shareGroupIds' | 'sharePartitions'>;
type Shares = Pick<ShareGroupServices, 'persister' | 'getConfig'>;

/** The tracker samples the partition, but reports no lag for it. */
const UNKNOWN: GroupPosition = { offset: -1, topicId: undefined, commitTimestampMs: -Infinity };

export class SharePositions {
  readonly #groups: ShareGroups;
  readonly #shares: Shares;
  /** By group ID, topic ID and partition. */
  readonly #known = new Map<string, Map<string, Map<number, GroupPosition>>>();

  constructor(groups: ShareGroups, shares: Shares) {
    this.#groups = groups;
    this.#shares = shares;
  }

  /** Lists the last known position of each of the group's partitions. */
  *forGroup(groupId: string): TrackedGroup['offsets'] {
    for (const [topicId, { name, partitions }] of this.#groups.sharePartitions(groupId) ?? []) {
      const known = this.#known.get(groupId)?.get(topicId);
      yield [name, Array.from(partitions, (partition) => [partition, known?.get(partition) ?? UNKNOWN])];
    }
  }

  /** Reads the groups' state, which can take as long as a share coordinator is unavailable. */
  async refresh(): Promise<void> {
    const groupIds = new Set(this.#groups.shareGroupIds());
    for (const groupId of this.#known.keys()) if (!groupIds.has(groupId)) this.#known.delete(groupId);
    for (const groupId of groupIds) {
      const topics = new Map<string, Map<number, GroupPosition>>();
      for (const [topicId, { partitions }] of this.#groups.sharePartitions(groupId) ?? []) {
        const positions = new Map(this.#known.get(groupId)?.get(topicId));
        const read = async (partition: number): Promise<void> => {
          const position = await this.#read(groupId, topicId, partition);
          if (position !== undefined) positions.set(partition, position);
        };
        const indexes = [...partitions];
        for (let from = 0; from < indexes.length; from += CONCURRENT_READS)
          await Promise.all(indexes.slice(from, from + CONCURRENT_READS).map(read));
        topics.set(topicId, positions);
      }
      this.#known.set(groupId, topics);
    }
  }

  async #read(groupId: string, topicId: string, partition: number): Promise<GroupPosition | undefined> {
    const summary = await this.#shares.persister.readSummary({ groupId, topicId, partition });
    if (summary.errorCode !== ErrorCode.NONE) return undefined;
    const { startOffset, deliveryCompleteCount } = summary;
    if (startOffset >= 0)
      return { ...UNKNOWN, topicId, offset: startOffset, completed: Math.max(0, deliveryCompleteCount) };
    // The group has not fetched from the partition yet.
    const startsAt = this.#shares.getConfig(groupId).autoOffsetReset === 'earliest' ? 'earliest' : 'latest';
    return { ...UNKNOWN, topicId, offset: 0, startsAt };
  }
}
