// Chooses the replicas of new partitions. The first replica is the preferred leader. For example, with
// brokers 0, 1 and 2 and three replicas:
//
//   partition   0       1       2       3       4
//   replicas    0 1 2   1 2 0   2 0 1   0 2 1   1 0 2
//
// Leaders are assigned round-robin, starting with the broker that leads the fewest partitions, which balances
// leadership across all topics. Followers are also assigned round-robin. Their order shifts by one each time
// every broker has received a partition, so that a failed broker's partitions spread over all the others.
//
// With `broker.rack`, brokers are ordered so that racks alternate, and each follower comes from the rack with
// the fewest replicas so far. If the replication factor equals the number of racks, each rack gets one
// replica.
import { ErrorCode } from '@moldau/protocol';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import type { BrokerImage, MetadataImage, PartitionImage } from '../../metadata-image/image.ts';

/** Places the partitions of one request. Each placement takes the earlier ones into account. */
export class ReplicaPlacer {
  /** The live brokers, in the order of `interleaveRacks`. */
  readonly #brokers: readonly BrokerImage[];
  /** The number of partitions for which each broker is the preferred leader, by broker ID. */
  readonly #leaderCounts: Map<number, number>;

  constructor(image: MetadataImage) {
    this.#brokers = interleaveRacks([...image.brokers.values()]);
    this.#leaderCounts = new Map(this.#brokers.map(({ id }) => [id, image.partitionsByLeader.get(id) ?? 0]));
  }

  get brokerCount(): number {
    return this.#brokers.length;
  }

  /**
   * Places `count` new partitions, whose partition indexes start at `from`. Returns an error if there are
   * fewer brokers than `replicationFactor`.
   */
  place(count: number, replicationFactor: number, from = 0): readonly PartitionImage[] | Outcome {
    const size = this.#brokers.length;
    if (replicationFactor > size) {
      return errorOutcome(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        `Unable to replicate the partition ${replicationFactor} time(s): The target replication factor of ${replicationFactor} cannot be reached because only ${size} broker(s) are registered.`,
      );
    }
    const first = this.#leastLoadedIndex();
    return Array.from({ length: count }, (_, i) => {
      const { id } = this.#brokers[(first + i) % size] as BrokerImage;
      this.#leaderCounts.set(id, (this.#leaderCounts.get(id) as number) + 1);
      return newPartition(chooseReplicas(this.#brokers, id, from + i, replicationFactor));
    });
  }

  #leastLoadedIndex(): number {
    const loads = [...this.#leaderCounts.values()];
    return loads.indexOf(Math.min(...loads));
  }
}

/** Orders brokers by id while alternating between racks. Brokers without a rack count as one rack. */
export function interleaveRacks(brokers: readonly BrokerImage[]): readonly BrokerImage[] {
  const racks = new Map<string | null, BrokerImage[]>();
  for (const broker of brokers.toSorted((a, b) => a.id - b.id)) {
    racks.set(broker.rack, [...(racks.get(broker.rack) ?? []), broker]);
  }
  const longest = Math.max(0, ...[...racks.values()].map(({ length }) => length));
  return Array.from({ length: longest }, (_, i) =>
    [...racks.values()].flatMap((rack) => rack[i] ?? []),
  ).flat();
}

/**
 * Returns `count` replicas: `leader`, then the followers chosen for it.
 * @param brokers the live brokers, in the order of `interleaveRacks`
 * @param index the partition index, which rotates the choice of followers
 */
export function chooseReplicas(
  brokers: readonly BrokerImage[],
  leader: number,
  index: number,
  count: number,
): readonly number[] {
  const size = brokers.length;
  const at = brokers.findIndex(({ id }) => id === leader);
  const round = Math.floor(index / size);
  const candidates = Array.from(
    { length: size - 1 },
    (_, i) => brokers[(at + 1 + ((round + i) % (size - 1))) % size] as BrokerImage,
  );
  const replicas = [brokers[at] as BrokerImage];
  while (replicas.length < count) {
    const inRack = ({ rack }: BrokerImage): number => replicas.filter((other) => other.rack === rack).length;
    const fewest = Math.min(...candidates.map(inRack));
    replicas.push(
      ...candidates.splice(
        candidates.findIndex((broker) => inRack(broker) === fewest),
        1,
      ),
    );
  }
  return replicas.map(({ id }) => id);
}

/**
 * Returns an error if a manual replica assignment is invalid.
 * @param replicationFactor the replication factor of the topic's other partitions, if there are any
 */
export function validateManualAssignment(
  image: MetadataImage,
  replicas: readonly number[],
  replicationFactor: number | undefined,
): Outcome | undefined {
  const invalid = (text: string): Outcome =>
    errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, `The manual partition assignment includes ${text}`);
  if (replicas.length === 0) {
    return invalid('an empty replica list.');
  }
  const sorted = [...replicas].sort((a, b) => a - b);
  for (const [index, id] of sorted.entries()) {
    if (!image.brokers.has(id)) {
      return invalid(`broker ${id}, but no such broker is registered.`);
    }
    if (id === sorted[index - 1]) {
      return invalid(`the broker ${id} more than once.`);
    }
  }
  if (replicationFactor !== undefined && replicas.length !== replicationFactor) {
    return invalid(
      `a partition with ${replicas.length} replica(s), but this is not consistent with previous partitions, which have ${replicationFactor} replica(s).`,
    );
  }
  return undefined;
}

/** Returns the initial state of a partition. */
export function newPartition(replicas: readonly number[]): PartitionImage {
  return { leader: replicas[0] as number, leaderEpoch: 0, replicas, isr: replicas };
}
