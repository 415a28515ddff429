// Reassigns partition leadership when the set of live brokers changes: a process starts, stops or loses its
// lease. All brokers share the same storage, so any broker can lead any partition. The "target count" is the
// number of partitions that each broker should lead: all partitions divided by the number of live brokers.
//
// - A live leader keeps its partition, unless the preferred leader is live and leads fewer partitions than
//   the target count.
// - If the leader is down, the preferred leader takes over. If that broker is down too, one of the less
//   loaded live replicas becomes leader.
// - If no replica is live, the partition gets new replicas.
// - A new broker that leads fewer partitions than the target count takes partitions from the busiest brokers.
//   A new broker that leads more hands the excess to the least loaded brokers.
// - A queue's priority topics move with its main topic, because a broker can order only what it leads. They
//   do not count as load.
// - Replicas leave the ISR while their broker is down and rejoin when it returns.
//
// Only new brokers trigger balancing. A placement chosen by an administrator is kept as long as the brokers
// do not change.
//
// For example, when broker C joins:
//
//   loads        A 6  B 6  C 0 (new)        target: 12 / 3 = 4
//   transfers    A gives 2, B gives 2, C takes 4
//
// Invariants:
// - The leader epoch increases when the leader changes, and also when the leader's broker ID returns after
//   being absent. This fences in-flight writes from the broker's previous process.
// - No more partitions move than the balancing requires.
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { BrokerImage, MetadataImage, PartitionImage, TopicImage } from '../../metadata-image/image.ts';
import { chooseReplicas, interleaveRacks } from './replica-placement.ts';

/**
 * Balancing makes one pass per threshold. A pass moves a partition only if the source broker leads at least
 * `threshold` more partitions of that topic than the destination broker does.
 */
const IMBALANCE_THRESHOLDS = [2, 1, -Infinity];

export interface MembershipChangeOptions {
  /**
   * Whether to rebalance leadership (`auto.leader.rebalance.enable`). If true, a preferred leader that is
   * below the target count regains leadership when it comes back, and `newcomers` are brought to the target
   * count. Default: true.
   */
  readonly rebalance?: boolean;
  /** The brokers to bring to the target count. Default: the brokers that are not yet in the image. */
  readonly newcomers?: readonly number[];
}

/**
 * Returns the changes that make `brokers` the live brokers of the image and reassign leadership accordingly.
 */
export function planMembershipChange(
  image: MetadataImage,
  brokers: readonly BrokerImage[],
  options: MembershipChangeOptions = {},
): MetadataChange[] {
  const changes: MetadataChange[] = [{ kind: 'brokers-set', brokers }];
  // With no live broker, keep the recorded leaders. They are replaced when the next broker starts.
  if (brokers.length === 0) return changes;
  const { balanced = [], following = [] } = Object.groupBy(image.topics.values(), ({ name }) =>
    findMainTopic(image, name) === undefined ? 'balanced' : 'following',
  );
  const assigned = assignLeaders(image, balanced, brokers, options);
  const assignments = assigned.concat(followMainTopics(image, following, assigned));
  const liveIds = new Set(brokers.map(({ id }) => id));
  for (const { topic, index, before, leader, replicas } of assignments) {
    const sameLeader = leader === before.leader && image.brokers.has(leader);
    const leaderEpoch = before.leaderEpoch + (sameLeader ? 0 : 1);
    const state = { leader, leaderEpoch, replicas, isr: replicas.filter((id) => liveIds.has(id)) };
    if (!sameState(state, before)) {
      changes.push({ kind: 'partition-changed', topic, partition: index, state });
    }
  }
  return changes;
}

/** A partition whose leader is being determined. */
interface LeaderAssignment {
  readonly topic: string;
  readonly index: number;
  readonly before: PartitionImage;
  leader: number;
  replicas: readonly number[];
}

/** The number of partition leaderships that each broker hands over (`gives`) or receives (`takes`). */
interface Transfers {
  readonly gives: Map<number, number>;
  readonly takes: Map<number, number>;
}

/**
 * Tracks how many partitions each broker leads, and moves leadership so that new brokers reach the target
 * count. Moves that spread a topic's leaders more evenly are made first.
 */
class LeaderBalancer {
  readonly #racks: ReadonlyMap<number, string | null>;
  readonly #loads: Map<number, number>;
  readonly #spread = new TopicSpread();
  readonly #target: number;

  /** @param total the number of partitions in the cluster */
  constructor(brokers: readonly BrokerImage[], total: number) {
    this.#racks = new Map(brokers.map(({ id, rack }) => [id, rack]));
    this.#loads = new Map(brokers.map(({ id }) => [id, 0]));
    this.#target = total / brokers.length;
  }

  /** Whether the broker is live. */
  has(id: number): boolean {
    return this.#loads.has(id);
  }

  add(topic: string, leader: number): void {
    this.#loads.set(leader, this.#getLoad(leader) + 1);
    this.#spread.add(topic, leader, 1);
  }

  /** Returns true if the broker has reached the target count. */
  isFull(id: number): boolean {
    return this.#getLoad(id) >= Math.ceil(this.#target);
  }

  /**
   * Picks one of `ids` to lead a partition of the topic. Among brokers below the target count, prefers the
   * one that leads the fewest partitions of that topic. If there is no such broker, picks the least loaded
   * one.
   */
  choose(topic: string, ids: readonly number[]): number {
    const below = ids.filter((id) => !this.isFull(id));
    return below.length > 0
      ? maxBy(below, (id) => -this.#spread.get(topic, id) - this.#getLoad(id) / (this.#target + 1))
      : maxBy(ids, (id) => -this.#getLoad(id));
  }

  /**
   * Updates `assignments` in place so that each broker in `newcomers` leads the target count of partitions.
   */
  rebalance(newcomers: readonly number[], assignments: readonly LeaderAssignment[]): void {
    const transfers = this.#transfers(newcomers);
    if (transfers.takes.size === 0) return;
    const topics = Map.groupBy(assignments, ({ topic }) => topic);
    for (const threshold of IMBALANCE_THRESHOLDS) {
      for (const [topic, partitions] of topics) this.#moveLeaders(topic, partitions, threshold, transfers);
    }
  }

  #moveLeaders(
    topic: string,
    partitions: readonly LeaderAssignment[],
    threshold: number,
    { gives, takes }: Transfers,
  ): void {
    const byLeader = Map.groupBy(partitions, ({ leader }) => leader);
    while (takes.size > 0) {
      const from = maxBy(gives.keys(), (id) => this.#spread.get(topic, id));
      const to = maxBy(takes.keys(), (id) => -this.#spread.get(topic, id));
      const imbalance = this.#spread.get(topic, from) - this.#spread.get(topic, to);
      const moved = imbalance < threshold ? undefined : byLeader.get(from)?.pop();
      if (moved === undefined) return;
      this.#spread.add(topic, from, -1);
      this.#spread.add(topic, to, 1);
      decrement(gives, from);
      decrement(takes, to);
      moved.replicas = this.#withLeader(moved, to);
      moved.leader = to;
    }
  }

  #transfers(newcomers: readonly number[]): Transfers {
    const transfers: Transfers = { gives: new Map(), takes: new Map() };
    const move = (from: number, to: number): void => {
      this.#loads.set(from, this.#getLoad(from) - 1);
      this.#loads.set(to, this.#getLoad(to) + 1);
      transfers.gives.set(from, (transfers.gives.get(from) ?? 0) + 1);
      transfers.takes.set(to, (transfers.takes.get(to) ?? 0) + 1);
    };
    const busiest = (): number => maxBy(this.#loads.keys(), (id) => this.#getLoad(id));
    const idlest = (): number => maxBy(this.#loads.keys(), (id) => -this.#getLoad(id));
    for (const id of newcomers) {
      while (this.#getLoad(id) < Math.floor(this.#target)) move(busiest(), id);
      while (this.#getLoad(id) > Math.ceil(this.#target)) move(id, idlest());
    }
    return transfers;
  }

  /**
   * Returns the replica list with `next` as the preferred leader. If `next` is not a replica yet, it replaces
   * another replica. In order of preference, that is an absent broker, a broker in the same rack as `next`,
   * or the previous leader.
   */
  #withLeader({ replicas, leader }: LeaderAssignment, next: number): readonly number[] {
    if (replicas.includes(next)) return withPreferredLeader(replicas, next);
    const rack = this.#racks.get(next);
    const replaced =
      replicas.find((id) => !this.has(id)) ??
      replicas.find((id) => rack !== null && this.#racks.get(id) === rack) ??
      leader;
    return [next, ...replicas.filter((id) => id !== replaced)];
  }

  #getLoad(id: number): number {
    return this.#loads.get(id) ?? 0;
  }
}

/** Returns the replicas with `leader` moved to the front. */
function withPreferredLeader(replicas: readonly number[], leader: number): readonly number[] {
  return leader === replicas[0] ? replicas : [leader, ...replicas.filter((id) => id !== leader)];
}

/** Counts the partitions that each broker leads, per topic. */
class TopicSpread {
  readonly #counts = new Map<string, Map<number, number>>();

  get(topic: string, id: number): number {
    return this.#counts.get(topic)?.get(id) ?? 0;
  }

  add(topic: string, id: number, count: number): void {
    const counts = this.#counts.get(topic) ?? new Map<number, number>();
    this.#counts.set(topic, counts.set(id, (counts.get(id) ?? 0) + count));
  }
}

/** Returns the first id with the highest rank. */
function maxBy(ids: Iterable<number>, rank: (id: number) => number): number {
  let best = -1;
  let highest = -Infinity;
  for (const id of ids) {
    const score = rank(id);
    if (score <= highest) continue;
    best = id;
    highest = score;
  }
  return best;
}

function decrement(counts: Map<number, number>, id: number): void {
  const left = (counts.get(id) as number) - 1;
  if (left === 0) counts.delete(id);
  else counts.set(id, left);
}

/** Returns the main topic of a queue, if `topic` has another priority of that queue. */
function findMainTopic({ topics, topicConfigs }: MetadataImage, topic: string): string | undefined {
  const hasPriority = (name: string): boolean =>
    topicConfigs.get(name)?.has('moldau.share.priority') === true;
  if (!hasPriority(topic)) return undefined;
  const main = topic.replace(/\.(high|low)$/, '');
  return topics.has(main) && !hasPriority(main) ? main : undefined;
}

function followMainTopics(
  image: MetadataImage,
  topics: readonly TopicImage[],
  assigned: readonly LeaderAssignment[],
): LeaderAssignment[] {
  if (topics.length === 0) return [];
  const byTopic = Map.groupBy(assigned, ({ topic }) => topic);
  return topics.flatMap(({ name, partitions }) => {
    const main = byTopic.get(findMainTopic(image, name)!)!;
    return partitions.map((before, index) => ({ ...main[index % main.length]!, topic: name, index, before }));
  });
}

function assignLeaders(
  image: MetadataImage,
  topics: readonly TopicImage[],
  brokers: readonly BrokerImage[],
  { rebalance = true, newcomers }: MembershipChangeOptions,
): readonly LeaderAssignment[] {
  const rackOrder = interleaveRacks(brokers);
  const total = topics.reduce((sum, topic) => sum + topic.partitions.length, 0);
  const balancer = new LeaderBalancer(brokers, total);
  const assignments: LeaderAssignment[] = [];
  const leaderless: LeaderAssignment[] = [];
  for (const { name, partitions } of topics) {
    for (const [index, before] of partitions.entries()) {
      const leader = findRetainedLeader(before, balancer, rebalance);
      // If the preferred leader is live but does not lead, make the current leader the preferred leader.
      const makePreferred = rebalance && leader !== undefined && balancer.has(before.replicas[0] as number);
      const replicas = makePreferred ? withPreferredLeader(before.replicas, leader) : before.replicas;
      const assignment = { topic: name, index, before, leader: leader ?? -1, replicas };
      assignments.push(assignment);
      if (leader === undefined) leaderless.push(assignment);
      else balancer.add(name, leader);
    }
  }
  for (const unassigned of leaderless) {
    const liveReplicas = unassigned.replicas.filter((id) => balancer.has(id));
    unassigned.leader = balancer.choose(
      unassigned.topic,
      liveReplicas.length > 0 ? liveReplicas : rackOrder.map(({ id }) => id),
    );
    if (liveReplicas.length === 0) {
      const count = Math.min(unassigned.replicas.length, brokers.length);
      // If there are too few live brokers, absent brokers stay in the replica list until replica-healer.ts
      // replaces them.
      const absent = unassigned.replicas.slice(count);
      unassigned.replicas = [
        ...chooseReplicas(rackOrder, unassigned.leader, unassigned.index, count),
        ...absent,
      ];
    }
    balancer.add(unassigned.topic, unassigned.leader);
  }
  if (!rebalance) return assignments;
  const liveIds = brokers.map(({ id }) => id);
  balancer.rebalance(
    liveIds.filter((id) => newcomers?.includes(id) ?? !image.brokers.has(id)),
    assignments,
  );
  return assignments;
}

/**
 * Returns the preferred or current leader if one of them can lead, or undefined if a new leader must be
 * chosen.
 */
function findRetainedLeader(
  { leader, replicas }: PartitionImage,
  balancer: LeaderBalancer,
  rebalance: boolean,
): number | undefined {
  const preferred = replicas[0] as number;
  const leaderIsLive = balancer.has(leader) && replicas.includes(leader);
  const restorePreferred = rebalance && !balancer.isFull(preferred);
  if (balancer.has(preferred) && (restorePreferred || !leaderIsLive)) return preferred;
  return leaderIsLive ? leader : undefined;
}

function sameState(a: PartitionImage, b: PartitionImage): boolean {
  return a.leaderEpoch === b.leaderEpoch && sameIds(a.replicas, b.replicas) && sameIds(a.isr, b.isr);
}

function sameIds(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index]);
}
