// Groups the partitions of a share consumer by their leaders.
//
// Invariant: the result is the same object until the assignment, the metadata or a backoff changes. A share
// session can therefore tell that its partitions are unchanged without visiting them.

import type { ClusterImage } from '../cluster/cluster.ts';
import { type SharePartition, sharePartitionKey } from './share-session.ts';

export interface NamedPartition {
  readonly topic: string;
  readonly partition: SharePartition;
  /**
   * True if the partition is not assigned to this member. The coordinator may not have initialized it yet, so
   * its errors are transient.
   */
  readonly isExtra?: boolean;
}

interface Grouped {
  readonly byLeader: ReadonlyMap<number, readonly SharePartition[]>;
  readonly leaderless: readonly NamedPartition[];
}

export class PartitionLeaders {
  #last: { readonly inputs: readonly unknown[]; readonly grouped: Grouped } | undefined;

  /** @param omitted the `sharePartitionKey` of each partition to leave out */
  group(assigned: readonly NamedPartition[], image: ClusterImage, omitted: readonly string[]): Grouped {
    const inputs = [assigned, image, omitted.join()];
    if (this.#last?.inputs.every((input, index) => input === inputs[index])) return this.#last.grouped;
    const omittedKeys = new Set(omitted);
    const byLeader = new Map<number, SharePartition[]>();
    const leaderless: NamedPartition[] = [];
    for (const named of assigned) {
      if (omittedKeys.has(sharePartitionKey(named.partition))) continue;
      const leader = leaderOf(named, image);
      if (leader < 0) leaderless.push(named);
      else if (byLeader.has(leader)) byLeader.get(leader)!.push(named.partition);
      else byLeader.set(leader, [named.partition]);
    }
    this.#last = { inputs, grouped: { byLeader, leaderless } };
    return this.#last.grouped;
  }
}

/** Returns -1 if the partition has no known leader. */
export function leaderOf({ topic, partition }: NamedPartition, image: ClusterImage): number {
  return image.topics.get(topic)?.partitions[partition.partition]?.leader ?? -1;
}
