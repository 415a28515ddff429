// The `cooperative-sticky` assignor (KIP-429). It balances partitions while moving as few as possible. A
// partition that changes owner stays unassigned until its old owner has revoked it, and is assigned in a
// second rebalance.
//
// Subscriptions carry the owned partitions and their generation. Before KIP-792, the generation was an int32
// in the user data. We still write it there for older group leaders.

import assert from 'node:assert/strict';
import { partitionKey } from '@moldau/primitives';
import type { TopicPartition } from '../../../record.ts';
import { byTopicAndPartition, PartitionSet } from '../partition-set.ts';
import {
  type Assignor,
  compareStrings,
  type GroupAssignment,
  type GroupTopics,
  memberRack,
  type MemberSubscription,
  useRackAwareAssignment,
} from './assignor.ts';

const spread = (hash: number): number => hash ^ (hash >>> 16);

export const cooperativeStickyAssignor: Assignor = {
  name: 'cooperative-sticky',
  cooperative: true,
  userData: encodeGeneration,
  assign: assignInTwoSteps,
};

/**
 * Returns `keys`, which must be distinct, in the iteration order of Java's HashMap. Java's sticky assignor
 * breaks ties between members in this order, and our result must match.
 *
 *   bucket = (h ^ h >>> 16) mod capacity,   h = String.hashCode();   capacity starts at 16, load factor 0.75
 *
 * Keys within a bucket keep insertion order. Java's tree buckets (8 or more collisions) are not modelled.
 */
function javaHashOrder(keys: readonly string[]): string[] {
  let capacity = 16;
  while (keys.length > capacity * 0.75) capacity *= 2;
  return keys
    .map((key) => ({ key, bucket: spread(javaHash(key)) & (capacity - 1) }))
    .toSorted((a, b) => a.bucket - b.bucket)
    .map(({ key }) => key);
}

/** `String.hashCode`. */
function javaHash(text: string): number {
  let hash = 0;
  // Java hashes UTF-16 units, not code points.
  // oxlint-disable-next-line unicorn/prefer-code-point
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 31) + text.charCodeAt(at)) | 0;
  return hash;
}

/**
 * Rack information for the sticky assignor. Assignment is not rack-aware if no member shares a rack with a
 * replica, or if every partition has a replica in every rack.
 */
class MemberRacks {
  /** Whether the assignment is rack-aware. */
  readonly enabled: boolean;
  readonly #members = new Map<string, string>();
  readonly #partitions = new Map<string, ReadonlySet<string>>();
  /** For each partition, the number of members in one of its replica racks. */
  readonly #localMembers = new Map<string, number>();

  constructor(topics: GroupTopics, members: readonly MemberSubscription[]) {
    const perRack = new Map<string, number>();
    for (const member of members) {
      const rack = memberRack(member);
      if (rack === undefined) continue;
      this.#members.set(member.memberId, rack);
      perRack.set(rack, (perRack.get(rack) ?? 0) + 1);
    }
    this.enabled =
      perRack.size > 0 && useRackAwareAssignment(new Set(perRack.keys()), [...topics.values()].flat());
    if (perRack.size === 0) return;
    for (const [topic, partitions] of topics) {
      for (const [partition, racks] of partitions.entries()) {
        const distinct = new Set(racks);
        const key = partitionKey({ topic, partition });
        this.#partitions.set(key, distinct);
        let count = 0;
        for (const rack of distinct) count += perRack.get(rack) ?? 0;
        this.#localMembers.set(key, count);
      }
    }
  }

  /**
   * Whether the member has a rack in which the partition has no replica. Always false if the assignment is
   * not rack-aware.
   */
  isRackMismatch(memberId: string, partition: TopicPartition): boolean {
    if (!this.enabled) return false;
    const rack = this.#members.get(memberId);
    return rack !== undefined && this.#partitions.get(partitionKey(partition))?.has(rack) !== true;
  }

  /**
   * Whether the partition has a replica in the member's rack. Always false if the assignment is not
   * rack-aware.
   */
  isRackLocal(memberId: string, partition: TopicPartition): boolean {
    if (!this.enabled) return false;
    const rack = this.#members.get(memberId);
    return rack !== undefined && this.#partitions.get(partitionKey(partition))?.has(rack) === true;
  }

  /** Sorts partitions by their number of rack-local members, fewest first. */
  sortByLocalMembers(partitions: readonly TopicPartition[]): TopicPartition[] {
    if (this.#localMembers.size === 0) return [...partitions];
    const count = (partition: TopicPartition): number => this.#localMembers.get(partitionKey(partition)) ?? 0;
    return partitions.toSorted((a, b) => count(a) - count(b));
  }
}

/**
 * Each partition's previous owner, according to the members' subscriptions.
 *
 * If two members claim a partition, the higher generation wins. With equal generations the partition is
 * contested, and both members must revoke it before it is assigned.
 */
interface PreviousOwners {
  /**
   * The partitions that each member owned and that still exist, by member id. Members are in the order of
   * `members`.
   */
  readonly owned: ReadonlyMap<string, TopicPartition[]>;
  readonly contested: PartitionSet;
}

function previousOwners(topics: GroupTopics, members: readonly MemberSubscription[]): PreviousOwners {
  const claims = new Map<string, { partition: TopicPartition; memberId: string; generation: number }>();
  const contested = new PartitionSet();
  for (const { memberId, owned, generation } of members) {
    for (const partition of owned) {
      if (partition.partition >= (topics.get(partition.topic)?.length ?? 0)) continue;
      const key = partitionKey(partition);
      const other = claims.get(key);
      if (other === undefined || generation > other.generation) {
        claims.set(key, { partition, memberId, generation });
      } else if (generation === other.generation && other.memberId !== memberId) {
        contested.add(partition);
      }
    }
  }
  const result = new Map<string, TopicPartition[]>(members.map((member) => [member.memberId, []]));
  for (const { partition, memberId } of claims.values()) {
    if (!contested.has(partition)) result.get(memberId)!.push(partition);
  }
  return { owned: result, contested };
}

/**
 * Sticky assignment for members with different subscriptions.
 *
 *   1. Members keep the partitions of topics that they still subscribe to. In a rack-aware assignment, a
 *      member does not keep a partition that has no replica in its rack.
 *   2. Each remaining partition goes to the least loaded subscriber, preferably a rack-local one. Partitions
 *      with the fewest subscribers are assigned first.
 *   3. A partition moves if its owner has at least two more partitions than another subscriber. The
 *      partitions from step 2 are tried first. This repeats until nothing moves.
 *
 * Step 3 terminates because each move lowers the sum of the squares of the members' partition counts. The
 * result is balanced by the Java assignor's definition, but can differ from Java's result.
 */
function assignMixed(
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
  readonly #partitionCounts = new Map<string, number>();
  readonly #owners = new Map<string, string>();
  readonly #retained = new PartitionSet();

  constructor(topics: GroupTopics, members: readonly MemberSubscription[], previous: PreviousOwners) {
    this.#topics = topics;
    this.#racks = new MemberRacks(topics, members);
    this.#previous = previous;
    for (const { memberId, topics: subscribed } of members.toSorted((a, b) =>
      a.memberId < b.memberId ? -1 : 1,
    )) {
      this.#partitionCounts.set(memberId, 0);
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
    const assignment: GroupAssignment = new Map(
      [...this.#partitionCounts.keys()].map((memberId) => [memberId, []]),
    );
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
        const size = this.#partitionCounts.get(owner)!;
        const better = this.#subscribers
          .get(partition.topic)!
          .filter((subscriber) => this.#partitionCounts.get(subscriber)! + 1 < size);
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
    return memberIds.reduce((best, candidate) =>
      this.#partitionCounts.get(candidate)! < this.#partitionCounts.get(best)! ? candidate : best,
    );
  }

  #move(partition: TopicPartition, to: string): void {
    const key = partitionKey(partition);
    const from = this.#owners.get(key);
    if (from !== undefined) this.#partitionCounts.set(from, this.#partitionCounts.get(from)! - 1);
    this.#partitionCounts.set(to, this.#partitionCounts.get(to)! + 1);
    this.#owners.set(key, to);
  }
}

interface StickyAssignment {
  readonly assignment: GroupAssignment;
  /**
   * Partitions that another member might still own. The caller leaves them unassigned until the next
   * rebalance.
   */
  readonly moving: PartitionSet;
}

/**
 * Sticky assignment for members with identical subscriptions. The members' partition counts differ by at most
 * one, and partitions move only when necessary.
 *
 * Every member gets `minQuota` = floor(partitions / members). If the division leaves a remainder, that many
 * members get one extra partition.
 *
 *   1. Members keep their owned partitions up to their quota.
 *   2. If the assignment is rack-aware, unassigned partitions go round-robin to rack-local members below
 *      quota.
 *   3. The rest go round-robin to members below `minQuota`, then one each to members at `minQuota`.
 *
 * Step 1 visits members in the order of Java's HashMap, so that the same members keep the extra partitions as
 * with the Java assignor.
 */
function assignUniformly(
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
  /** How many more members are allowed to reach `#maxQuota`. Always 0 if `#minQuota` equals `#maxQuota`. */
  #extrasLeft: number;
  /** Members with fewer than `#minQuota` partitions. */
  #belowMinQuota: string[] = [];
  /** Members that have exactly `#minQuota` partitions and can get one more. */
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
    this.#extrasLeft = partitions % members.length;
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
      if (this.#racks.isRackMismatch(memberId, partition))
        this.#releasedBy.set(partitionKey(partition), memberId);
      else owned.push(partition);
    }
    owned.sort((a, b) => a.partition - b.partition || compareStrings(a.topic, b.topic));
    let keepCount = owned.length;
    if (owned.length < this.#minQuota) {
      this.#belowMinQuota.push(memberId);
    } else if (owned.length >= this.#maxQuota && this.#extrasLeft > 0) {
      keepCount = this.#maxQuota;
      this.#takeExtra();
    } else {
      keepCount = this.#minQuota;
      if (this.#extrasLeft > 0) this.#atMinQuota.push(memberId);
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

  /**
   * Records that one more member has reached `#maxQuota`. Once the extra partitions are used up, members at
   * `#minQuota` get no further partitions.
   */
  #takeExtra(): void {
    this.#extrasLeft--;
    if (this.#extrasLeft === 0) this.#atMinQuota = [];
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
          if (size < this.#maxQuota && this.#extrasLeft > 0) this.#atMinQuota.push(memberId);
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
    if (
      (previousOwner !== undefined && previousOwner !== memberId) ||
      this.#previous.contested.has(partition)
    ) {
      this.#moving.add(partition);
    }
    return memberPartitions.length;
  }
}

function assignInTwoSteps(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment {
  const subscribed = new Set(members.flatMap((member) => member.topics));
  const relevant: GroupTopics = new Map([...topics].filter(([topic]) => subscribed.has(topic)));
  const byId = new Map(members.map((member) => [member.memberId, withGeneration(member)]));
  const ordered = javaHashOrder([...byId.keys()]).map((memberId) => byId.get(memberId)!);
  const previous = previousOwners(relevant, ordered);
  if (sameTopics(ordered)) {
    const { assignment, moving } = assignUniformly(relevant, ordered, previous);
    return without(assignment, moving);
  }
  const assignment = assignMixed(relevant, ordered, previous);
  return without(assignment, findMoved(ordered, assignment));
}

function sameTopics(members: readonly MemberSubscription[]): boolean {
  const first = new Set(members[0]?.topics);
  return members.every((member) => {
    const topics = new Set(member.topics);
    return topics.size === first.size && topics.isSubsetOf(first);
  });
}

/** Returns the partitions that move from one member to another. */
function findMoved(members: readonly MemberSubscription[], assignment: GroupAssignment): PartitionSet {
  const revoked = new PartitionSet();
  const added = new PartitionSet();
  for (const { memberId, owned } of members) {
    const before = new PartitionSet(owned);
    const after = new PartitionSet(assignment.get(memberId));
    for (const partition of before.minus(after)) revoked.add(partition);
    for (const partition of after.minus(before)) added.add(partition);
  }
  const moving = new PartitionSet();
  for (const partition of added) if (revoked.has(partition)) moving.add(partition);
  return moving;
}

function without(assignment: GroupAssignment, moving: PartitionSet): GroupAssignment {
  if (moving.size === 0) return assignment;
  const keep = (partition: TopicPartition): boolean => !moving.has(partition);
  return new Map([...assignment].map(([memberId, partitions]) => [memberId, partitions.filter(keep)]));
}

/**
 * Deduplicates owned partitions, and takes the generation from the user data if the subscription has none.
 */
function withGeneration(member: MemberSubscription): MemberSubscription {
  const unique = new Map(member.owned.map((partition) => [partitionKey(partition), partition]));
  return {
    ...member,
    owned: [...unique.values()],
    generation: member.generation >= 0 ? member.generation : decodeGeneration(member.userData),
  };
}

function encodeGeneration(generation: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setInt32(0, generation);
  return bytes;
}

/**
 * Reads the generation from the user data, or returns -1 if there is none. User data from another client
 * library can contain anything.
 */
function decodeGeneration(userData: Uint8Array | null): number {
  if (userData === null || userData.length < 4) return -1;
  return Math.max(-1, new DataView(userData.buffer, userData.byteOffset, userData.length).getInt32(0));
}
