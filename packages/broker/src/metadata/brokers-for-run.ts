// Reassigns partition leadership when the set of live brokers changes: a process starts, stops or loses its
// lease. All brokers share the same storage, so any broker can lead any partition.
//
// - If the leader is still live, it stays, unless the preferred leader is back and below its target count.
// - If the leader is gone, the live replica that leads the fewest partitions takes over.
// - If no replica is live, the partition is placed again.
// - A new broker below its target count takes partitions from the busiest brokers. One above it gives some
//   away.
// - Replicas leave the ISR while their broker is down and rejoin when it returns.
//
// Only new brokers trigger balancing. A placement chosen by an administrator is kept as long as the brokers
// do not change.
//
// Invariant: the leader epoch increases when the leader changes, and also when the same broker id returns
// after being absent. This fences in-flight writes of its previous process.
import type { MetadataChange } from '../image/change.ts';
import type { BrokerImage, MetadataImage, PartitionImage } from '../image/image.ts';
import { LeaderBalancer, withPreferredLeader, type LeaderAssignment } from './leader-shares.ts';
import { interleaveRacks, chooseReplicas } from './replica-placement.ts';

export interface MembershipChangeOptions {
  /**
   * `auto.leader.rebalance.enable`: restores returning preferred leaders and balances `newcomers`. Default:
   * true.
   */
  readonly rebalance?: boolean;
  /** The brokers to balance. Default: those that are not yet in the image. */
  readonly newcomers?: readonly number[];
}

/**
 * Returns the changes that make `brokers` the live brokers of the image and reassign leadership accordingly.
 */
export function planMembershipChange(
  image: MetadataImage,
  brokers: readonly BrokerImage[],
  options: MembershipChangeOptions = {},
): MetadataChange[] {
  const changes: MetadataChange[] = [{ kind: 'brokers-set', brokers }];
  // With no live broker, keep the recorded leaders. The next broker to start takes over from them.
  if (brokers.length === 0) return changes;
  const assignments = assignLeaders(image, brokers, options);
  const liveIds = new Set(brokers.map(({ id }) => id));
  for (const { topic, index, before, leader, replicas } of assignments) {
    const sameLeader = leader === before.leader && image.brokers.has(leader);
    const leaderEpoch = before.leaderEpoch + (sameLeader ? 0 : 1);
    const state = { leader, leaderEpoch, replicas, isr: replicas.filter((id) => liveIds.has(id)) };
    if (!sameState(state, before)) {
      changes.push({ kind: 'partition-changed', topic, partition: index, state });
    }
  }
  return changes;
}

function assignLeaders(
  image: MetadataImage,
  brokers: readonly BrokerImage[],
  { rebalance = true, newcomers }: MembershipChangeOptions,
): readonly LeaderAssignment[] {
  const rackOrder = interleaveRacks(brokers);
  const total = [...image.topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0);
  const balancer = new LeaderBalancer(brokers, total);
  const assignments: LeaderAssignment[] = [];
  const orphans: LeaderAssignment[] = [];
  for (const { name, partitions } of image.topics.values()) {
    for (const [index, before] of partitions.entries()) {
      const leader = findRetainedLeader(before, balancer, rebalance);
      // If the preferred leader is live but does not lead, make the current leader the preferred one.
      const makePreferred = rebalance && leader !== undefined && balancer.has(before.replicas[0] as number);
      const replicas = makePreferred ? withPreferredLeader(before.replicas, leader) : before.replicas;
      const assignment = { topic: name, index, before, leader: leader ?? -1, replicas };
      assignments.push(assignment);
      if (leader === undefined) orphans.push(assignment);
      else balancer.add(name, leader);
    }
  }
  for (const orphan of orphans) {
    const liveReplicas = orphan.replicas.filter((id) => balancer.has(id));
    orphan.leader = balancer.choose(orphan.topic, liveReplicas.length > 0 ? liveReplicas : rackOrder.map(({ id }) => id));
    if (liveReplicas.length === 0) {
      const count = Math.min(orphan.replicas.length, brokers.length);
      // With too few live brokers, absent ones stay in the replica list until replica-healer.ts replaces
      // them.
      const absent = orphan.replicas.slice(count);
      orphan.replicas = [...chooseReplicas(rackOrder, orphan.leader, orphan.index, count), ...absent];
    }
    balancer.add(orphan.topic, orphan.leader);
  }
  if (!rebalance) return assignments;
  const liveIds = brokers.map(({ id }) => id);
  balancer.rebalance(
    liveIds.filter((id) => newcomers?.includes(id) ?? !image.brokers.has(id)),
    assignments,
  );
  return assignments;
}

/**
 * Returns the preferred or current leader if one of them can lead, or undefined if a new leader must be
 * chosen.
 */
function findRetainedLeader(
  { leader, replicas }: PartitionImage,
  balancer: LeaderBalancer,
  rebalance: boolean,
): number | undefined {
  const preferred = replicas[0] as number;
  const leaderIsLive = balancer.has(leader) && replicas.includes(leader);
  const restorePreferred = rebalance && !balancer.isFull(preferred);
  if (balancer.has(preferred) && (restorePreferred || !leaderIsLive)) return preferred;
  return leaderIsLive ? leader : undefined;
}

function sameState(a: PartitionImage, b: PartitionImage): boolean {
  return a.leaderEpoch === b.leaderEpoch && sameIds(a.replicas, b.replicas) && sameIds(a.isr, b.isr);
}

function sameIds(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index]);
}
