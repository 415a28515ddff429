// The server-side partition assignors of consumer groups: `uniform` (the default) and `range`.
//
// As in Kafka 4.3, they are not rack-aware. A rack change still triggers a new assignment, because racks are
// part of the topic metadata hash that the group uses to detect changes.
//
// The `uniform` assignor balances partition counts as far as subscriptions allow, and otherwise keeps
// existing assignments.
//
// It balances one topic at a time by "water-filling". The topic's partitions go to the subscribers with the
// lowest total load first, which raises those subscribers to a common level. Rounds over all topics repeat
// until no partition moves.
//
//      partitions      ~~~~~~~~~~~~~~~~   level
//                      |    |####|    |   this topic
//                      |####|####|####|
//                      +----+####+####+   other topics
//                        a    b    c
import type { TargetPartitions } from '../member-partitions.ts';

const compare = (left: string, right: string): number => (left < right ? -1 : left > right ? 1 : 0);

/**
 * The maximum number of balancing rounds of the `uniform` assignor. If members have different subscriptions,
 * the moves of one round can make further moves possible in the next round. Two or three rounds usually
 * suffice.
 */
const MAX_ROUNDS = 16;

/** The assignor's view of a member. */
export interface MemberSubscription {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  /** IDs of the subscribed topics that exist. */
  readonly topicIds: ReadonlySet<string>;
  /** The member's previous target assignment. */
  readonly current: TargetPartitions;
}

/** Returns the target assignment by member ID. Every partition of every subscribed topic is assigned. */
export type Assignor = (
  members: readonly MemberSubscription[],
  partitionCount: (topicId: string) => number,
) => ReadonlyMap<string, TargetPartitions>;

export type AssignorName = 'uniform' | 'range';

export const ASSIGNORS: Readonly<Record<AssignorName, Assignor>> = {
  uniform: assignUniformly,
  range: assignRanges,
};

/**
 * The `range` assignor. Splits each topic's partitions into one contiguous range per subscriber, in member
 * order. Topics with equal partition counts are split identically, which allows co-partitioned joins.
 */
function assignRanges(
  members: readonly MemberSubscription[],
  partitionCount: (topicId: string) => number,
): ReadonlyMap<string, TargetPartitions> {
  const sorted = members.toSorted(byInstanceThenId);
  const subscribers = new Map<string, number>();
  for (const { topicIds } of sorted)
    for (const topicId of topicIds) subscribers.set(topicId, (subscribers.get(topicId) ?? 0) + 1);
  /**
   * For each topic, the number of subscribers that already have their range, and the first partition of the
   * next range.
   */
  const progressByTopic = new Map<string, { members: number; next: number }>();
  return new Map(
    sorted.map(({ memberId, topicIds }) => {
      const target = new Map<string, ReadonlySet<number>>();
      for (const topicId of topicIds) {
        const total = partitionCount(topicId);
        const subscriberCount = subscribers.get(topicId) ?? 1;
        const progress = progressByTopic.get(topicId) ?? { members: 0, next: 0 };
        const size =
          Math.floor(total / subscriberCount) + (progress.members < total % subscriberCount ? 1 : 0);
        if (size > 0)
          target.set(topicId, new Set(Array.from({ length: size }, (_, index) => progress.next + index)));
        progressByTopic.set(topicId, { members: progress.members + 1, next: progress.next + size });
      }
      return [memberId, target];
    }),
  );
}

/**
 * Sorts static members first, by instance ID, which is stable across restarts. Dynamic members follow, by
 * member ID.
 */
function byInstanceThenId(left: MemberSubscription, right: MemberSubscription): number {
  if (left.groupInstanceId === null && right.groupInstanceId === null)
    return compare(left.memberId, right.memberId);
  if (left.groupInstanceId === null) return 1;
  return right.groupInstanceId === null ? -1 : compare(left.groupInstanceId, right.groupInstanceId);
}

interface MemberLoad {
  readonly memberId: string;
  /** The number of assigned partitions across all topics. */
  load: number;
  readonly byTopic: Map<string, Set<number>>;
}

function assignUniformly(
  members: readonly MemberSubscription[],
  partitionCount: (topicId: string) => number,
): ReadonlyMap<string, TargetPartitions> {
  const loads: MemberLoad[] = [];
  const subscribers = new Map<string, MemberLoad[]>();
  for (const member of members.toSorted((left, right) => (left.memberId < right.memberId ? -1 : 1))) {
    const memberLoad: MemberLoad = { memberId: member.memberId, load: 0, byTopic: new Map() };
    loads.push(memberLoad);
    for (const topicId of member.topicIds) {
      const total = partitionCount(topicId);
      const current = [...(member.current.get(topicId) ?? [])].toSorted((left, right) => left - right);
      const kept = new Set(current.filter((partition) => partition < total));
      memberLoad.byTopic.set(topicId, kept);
      memberLoad.load += kept.size;
      const others = subscribers.get(topicId);
      if (others === undefined) subscribers.set(topicId, [memberLoad]);
      else others.push(memberLoad);
    }
  }
  // Assign the topics with the fewest subscribers first, because they are the most constrained.
  const topics = [...subscribers].toSorted(
    ([leftId, left], [rightId, right]) => left.length - right.length || (leftId < rightId ? -1 : 1),
  );
  for (let round = 0; round < MAX_ROUNDS; round++) {
    let moved = false;
    for (const [topicId, topicSubscribers] of topics)
      moved = balanceTopic(topicId, topicSubscribers, partitionCount(topicId)) || moved;
    if (!moved) break;
  }
  return new Map(
    loads.map(({ memberId, byTopic }) => [
      memberId,
      new Map([...byTopic].filter(([, partitions]) => partitions.size > 0)),
    ]),
  );
}

/** Balances one topic across its subscribers. Returns true if any partition got a new owner. */
function balanceTopic(topicId: string, topicSubscribers: readonly MemberLoad[], total: number): boolean {
  const quotas = computeQuotas(topicId, topicSubscribers, total);
  const free = new Set(Array.from({ length: total }, (_, partition) => partition));
  for (const [index, memberLoad] of topicSubscribers.entries()) {
    const owned = memberLoad.byTopic.get(topicId) ?? new Set<number>();
    // As in Kafka, a member that owns more partitions than its quota (see `computeQuotas`) keeps the
    // lowest-numbered ones.
    let kept = 0;
    for (const partition of owned) {
      // The input can list a partition under two members while the partition is being moved. Only the first
      // member keeps it.
      if (kept < (quotas[index] ?? 0) && free.delete(partition)) kept++;
      else {
        owned.delete(partition);
        memberLoad.load--;
      }
    }
  }
  if (free.size === 0) return false;
  const unassigned = free.values();
  for (const [index, memberLoad] of topicSubscribers.entries()) {
    const owned = memberLoad.byTopic.get(topicId);
    const missing = (quotas[index] ?? 0) - (owned?.size ?? 0);
    for (const partition of unassigned.take(Math.max(0, missing))) owned?.add(partition);
    memberLoad.load += Math.max(0, missing);
  }
  return true;
}

/**
 * Computes each subscriber's quota: the number of the topic's partitions that the subscriber should own. If
 * the partitions do not divide evenly, the leftover partitions go first to subscribers that would otherwise
 * lose a partition that they already own.
 */
function computeQuotas(topicId: string, topicSubscribers: readonly MemberLoad[], total: number): number[] {
  const owned = topicSubscribers.map((memberLoad) => memberLoad.byTopic.get(topicId)?.size ?? 0);
  const baseLoads = topicSubscribers.map((memberLoad, index) => memberLoad.load - (owned[index] ?? 0));
  const sorted = baseLoads.toSorted((left, right) => left - right);
  let remaining = total;
  let filledCount = 1;
  let level = sorted[0] ?? 0;
  // A subscriber's base load is the number of partitions that it owns in other topics. `level` is the total
  // load that the `filledCount` least loaded subscribers are raised to. Raise `level` to the next higher base
  // load while enough of this topic's partitions remain.
  while (filledCount < sorted.length && remaining >= ((sorted[filledCount] ?? 0) - level) * filledCount) {
    remaining -= ((sorted[filledCount] ?? 0) - level) * filledCount;
    level = sorted[filledCount] ?? 0;
    filledCount++;
  }
  level += Math.floor(remaining / filledCount);
  let remainder = remaining % filledCount;
  const quotas = baseLoads.map((base) => Math.max(0, level - base));
  const candidates = baseLoads
    .map((_, index) => index)
    .filter((index) => (baseLoads[index] ?? 0) <= level)
    .toSorted((left, right) => surplus(right) - surplus(left) || left - right);
  function surplus(index: number): number {
    return (owned[index] ?? 0) > (quotas[index] ?? 0) ? 1 : 0;
  }
  for (const index of candidates) {
    if (remainder === 0) break;
    quotas[index] = (quotas[index] ?? 0) + 1;
    remainder--;
  }
  return quotas;
}
