// Chooses the broker that serves a partition to the consumers of each rack (KIP-392). Every broker of a
// cluster can read every partition, so a rack needs no assigned replica.
//
// Invariants:
// - The choice depends only on the metadata image, so Metadata and Fetch responses agree on all brokers.
// - In a rack without an assigned replica, one broker serves all partitions of a leader. An object holds the
//   batches of one leader, so the rack downloads it once.
import type { BrokerImage, MetadataImage, PartitionImage } from './image.ts';

type Brokers = MetadataImage['brokers'];

/** For each rack, the broker of that rack that follows each leader of the other racks. */
type FollowersByRack = ReadonlyMap<string, ReadonlyMap<number, number>>;

const followersByBrokers = new WeakMap<Brokers, FollowersByRack>();

/** Returns the broker in `rack` that serves the partition, or undefined if the leader serves that rack. */
export function findReadReplica(
  brokers: Brokers,
  { leader, isr }: PartitionImage,
  rack: string,
): number | undefined {
  const follower = getFollowers(brokers).get(rack)?.get(leader);
  if (follower === undefined) return undefined;
  return isr.find((id) => brokers.get(id)?.rack === rack) ?? follower;
}

/** Returns the results of `findReadReplica` for all racks, except the assigned replicas. */
export function unassignedReadReplicas(brokers: Brokers, partition: PartitionImage): number[] {
  const found: number[] = [];
  for (const rack of getFollowers(brokers).keys()) {
    const id = findReadReplica(brokers, partition, rack);
    if (id !== undefined && !partition.replicas.includes(id)) found.push(id);
  }
  return found;
}

function getFollowers(brokers: Brokers): FollowersByRack {
  let followers = followersByBrokers.get(brokers);
  if (followers === undefined) {
    followers = assignFollowers([...brokers.values()].sort((a, b) => a.id - b.id));
    followersByBrokers.set(brokers, followers);
  }
  return followers;
}

function assignFollowers(brokers: readonly BrokerImage[]): FollowersByRack {
  const followers = new Map<string, ReadonlyMap<number, number>>();
  for (const [rack, members] of Map.groupBy(brokers, (broker) => broker.rack)) {
    if (rack === null || rack === '') continue;
    const leaders = brokers.filter((broker) => broker.rack !== rack);
    followers.set(rack, new Map(leaders.map(({ id }, i) => [id, members[i % members.length]!.id])));
  }
  return followers;
}
