import type { MemberSubscription } from './assignor.ts';
import type { TargetPartitions } from './member-partitions.ts';

/**
 * The `range` assignor. Splits each topic's partitions into one contiguous range per subscriber, in member
 * order. Topics with equal partition counts are split identically, which allows co-partitioned joins.
 */
export function assignRanges(
  members: readonly MemberSubscription[],
  partitionCount: (topicId: string) => number,
): ReadonlyMap<string, TargetPartitions> {
  const sorted = members.toSorted(byInstanceThenId);
  const subscribers = new Map<string, number>();
  for (const { topicIds } of sorted)
    for (const topicId of topicIds) subscribers.set(topicId, (subscribers.get(topicId) ?? 0) + 1);
  /** Per topic, the number of subscribers served so far and the start of the next range. */
  const progressByTopic = new Map<string, { members: number; next: number }>();
  return new Map(
    sorted.map(({ memberId, topicIds }) => {
      const target = new Map<string, ReadonlySet<number>>();
      for (const topicId of topicIds) {
        const total = partitionCount(topicId);
        const subscriberCount = subscribers.get(topicId) ?? 1;
        const progress = progressByTopic.get(topicId) ?? { members: 0, next: 0 };
        const size = Math.floor(total / subscriberCount) + (progress.members < total % subscriberCount ? 1 : 0);
        if (size > 0)
          target.set(topicId, new Set(Array.from({ length: size }, (_, at) => progress.next + at)));
        progressByTopic.set(topicId, { members: progress.members + 1, next: progress.next + size });
      }
      return [memberId, target];
    }),
  );
}

/** Sorts static members first, by instance ID, which is stable across restarts. */
function byInstanceThenId(left: MemberSubscription, right: MemberSubscription): number {
  if (left.groupInstanceId === null && right.groupInstanceId === null)
    return compare(left.memberId, right.memberId);
  if (left.groupInstanceId === null) return 1;
  return right.groupInstanceId === null ? -1 : compare(left.groupInstanceId, right.groupInstanceId);
}

const compare = (left: string, right: string): number => (left < right ? -1 : left > right ? 1 : 0);
