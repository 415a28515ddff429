// The `range` assignor. It splits each topic into consecutive ranges, one per subscriber. If the split is
// uneven, the first members get one extra partition. Topics with equal partition counts are therefore
// co-partitioned.
//
// With racks (KIP-881), a first pass assigns partitions to members in a replica's rack, up to each member's
// quota. Co-partitioned topics are assigned together in this pass. The remaining partitions are assigned
// without regard to racks.

import {
  byInstanceThenMember,
  racksMatter,
  rackOf,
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
  const shares: TopicShares[] = [];
  for (const [topic, racks] of topics) {
    const readers = sorted.filter((member) => member.topics.includes(topic));
    if (racks.length > 0 && readers.length > 0) shares.push(new TopicShares(topic, racks, readers));
  }
  if (shares.some((share) => share.racksMatter)) {
    for (const alike of groupAlike(shares)) {
      if (alike.length > 1) giveTogether(alike);
      else if (alike[0]!.racksMatter)
        alike[0]!.giveRanges((reader, partition) => alike[0]!.near(reader, partition));
    }
  }
  for (const share of shares) {
    share.giveRanges(() => true);
    for (const [partition, memberId] of share.owners.entries()) {
      assignment.get(memberId!)!.push({ topic: share.topic, partition });
    }
  }
  for (const partitions of assignment.values()) partitions.sort(byTopicAndPartition);
  return assignment;
}

/** The assignment state of one topic. */
class TopicShares {
  readonly topic: string;
  readonly readers: readonly MemberSubscription[];
  readonly racksMatter: boolean;
  /**
   * Encodes the subscribers, their racks and the partition count. Topics with equal keys are assigned
   * together.
   */
  readonly shape: string;
  /** The owner of each partition, or undefined while it is unassigned. */
  readonly owners: (string | undefined)[];
  readonly #racks: readonly ReadonlySet<string>[];
  readonly #given = new Map<string, number>();
  readonly #least: number;
  /** Number of subscribers that get one partition more than `#minQuota`. */
  #extra: number;

  constructor(topic: string, racks: readonly (readonly string[])[], readers: readonly MemberSubscription[]) {
    this.topic = topic;
    this.readers = readers;
    this.owners = Array.from({ length: racks.length });
    this.#racks = racks.map((of) => new Set(of));
    this.#least = Math.floor(racks.length / readers.length);
    this.#extra = racks.length % readers.length;
    const readersRacks = new Set(readers.map(rackOf).filter((rack) => rack !== undefined));
    this.racksMatter = racksMatter(readersRacks, racks);
    this.shape = JSON.stringify([
      readersRacks.size === 0 ? 0 : racks.length,
      readers.map((reader) => [reader.memberId, rackOf(reader) ?? null]),
    ]);
  }

  near(reader: MemberSubscription, partition: number): boolean {
    const rack = rackOf(reader);
    return rack === undefined || this.#racks[partition]!.has(rack);
  }

  mayTake(reader: MemberSubscription): number {
    const given = this.#given.get(reader.memberId) ?? 0;
    return Math.max(0, this.#least + (this.#extra > 0 ? 1 : 0) - given);
  }

  give(reader: MemberSubscription, partitions: readonly number[]): void {
    if (partitions.length === 0) return;
    for (const partition of partitions) this.owners[partition] = reader.memberId;
    const given = (this.#given.get(reader.memberId) ?? 0) + partitions.length;
    this.#given.set(reader.memberId, given);
    if (given > this.#least) this.#extra--;
  }

  giveRanges(may: (reader: MemberSubscription, partition: number) => boolean): void {
    for (const reader of this.readers) {
      const range: number[] = [];
      const most = this.mayTake(reader);
      for (const [partition, owner] of this.owners.entries()) {
        if (range.length === most) break;
        if (owner === undefined && may(reader, partition)) range.push(partition);
      }
      this.give(reader, range);
    }
  }
}

function groupAlike(shares: readonly TopicShares[]): TopicShares[][] {
  return [...Map.groupBy(shares, (share) => share.shape).values()];
}

/**
 * Assigns partition i of all these topics to one subscriber that is rack-local to all of them and has quota
 * left.
 */
function giveTogether(shares: readonly TopicShares[]): void {
  const first = shares[0]!;
  if (first.readers.every((reader) => rackOf(reader) === undefined)) return;
  const remaining = new Set(first.readers);
  for (const partition of first.owners.keys()) {
    const reader = [...remaining].find((candidate) =>
      shares.every((share) => share.near(candidate, partition) && share.mayTake(candidate) > 0),
    );
    if (reader === undefined) continue;
    for (const share of shares) share.give(reader, [partition]);
    if (shares.every((share) => share.mayTake(reader) === 0)) remaining.delete(reader);
    if (remaining.size === 0) break;
  }
}
