// Determines each partition's previous owner from the members' subscriptions.
//
// If two members claim a partition, the higher generation wins. With equal generations the partition is
// contested, and both must revoke it before it is assigned.

import type { TopicPartition } from '../../../record.ts';
import { PartitionSet, partitionKey } from '../partition-set.ts';
import type { GroupTopics, MemberSubscription } from './assignor.ts';

export interface PreviousOwners {
  /** Existing partitions by member id, in the order of `members`. */
  readonly owned: ReadonlyMap<string, TopicPartition[]>;
  readonly contested: PartitionSet;
}

export function previousOwners(topics: GroupTopics, members: readonly MemberSubscription[]): PreviousOwners {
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
