// The `simple` assignor for share groups, as in Kafka.
//
// Every partition gets the same number of members, which is more than one if there are more members than
// partitions. Members get equal numbers of partitions and keep existing assignments where possible.
import { DeadlineQueue } from '../../deadline-queue.ts';
import type { TargetPartitions } from '../consumer/member-partitions.ts';

export interface ShareSubscriber {
  readonly memberId: string;
  readonly topicIds: ReadonlySet<string>;
  readonly current: TargetPartitions;
}

interface PartitionLoad {
  readonly topicId: string;
  readonly partition: number;
  memberCount: number;
}

export function assignShares(
  members: readonly ShareSubscriber[],
  partitions: ReadonlyMap<string, Iterable<number>>,
): ReadonlyMap<string, TargetPartitions> {
  const loads: PartitionLoad[] = [];
  for (const [topicId, numbers] of partitions)
    for (const partition of numbers) loads.push({ topicId, partition, memberCount: 0 });
  const membersPerPartition = Math.ceil(members.length / Math.max(1, loads.length));
  const partitionsPerMember = Math.ceil((loads.length * membersPerPartition) / Math.max(1, members.length));
  const assigned = new Map(members.map(({ memberId }) => [memberId, new Map<string, Set<number>>()]));
  /** A min-heap of members by their number of partitions. */
  const sizes = new DeadlineQueue<ShareSubscriber>();
  for (const member of members) sizes.set(member, 0);
  const assignedCount = (member: ShareSubscriber): number => sizes.get(member) ?? 0;
  const assign = (member: ShareSubscriber, load: PartitionLoad): void => {
    const byTopic = assigned.get(member.memberId) as Map<string, Set<number>>;
    byTopic.set(load.topicId, (byTopic.get(load.topicId) ?? new Set()).add(load.partition));
    sizes.set(member, assignedCount(member) + 1);
    load.memberCount++;
  };
  const canAssign = ({ memberId, topicIds }: ShareSubscriber, { topicId, partition }: PartitionLoad): boolean =>
    topicIds.has(topicId) && assigned.get(memberId)?.get(topicId)?.has(partition) !== true;
  for (const member of members)
    for (const load of loads) {
      if (member.current.get(load.topicId)?.has(load.partition) !== true) continue;
      const isWithinQuota = assignedCount(member) < partitionsPerMember && load.memberCount < membersPerPartition;
      if (isWithinQuota && canAssign(member, load)) assign(member, load);
    }
  const assignToLeastLoaded = (load: PartitionLoad): boolean => {
    const skipped = new Map<ShareSubscriber, number>();
    let leastLoaded = sizes.earliest()?.key;
    while (leastLoaded !== undefined && !canAssign(leastLoaded, load)) {
      skipped.set(leastLoaded, assignedCount(leastLoaded));
      sizes.delete(leastLoaded);
      leastLoaded = sizes.earliest()?.key;
    }
    for (const [member, size] of skipped) sizes.set(member, size);
    if (leastLoaded !== undefined) assign(leastLoaded, load);
    return leastLoaded !== undefined;
  };
  for (const load of loads) while (load.memberCount < membersPerPartition && assignToLeastLoaded(load));
  // A member can still be empty, because the others kept all partitions or subscriptions differ.
  for (const member of members.filter((candidate) => assignedCount(candidate) === 0)) {
    let leastLoaded: PartitionLoad | undefined;
    for (const load of loads)
      if (canAssign(member, load) && load.memberCount < (leastLoaded?.memberCount ?? Infinity)) leastLoaded = load;
    if (leastLoaded !== undefined) assign(member, leastLoaded);
  }
  return assigned;
}
