// Who leads what once the brokers of the cluster are others: a process starts or stops, or was not heard of. All of them read and write the same data, so
// any may lead any partition.
//
//   a partition whose leader goes on               -> stays with it, unless its preferred leader is back and has not got its share yet
//   whose leader is gone                           -> is led by that replica which leads least
//   none of whose replicas is there                -> is placed anew
//   a broker that has just come leads less than its share  -> gets partitions from those that lead most, more than its share -> gives some away
//   replicas that are gone                         -> leave the isr, and come back into it with their broker
//
// Who has just come is the only one that balance is made for: where an administrator has put a partition it stays while brokers stay.
//
// Must stay true: the leader epoch grows when another leads, and also when the same broker does that was not there before: what its former process has
// under way must not count.
import type { MetadataChange } from '../image/change.ts';
import type { BrokerImage, MetadataImage, PartitionImage } from '../image/image.ts';
import { LeaderShares, ledFirst, type Led } from './leader-shares.ts';
import { alternatingRacks, replicasLedBy } from './replica-placement.ts';

export interface BrokersForRunOptions {
  /** `auto.leader.rebalance.enable`: preferred leaders that are back lead again, and `newcomers` get their share. Default true. */
  readonly rebalance?: boolean;
  /** Default: the brokers that are not in the image yet. */
  readonly newcomers?: readonly number[];
}

/** The changes that make `brokers` the brokers of the image. */
export function brokersForRun(
  image: MetadataImage,
  brokers: readonly BrokerImage[],
  options: BrokersForRunOptions = {},
): MetadataChange[] {
  const changes: MetadataChange[] = [{ kind: 'brokers-set', brokers }];
  // Nobody is there to lead. Who comes next takes over from whoever led last.
  if (brokers.length === 0) return changes;
  const led = leadersAmong(image, brokers, options);
  const present = new Set(brokers.map(({ id }) => id));
  for (const { topic, index, before, leader, replicas } of led) {
    const goesOn = leader === before.leader && image.brokers.has(leader);
    const leaderEpoch = before.leaderEpoch + (goesOn ? 0 : 1);
    const state = { leader, leaderEpoch, replicas, isr: replicas.filter((id) => present.has(id)) };
    if (!sameState(state, before)) {
      changes.push({ kind: 'partition-changed', topic, partition: index, state });
    }
  }
  return changes;
}

function leadersAmong(
  image: MetadataImage,
  brokers: readonly BrokerImage[],
  { rebalance = true, newcomers }: BrokersForRunOptions,
): readonly Led[] {
  const inOrder = alternatingRacks(brokers);
  const total = [...image.topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0);
  const shares = new LeaderShares(brokers, total);
  const led: Led[] = [];
  const orphans: Led[] = [];
  for (const { name, partitions } of image.topics.values()) {
    for (const [index, before] of partitions.entries()) {
      const leader = remainingLeader(before, shares, rebalance);
      // Its preferred leader is there, and leads enough: it is that no longer.
      const settles = rebalance && leader !== undefined && shares.has(before.replicas[0] as number);
      const replicas = settles ? ledFirst(before.replicas, leader) : before.replicas;
      const one = { topic: name, index, before, leader: leader ?? -1, replicas };
      led.push(one);
      if (leader === undefined) orphans.push(one);
      else shares.add(name, leader);
    }
  }
  for (const orphan of orphans) {
    const there = orphan.replicas.filter((id) => shares.has(id));
    orphan.leader = shares.choose(orphan.topic, there.length > 0 ? there : inOrder.map(({ id }) => id));
    if (there.length === 0) {
      const count = Math.min(orphan.replicas.length, brokers.length);
      // With too few brokers, absent ones keep the remaining places until replica-healer.ts fills them.
      const absent = orphan.replicas.slice(count);
      orphan.replicas = [...replicasLedBy(inOrder, orphan.leader, orphan.index, count), ...absent];
    }
    shares.add(orphan.topic, orphan.leader);
  }
  if (!rebalance) return led;
  const present = brokers.map(({ id }) => id);
  shares.giveTo(
    present.filter((id) => newcomers?.includes(id) ?? !image.brokers.has(id)),
    led,
  );
  return led;
}

/** Who leads without being chosen. */
function remainingLeader(
  { leader, replicas }: PartitionImage,
  shares: LeaderShares,
  rebalance: boolean,
): number | undefined {
  const preferred = replicas[0] as number;
  const leaderIsThere = shares.has(leader) && replicas.includes(leader);
  const leadsAgain = rebalance && !shares.isFull(preferred);
  if (shares.has(preferred) && (leadsAgain || !leaderIsThere)) return preferred;
  return leaderIsThere ? leader : undefined;
}

function sameState(a: PartitionImage, b: PartitionImage): boolean {
  return a.leaderEpoch === b.leaderEpoch && sameIds(a.replicas, b.replicas) && sameIds(a.isr, b.isr);
}

function sameIds(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index]);
}
