// Sticky assignment for members with different subscriptions.
//
//   1. Members keep the partitions of topics that they still subscribe to, unless the rack does not match.
//   2. Remaining partitions, most constrained first, go to the least loaded subscriber, preferably
//      rack-local.
//   3. A partition moves while its owner has at least two more than another subscriber. Previously unowned
//      partitions are tried first.
//
// Step 3 terminates because each move lowers the sum of squared loads. The result is balanced by the Java
// assignor's definition, but may differ from Java's result.

import type { TopicPartition } from '../../../record.ts';
import { PartitionSet, byTopicAndPartition, partitionKey } from '../partition-set.ts';
import type { GroupAssignment, GroupTopics, MemberSubscription } from './assignor.ts';
import { MemberRacks } from './member-racks.ts';
import type { PreviousOwners } from './previous-owners.ts';

export function assignMixed(
  topics: GroupTopics,
  members: readonly MemberSubscription[],
  previous: PreviousOwners,
): GroupAssignment {
  return new MixedSticky(topics, members, previous).assign();
}

class MixedSticky {
  readonly #topics: GroupTopics;
  readonly #racks: MemberRacks;
  readonly #previous: PreviousOwners;
  /** The sorted member ids that subscribe to each topic. */
  readonly #subscribers = new Map<string, string[]>();
  readonly #sizes = new Map<string, number>();
  readonly #owners = new Map<string, string>();
  readonly #retained = new PartitionSet();

  constructor(topics: GroupTopics, members: readonly MemberSubscription[], previous: PreviousOwners) {
    this.#topics = topics;
    this.#racks = new MemberRacks(topics, members);
    this.#previous = previous;
    for (const { memberId, topics: subscribed } of members.toSorted((a, b) =>
      a.memberId < b.memberId ? -1 : 1,
    )) {
      this.#sizes.set(memberId, 0);
      for (const topic of new Set(subscribed)) {
        const subscribers = this.#subscribers.get(topic);
        if (subscribers === undefined) this.#subscribers.set(topic, [memberId]);
        else subscribers.push(memberId);
      }
    }
  }

  assign(): GroupAssignment {
    for (const [memberId, owned] of this.#previous.owned) {
      for (const partition of owned) this.#keep(memberId, partition);
    }
    const all = this.#mostConstrainedFirst();
    const unowned = all.filter((partition) => !this.#retained.has(partition));
    for (const partition of unowned) {
      const subscribers = this.#subscribers.get(partition.topic)!;
      const rackLocal = subscribers.filter((memberId) => this.#racks.isRackLocal(memberId, partition));
      this.#move(partition, this.#leastLoaded(rackLocal.length > 0 ? rackLocal : subscribers));
    }
    this.#balance(unowned);
    this.#balance(all);
    const assignment: GroupAssignment = new Map([...this.#sizes.keys()].map((memberId) => [memberId, []]));
    for (const partition of all.toSorted(byTopicAndPartition)) {
      assignment.get(this.#owners.get(partitionKey(partition))!)!.push(partition);
    }
    return assignment;
  }

  #keep(memberId: string, partition: TopicPartition): void {
    const exists = partition.partition < (this.#topics.get(partition.topic)?.length ?? 0);
    const isSubscribed = this.#subscribers.get(partition.topic)?.includes(memberId) === true;
    if (!exists || !isSubscribed || this.#racks.isRackMismatch(memberId, partition)) return;
    this.#move(partition, memberId);
    this.#retained.add(partition);
  }

  #mostConstrainedFirst(): TopicPartition[] {
    const all: TopicPartition[] = [];
    for (const [topic, racks] of this.#topics) {
      if (!this.#subscribers.has(topic)) continue;
      for (const partition of racks.keys()) all.push({ topic, partition });
    }
    const subscribers = (partition: TopicPartition): number => this.#subscribers.get(partition.topic)!.length;
    return all.sort((a, b) => subscribers(a) - subscribers(b) || byTopicAndPartition(a, b));
  }

  #balance(partitions: readonly TopicPartition[]): void {
    for (let moved = true; moved;) {
      moved = false;
      for (const partition of partitions) {
        const owner = this.#owners.get(partitionKey(partition))!;
        const size = this.#sizes.get(owner)!;
        const better = this.#subscribers
          .get(partition.topic)!
          .filter((subscriber) => this.#sizes.get(subscriber)! + 1 < size);
        if (better.length === 0) continue;
        const rackLocal = this.#racks.isRackLocal(owner, partition)
          ? better.filter((subscriber) => this.#racks.isRackLocal(subscriber, partition))
          : [];
        this.#move(partition, this.#leastLoaded(rackLocal.length > 0 ? rackLocal : better));
        moved = true;
      }
    }
  }

  #leastLoaded(memberIds: readonly string[]): string {
    return memberIds.reduce((best, candidate) => (this.#sizes.get(candidate)! < this.#sizes.get(best)! ? candidate : best));
  }

  #move(partition: TopicPartition, to: string): void {
    const key = partitionKey(partition);
    const from = this.#owners.get(key);
    if (from !== undefined) this.#sizes.set(from, this.#sizes.get(from)! - 1);
    this.#sizes.set(to, this.#sizes.get(to)! + 1);
    this.#owners.set(key, to);
  }
}
