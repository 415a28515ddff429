// Sticky assignment for members with identical subscriptions. Loads differ by at most one, and partitions
// move only when necessary.
//
// Every member gets `minQuota` = floor(partitions / members). The remainder gives some members one extra
// partition.
//
//   1. Members keep their owned partitions up to their quota.
//   2. If the assignment is rack-aware, unassigned partitions go round-robin to rack-local members below
//      quota.
//   3. The rest go round-robin to members below `minQuota`, then one each to members at `minQuota`.
//
// Step 1 visits members in the order of Java's HashMap, so that the same members keep the extra partitions.

import assert from 'node:assert/strict';

import type { TopicPartition } from '../../../record.ts';
import { PartitionSet, byTopicAndPartition, partitionKey } from '../partition-set.ts';
import {
  compareStrings,
  type GroupAssignment,
  type GroupTopics,
  type MemberSubscription,
} from './assignor.ts';
import { MemberRacks } from './member-racks.ts';
import type { PreviousOwners } from './previous-owners.ts';

export interface StickyAssignment {
  readonly assignment: GroupAssignment;
  /** Partitions that another member may still own. They stay unassigned until the next rebalance. */
  readonly moving: PartitionSet;
}

export function assignUniformly(
  topics: GroupTopics,
  members: readonly MemberSubscription[],
  previous: PreviousOwners,
): StickyAssignment {
  return new UniformSticky(topics, members, previous).assign();
}

class UniformSticky {
  readonly #topics: GroupTopics;
  readonly #previous: PreviousOwners;
  readonly #racks: MemberRacks;
  readonly #assignment: GroupAssignment;
  readonly #moving = new PartitionSet();
  /** The previous owners of the partitions that step 1 did not retain. */
  readonly #given = new Map<string, string>();
  readonly #kept = new PartitionSet();
  readonly #least: number;
  readonly #most: number;
  /** How many more members may reach `#maxQuota`. Always 0 if the quotas are equal. */
  #extras: number;
  /** Members with fewer than `#minQuota` partitions. */
  #below: string[] = [];
  /** Members with exactly `#minQuota` partitions that may get one more. */
  #atLeast: string[] = [];

  constructor(topics: GroupTopics, members: readonly MemberSubscription[], previous: PreviousOwners) {
    this.#topics = topics;
    this.#previous = previous;
    this.#racks = new MemberRacks(topics, members);
    this.#assignment = new Map(members.map((member) => [member.memberId, []]));
    let partitions = 0;
    for (const racks of topics.values()) partitions += racks.length;
    this.#least = Math.floor(partitions / members.length);
    this.#most = Math.ceil(partitions / members.length);
    this.#extras = partitions % members.length;
  }

  assign(): StickyAssignment {
    for (const memberId of this.#assignment.keys()) this.#keepOwned(memberId);
    this.#below.sort(compareStrings);
    this.#atLeast.sort(compareStrings);
    let rest = this.#racks.hardestFirst(this.#unassigned());
    if (this.#racks.matter) rest = this.#dealByRack(rest);
    this.#deal(rest);
    return { assignment: this.#assignment, moving: this.#moving };
  }

  #keepOwned(memberId: string): void {
    const owned: TopicPartition[] = [];
    for (const partition of this.#previous.owned.get(memberId)!) {
      if (this.#racks.far(memberId, partition)) this.#given.set(partitionKey(partition), memberId);
      else owned.push(partition);
    }
    owned.sort((a, b) => a.partition - b.partition || compareStrings(a.topic, b.topic));
    let keeps = owned.length;
    if (owned.length < this.#least) {
      this.#below.push(memberId);
    } else if (owned.length >= this.#most && this.#extras > 0) {
      keeps = this.#most;
      this.#takeExtra();
    } else {
      keeps = this.#least;
      if (this.#extras > 0) this.#atLeast.push(memberId);
    }
    for (const [at, partition] of owned.entries()) {
      if (at < keeps) {
        this.#assignment.get(memberId)!.push(partition);
        this.#kept.add(partition);
      } else {
        this.#given.set(partitionKey(partition), memberId);
      }
    }
  }

  /** Uses up one extra slot. After the last one, members at `#minQuota` are full. */
  #takeExtra(): void {
    this.#extras--;
    if (this.#extras === 0) this.#atLeast = [];
  }

  #unassigned(): TopicPartition[] {
    const all: TopicPartition[] = [];
    for (const [topic, racks] of this.#topics) {
      for (const partition of racks.keys()) {
        if (!this.#kept.has({ topic, partition })) all.push({ topic, partition });
      }
    }
    return all.sort(byTopicAndPartition);
  }

  /** Assigns partitions to rack-local members below quota. Returns the remaining partitions. */
  #dealByRack(partitions: readonly TopicPartition[]): TopicPartition[] {
    const left: TopicPartition[] = [];
    let turn = 0;
    for (const partition of partitions) {
      let at = this.#nearest(partition, this.#below, turn);
      if (at !== undefined) {
        const memberId = this.#below[at]!;
        const size = this.#give(partition, memberId);
        if (size >= this.#least) {
          this.#below.splice(at, 1);
          if (size < this.#most && this.#extras > 0) this.#atLeast.push(memberId);
        } else {
          at++;
        }
        turn = this.#below.length === 0 ? 0 : at % this.#below.length;
        continue;
      }
      at = this.#nearest(partition, this.#atLeast, 0);
      if (at === undefined) {
        left.push(partition);
        continue;
      }
      const [memberId] = this.#atLeast.splice(at, 1);
      this.#give(partition, memberId!);
      this.#takeExtra();
    }
    return left;
  }

  #nearest(partition: TopicPartition, members: readonly string[], from: number): number | undefined {
    for (let i = 0; i < members.length; i++) {
      const at = (from + i) % members.length;
      if (this.#racks.near(members[at]!, partition)) return at;
    }
    return undefined;
  }

  #deal(partitions: readonly TopicPartition[]): void {
    let turn = 0;
    for (const partition of partitions) {
      if (this.#below.length === 0) {
        const memberId = this.#atLeast.shift();
        assert(memberId !== undefined, 'the quotas add up to all partitions');
        this.#give(partition, memberId);
        continue;
      }
      if (turn >= this.#below.length) turn = 0;
      const memberId = this.#below[turn]!;
      if (this.#give(partition, memberId) === this.#least) {
        this.#below.splice(turn, 1);
        this.#atLeast.push(memberId);
      } else {
        turn++;
      }
    }
  }

  /** Assigns a partition. Returns the member's new partition count. */
  #give(partition: TopicPartition, memberId: string): number {
    const mine = this.#assignment.get(memberId)!;
    mine.push(partition);
    const before = this.#given.get(partitionKey(partition));
    if ((before !== undefined && before !== memberId) || this.#previous.contested.has(partition)) {
      this.#moving.add(partition);
    }
    return mine.length;
  }
}
