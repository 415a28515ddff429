// The `uniform` assignor balances partition counts as far as subscriptions allow, and otherwise keeps
// existing assignments.
//
// It uses water-filling, one topic at a time. Subscribers with the fewest partitions of other topics get the
// most of this one. Rounds repeat until no partition moves.
//
//      partitions      ~~~~~~~~~~~~~~~~   level
//                      |    |####|    |   this topic
//                      |####|####|####|
//                      +----+####+####+   other topics
//                        a    b    c
import type { Subscriber } from './assignor.ts';
import type { TargetPartitions } from './member-partitions.ts';

/**
 * With different subscriptions, one round can enable moves in the next. Two or three rounds usually suffice.
 */
const MAX_ROUNDS = 16;

interface Share {
  readonly memberId: string;
  /** The number of assigned partitions across all topics. */
  load: number;
  readonly byTopic: Map<string, Set<number>>;
}

export function assignUniformly(
  members: readonly Subscriber[],
  partitionsOf: (topicId: string) => number,
): ReadonlyMap<string, TargetPartitions> {
  const shares: Share[] = [];
  const subscribers = new Map<string, Share[]>();
  for (const member of members.toSorted((left, right) => (left.memberId < right.memberId ? -1 : 1))) {
    const share: Share = { memberId: member.memberId, load: 0, byTopic: new Map() };
    shares.push(share);
    for (const topicId of member.topicIds) {
      const total = partitionsOf(topicId);
      const current = [...(member.current.get(topicId) ?? [])].toSorted((left, right) => left - right);
      const kept = new Set(current.filter((partition) => partition < total));
      share.byTopic.set(topicId, kept);
      share.load += kept.size;
      const others = subscribers.get(topicId);
      if (others === undefined) subscribers.set(topicId, [share]);
      else others.push(share);
    }
  }
  // Assign the most constrained topics, those with the fewest subscribers, first.
  const topics = [...subscribers].toSorted(
    ([leftId, left], [rightId, right]) => left.length - right.length || (leftId < rightId ? -1 : 1),
  );
  for (let round = 0; round < MAX_ROUNDS; round++) {
    let moved = false;
    for (const [topicId, sharers] of topics) moved = level(topicId, sharers, partitionsOf(topicId)) || moved;
    if (!moved) break;
  }
  return new Map(
    shares.map(({ memberId, byTopic }) => [
      memberId,
      new Map([...byTopic].filter(([, partitions]) => partitions.size > 0)),
    ]),
  );
}

/** Balances one topic across its subscribers. Returns true if any partition got a new owner. */
function level(topicId: string, sharers: readonly Share[], total: number): boolean {
  const wanted = quotas(topicId, sharers, total);
  const free = new Set(Array.from({ length: total }, (_, partition) => partition));
  for (const [at, share] of sharers.entries()) {
    const own = share.byTopic.get(topicId) ?? new Set<number>();
    // As in Kafka, a member above its quota keeps its lowest partitions.
    let kept = 0;
    for (const partition of own) {
      // The input can list a partition under two members while it is being moved. Only the first keeps it.
      if (kept < (wanted[at] ?? 0) && free.delete(partition)) kept++;
      else {
        own.delete(partition);
        share.load--;
      }
    }
  }
  if (free.size === 0) return false;
  const left = free.values();
  for (const [at, share] of sharers.entries()) {
    const own = share.byTopic.get(topicId);
    const missing = (wanted[at] ?? 0) - (own?.size ?? 0);
    for (const partition of left.take(Math.max(0, missing))) own?.add(partition);
    share.load += Math.max(0, missing);
  }
  return true;
}

/** Computes each subscriber's partition count for the topic. The remainder goes to current owners first. */
function quotas(topicId: string, sharers: readonly Share[], total: number): number[] {
  const own = sharers.map((share) => share.byTopic.get(topicId)?.size ?? 0);
  const ground = sharers.map((share, at) => share.load - (own[at] ?? 0));
  const sorted = ground.toSorted((left, right) => left - right);
  let water = total;
  let among = 1;
  let height = sorted[0] ?? 0;
  // Raise the level to the next higher base load while enough partitions remain.
  while (among < sorted.length && water >= ((sorted[among] ?? 0) - height) * among) {
    water -= ((sorted[among] ?? 0) - height) * among;
    height = sorted[among] ?? 0;
    among++;
  }
  height += Math.floor(water / among);
  let leftOver = water % among;
  const wanted = ground.map((base) => Math.max(0, height - base));
  const takers = ground
    .map((_, at) => at)
    .filter((at) => (ground[at] ?? 0) <= height)
    .toSorted((left, right) => surplus(right) - surplus(left) || left - right);
  function surplus(at: number): number {
    return (own[at] ?? 0) > (wanted[at] ?? 0) ? 1 : 0;
  }
  for (const at of takers) {
    if (leftOver === 0) break;
    wanted[at] = (wanted[at] ?? 0) + 1;
    leftOver--;
  }
  return wanted;
}
