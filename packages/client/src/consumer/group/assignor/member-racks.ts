// Rack information for the sticky assignor. Racks are ignored if no member has one or every partition is on
// every rack.

import type { TopicPartition } from '../../../record.ts';
import { partitionKey } from '../partition-set.ts';
import { useRackAwareAssignment, memberRack, type GroupTopics, type MemberSubscription } from './assignor.ts';

export class MemberRacks {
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
    this.enabled = perRack.size > 0 && useRackAwareAssignment(new Set(perRack.keys()), [...topics.values()].flat());
    if (perRack.size === 0) return;
    for (const [topic, partitions] of topics) {
      for (const [partition, racks] of partitions.entries()) {
        const distinct = new Set(racks);
        const key = partitionKey({ topic, partition });
        this.#partitions.set(key, distinct);
        let count = 0; for (const rack of distinct) count += perRack.get(rack) ?? 0;
        this.#localMembers.set(key, count);
      }
    }
  }

  /** Whether the member has a rack in which the partition has no replica. */
  isRackMismatch(memberId: string, partition: TopicPartition): boolean {
    if (!this.enabled) return false;
    const rack = this.#members.get(memberId);
    return rack !== undefined && this.#partitions.get(partitionKey(partition))?.has(rack) !== true;
  }

  /** Whether the partition has a replica in the member's rack. */
  isRackLocal(memberId: string, partition: TopicPartition): boolean {
    if (!this.enabled) return false;
    const rack = this.#members.get(memberId);
    return rack !== undefined && this.#partitions.get(partitionKey(partition))?.has(rack) === true;
  }

  /** Sorts partitions by their number of rack-local members, fewest first. */
  sortByLocalMembers(partitions: readonly TopicPartition[]): TopicPartition[] {
    if (this.#localMembers.size === 0) return [...partitions]; const count = (partition: TopicPartition): number => this.#localMembers.get(partitionKey(partition)) ?? 0; return partitions.toSorted((a, b) => count(a) - count(b));
  }
}
