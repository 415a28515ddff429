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
  readonly #releasedBy = new Map<string, string>();
  readonly #retained = new PartitionSet();
  readonly #minQuota: number;
  readonly #maxQuota: number;
  /** How many more members may reach `#maxQuota`. Always 0 if the quotas are equal. */
  #extras: number;
  /** Members with fewer than `#minQuota` partitions. */
  #belowMinQuota: string[] = [];
  /** Members with exactly `#minQuota` partitions that may get one more. */
  #atMinQuota: string[] = [];

  constructor(topics: GroupTopics, members: readonly MemberSubscription[], previous: PreviousOwners) {
    this.#topics = topics;
    this.#previous = previous;
    this.#racks = new MemberRacks(topics, members);
    this.#assignment = new Map(members.map((member) => [member.memberId, []]));
    let partitions = 0;
    for (const racks of topics.values()) partitions += racks.length;
    this.#minQuota = Math.floor(partitions / members.length);
    this.#maxQuota = Math.ceil(partitions / members.length);
    this.#extras = partitions % members.length;
  }

  assign(): StickyAssignment {
    for (const memberId of this.#assignment.keys()) this.#keepOwned(memberId);
    this.#belowMinQuota.sort(compareStrings);
    this.#atMinQuota.sort(compareStrings);
    let rest = this.#racks.sortByLocalMembers(this.#unassigned());
    if (this.#racks.enabled) rest = this.#assignByRack(rest);
    this.#assignRoundRobin(rest);
    return { assignment: this.#assignment, moving: this.#moving };
  }

  #keepOwned(memberId: string): void {
    const owned: TopicPartition[] = [];
    for (const partition of this.#previous.owned.get(memberId)!) {
      if (this.#racks.isRackMismatch(memberId, partition)) this.#releasedBy.set(partitionKey(partition), memberId);
      else owned.push(partition);
    }
    owned.sort((a, b) => a.partition - b.partition || compareStrings(a.topic, b.topic));
    let keepCount = owned.length;
    if (owned.length < this.#minQuota) {
      this.#belowMinQuota.push(memberId);
    } else if (owned.length >= this.#maxQuota && this.#extras > 0) {
      keepCount = this.#maxQuota;
      this.#takeExtra();
    } else {
      keepCount = this.#minQuota;
      if (this.#extras > 0) this.#atMinQuota.push(memberId);
    }
    for (const [index, partition] of owned.entries()) {
      if (index < keepCount) {
        this.#assignment.get(memberId)!.push(partition);
        this.#retained.add(partition);
      } else {
        this.#releasedBy.set(partitionKey(partition), memberId);
      }
    }
  }

  /** Uses up one extra slot. After the last one, members at `#minQuota` are full. */
  #takeExtra(): void {
    this.#extras--;
    if (this.#extras === 0) this.#atMinQuota = [];
  }

  #unassigned(): TopicPartition[] {
    const all: TopicPartition[] = [];
    for (const [topic, racks] of this.#topics) {
      for (const partition of racks.keys()) {
        if (!this.#retained.has({ topic, partition })) all.push({ topic, partition });
      }
    }
    return all.sort(byTopicAndPartition);
  }

  /** Assigns partitions to rack-local members below quota. Returns the remaining partitions. */
  #assignByRack(partitions: readonly TopicPartition[]): TopicPartition[] {
    const remaining: TopicPartition[] = [];
    let cursor = 0;
    for (const partition of partitions) {
      let index = this.#findRackLocal(partition, this.#belowMinQuota, cursor);
      if (index !== undefined) {
        const memberId = this.#belowMinQuota[index]!;
        const size = this.#assignTo(partition, memberId);
        if (size >= this.#minQuota) {
          this.#belowMinQuota.splice(index, 1);
          if (size < this.#maxQuota && this.#extras > 0) this.#atMinQuota.push(memberId);
        } else {
          index++;
        }
        cursor = this.#belowMinQuota.length === 0 ? 0 : index % this.#belowMinQuota.length;
        continue;
      }
      index = this.#findRackLocal(partition, this.#atMinQuota, 0);
      if (index === undefined) {
        remaining.push(partition);
        continue;
      }
      const [memberId] = this.#atMinQuota.splice(index, 1);
      this.#assignTo(partition, memberId!);
      this.#takeExtra();
    }
    return remaining;
  }

  #findRackLocal(partition: TopicPartition, members: readonly string[], from: number): number | undefined {
    for (let i = 0; i < members.length; i++) {
      const index = (from + i) % members.length;
      if (this.#racks.isRackLocal(members[index]!, partition)) return index;
    }
    return undefined;
  }

  #assignRoundRobin(partitions: readonly TopicPartition[]): void {
    let cursor = 0;
    for (const partition of partitions) {
      if (this.#belowMinQuota.length === 0) {
        const memberId = this.#atMinQuota.shift();
        assert(memberId !== undefined, 'the quotas add up to all partitions');
        this.#assignTo(partition, memberId);
        continue;
      }
      if (cursor >= this.#belowMinQuota.length) cursor = 0;
      const memberId = this.#belowMinQuota[cursor]!;
      if (this.#assignTo(partition, memberId) === this.#minQuota) {
        this.#belowMinQuota.splice(cursor, 1);
        this.#atMinQuota.push(memberId);
      } else {
        cursor++;
      }
    }
  }

  /** Assigns a partition. Returns the member's new partition count. */
  #assignTo(partition: TopicPartition, memberId: string): number {
    const memberPartitions = this.#assignment.get(memberId)!;
    memberPartitions.push(partition);
    const previousOwner = this.#releasedBy.get(partitionKey(partition));
    if ((previousOwner !== undefined && previousOwner !== memberId) || this.#previous.contested.has(partition)) {
      this.#moving.add(partition);
    }
    return memberPartitions.length;
  }
}
