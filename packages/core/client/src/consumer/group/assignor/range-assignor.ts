// The `range` assignor. It splits each topic into consecutive ranges, one per subscriber. If the split is
// uneven, the first members get one extra partition. For topics with equal partition counts and the same
// subscribers (co-partitioned topics), the same partition number therefore goes to the same member.
//
// With racks (KIP-881), a first pass assigns partitions to members in a replica's rack, up to each member's
// quota. Co-partitioned topics are assigned together in this pass. The remaining partitions are assigned
// without regard to racks.

import {
  byInstanceThenMember,
  useRackAwareAssignment,
  memberRack,
  type Assignor,
  type GroupAssignment,
  type GroupTopics,
  type MemberSubscription,
} from './assignor.ts';
import { byTopicAndPartition } from '../partition-set.ts';

export const rangeAssignor: Assignor = {
  name: 'range',
  cooperative: false,
  userData: () => null,
  assign: assignRanges,
};

function assignRanges(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment {
  const assignment: GroupAssignment = new Map(members.map((member) => [member.memberId, []]));
  const sorted = members.toSorted(byInstanceThenMember);
  const states: TopicAssignmentState[] = [];
  for (const [topic, racks] of topics) {
    const subscribers = sorted.filter((member) => member.topics.includes(topic));
    if (racks.length > 0 && subscribers.length > 0)
      states.push(new TopicAssignmentState(topic, racks, subscribers));
  }
  if (states.some((state) => state.rackAware)) {
    for (const copartitioned of groupCopartitioned(states)) {
      if (copartitioned.length > 1) assignCopartitioned(copartitioned);
      else if (copartitioned[0]!.rackAware)
        copartitioned[0]!.assignRanges((subscriber, partition) =>
          copartitioned[0]!.isRackLocal(subscriber, partition),
        );
    }
  }
  for (const state of states) {
    state.assignRanges(() => true);
    for (const [partition, memberId] of state.owners.entries()) {
      assignment.get(memberId!)!.push({ topic: state.topic, partition });
    }
  }
  for (const partitions of assignment.values()) partitions.sort(byTopicAndPartition);
  return assignment;
}

/** The assignment state of one topic. */
class TopicAssignmentState {
  readonly topic: string;
  readonly subscribers: readonly MemberSubscription[];
  readonly rackAware: boolean;
  /**
   * Encodes the subscribers, their racks and, if any subscriber has a rack, the partition count. The
   * rack-aware pass assigns topics with equal keys together.
   */
  readonly groupingKey: string;
  /** The owner of each partition, or undefined while it is unassigned. */
  readonly owners: (string | undefined)[];
  readonly #racks: readonly ReadonlySet<string>[];
  readonly #assignedCount = new Map<string, number>();
  readonly #minQuota: number;
  /** The number of subscribers that can still get one extra partition on top of `#minQuota`. */
  #extraCount: number;

  constructor(
    topic: string,
    racks: readonly (readonly string[])[],
    subscribers: readonly MemberSubscription[],
  ) {
    this.topic = topic;
    this.subscribers = subscribers;
    this.owners = Array.from({ length: racks.length });
    this.#racks = racks.map((replicaRacks) => new Set(replicaRacks));
    this.#minQuota = Math.floor(racks.length / subscribers.length);
    this.#extraCount = racks.length % subscribers.length;
    const subscriberRacks = new Set(subscribers.map(memberRack).filter((rack) => rack !== undefined));
    this.rackAware = useRackAwareAssignment(subscriberRacks, racks);
    this.groupingKey = JSON.stringify([
      subscriberRacks.size === 0 ? 0 : racks.length,
      subscribers.map((subscriber) => [subscriber.memberId, memberRack(subscriber) ?? null]),
    ]);
  }

  /**
   * Whether the partition has a replica in the subscriber's rack. Also true if the subscriber has no rack.
   */
  isRackLocal(subscriber: MemberSubscription, partition: number): boolean {
    const rack = memberRack(subscriber);
    return rack === undefined || this.#racks[partition]!.has(rack);
  }

  remainingQuota(subscriber: MemberSubscription): number {
    const assignedCount = this.#assignedCount.get(subscriber.memberId) ?? 0;
    return Math.max(0, this.#minQuota + (this.#extraCount > 0 ? 1 : 0) - assignedCount);
  }

  assign(subscriber: MemberSubscription, partitions: readonly number[]): void {
    if (partitions.length === 0) return;
    for (const partition of partitions) this.owners[partition] = subscriber.memberId;
    const assignedCount = (this.#assignedCount.get(subscriber.memberId) ?? 0) + partitions.length;
    this.#assignedCount.set(subscriber.memberId, assignedCount);
    if (assignedCount > this.#minQuota) this.#extraCount--;
  }

  assignRanges(isEligible: (subscriber: MemberSubscription, partition: number) => boolean): void {
    for (const subscriber of this.subscribers) {
      const range: number[] = [];
      const quota = this.remainingQuota(subscriber);
      for (const [partition, owner] of this.owners.entries()) {
        if (range.length === quota) break;
        if (owner === undefined && isEligible(subscriber, partition)) range.push(partition);
      }
      this.assign(subscriber, range);
    }
  }
}

function groupCopartitioned(states: readonly TopicAssignmentState[]): TopicAssignmentState[][] {
  return [...Map.groupBy(states, (state) => state.groupingKey).values()];
}

/**
 * For each partition number, assigns that partition of all these topics to the same subscriber. The
 * subscriber must be rack-local to all of these partitions and have quota left.
 */
function assignCopartitioned(states: readonly TopicAssignmentState[]): void {
  const first = states[0]!;
  if (first.subscribers.every((subscriber) => memberRack(subscriber) === undefined)) return;
  const remaining = new Set(first.subscribers);
  for (const partition of first.owners.keys()) {
    const subscriber = [...remaining].find((candidate) =>
      states.every((state) => state.isRackLocal(candidate, partition) && state.remainingQuota(candidate) > 0),
    );
    if (subscriber === undefined) continue;
    for (const state of states) state.assign(subscriber, [partition]);
    if (states.every((state) => state.remainingQuota(subscriber) === 0)) remaining.delete(subscriber);
    if (remaining.size === 0) break;
  }
}
