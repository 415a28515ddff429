// Tracks how many partitions each broker leads, and moves leadership so that new brokers reach the target
// count.
//
//   loads        A 6  B 6  C 0 (new)        target: 12 / 3 = 4
//   transfers    A gives 2, B gives 2, C takes 4
//   partitions   first those that spread a topic more evenly, then any
//
// Invariant: no more partitions move than the balancing requires.
import type { BrokerImage, PartitionImage } from '../image/image.ts';

/** A partition whose leader is being determined. */
export interface Led {
  readonly topic: string;
  readonly index: number;
  readonly before: PartitionImage;
  leader: number;
  replicas: readonly number[];
}

/**
 * One pass per threshold. A pass moves a partition only if the source leads at least this many more
 * partitions of the topic than the destination.
 */
const SPREAD = [2, 1, -Infinity];

/** How many partitions each broker gives or takes. */
interface Flows {
  readonly gives: Map<number, number>;
  readonly takes: Map<number, number>;
}

export class LeaderShares {
  readonly #racks: ReadonlyMap<number, string | null>;
  readonly #loads: Map<number, number>;
  readonly #spread = new TopicSpread();
  readonly #share: number;

  /** @param total the number of partitions in the cluster */
  constructor(brokers: readonly BrokerImage[], total: number) {
    this.#racks = new Map(brokers.map(({ id, rack }) => [id, rack]));
    this.#loads = new Map(brokers.map(({ id }) => [id, 0]));
    this.#share = total / brokers.length;
  }

  has(id: number): boolean {
    return this.#loads.has(id);
  }

  add(topic: string, leader: number): void {
    this.#loads.set(leader, this.#of(leader) + 1);
    this.#spread.add(topic, leader, 1);
  }

  /** Returns true if the broker has reached the target count. */
  isFull(id: number): boolean {
    return this.#of(id) >= Math.ceil(this.#share);
  }

  /**
   * Picks the leader for one more partition of the topic. Among brokers below the target, it prefers the one
   * that leads the fewest partitions of that topic.
   */
  choose(topic: string, ids: readonly number[]): number {
    const below = ids.filter((id) => !this.isFull(id));
    return below.length > 0
      ? first(below, (id) => -this.#spread.of(topic, id) - this.#of(id) / (this.#share + 1))
      : first(ids, (id) => -this.#of(id));
  }

  /** Updates `assignments` in place so that each of `newcomers` leads the target count. */
  giveTo(newcomers: readonly number[], led: readonly Led[]): void {
    const flows = this.#flows(newcomers);
    if (flows.takes.size === 0) return;
    const topics = Map.groupBy(led, ({ topic }) => topic);
    for (const better of SPREAD) {
      for (const [topic, partitions] of topics) this.#moveIn(topic, partitions, better, flows);
    }
  }

  #moveIn(topic: string, partitions: readonly Led[], better: number, { gives, takes }: Flows): void {
    const byLeader = Map.groupBy(partitions, ({ leader }) => leader);
    while (takes.size > 0) {
      const from = first(gives.keys(), (id) => this.#spread.of(topic, id));
      const to = first(takes.keys(), (id) => -this.#spread.of(topic, id));
      const more = this.#spread.of(topic, from) - this.#spread.of(topic, to);
      const moved = more < better ? undefined : byLeader.get(from)?.pop();
      if (moved === undefined) return;
      this.#spread.add(topic, from, -1);
      this.#spread.add(topic, to, 1);
      takeOne(gives, from);
      takeOne(takes, to);
      moved.replicas = this.#withLeader(moved, to);
      moved.leader = to;
    }
  }

  #flows(newcomers: readonly number[]): Flows {
    const flows: Flows = { gives: new Map(), takes: new Map() };
    const move = (from: number, to: number): void => {
      this.#loads.set(from, this.#of(from) - 1);
      this.#loads.set(to, this.#of(to) + 1);
      flows.gives.set(from, (flows.gives.get(from) ?? 0) + 1);
      flows.takes.set(to, (flows.takes.get(to) ?? 0) + 1);
    };
    const most = (): number => first(this.#loads.keys(), (id) => this.#of(id));
    const least = (): number => first(this.#loads.keys(), (id) => -this.#of(id));
    for (const id of newcomers) {
      while (this.#of(id) < Math.floor(this.#share)) move(most(), id);
      while (this.#of(id) > Math.ceil(this.#share)) move(id, least());
    }
    return flows;
  }

  /**
   * Returns the replica list with `next` as the preferred leader. If `next` is not a replica, it replaces an
   * absent broker, else one in its rack, else the previous leader.
   */
  #withLeader({ replicas, leader }: Led, next: number): readonly number[] {
    if (replicas.includes(next)) return ledFirst(replicas, next);
    const rack = this.#racks.get(next);
    const leaves =
      replicas.find((id) => !this.has(id)) ??
      replicas.find((id) => rack !== null && this.#racks.get(id) === rack) ??
      leader;
    return [next, ...replicas.filter((id) => id !== leaves)];
  }

  #of(id: number): number {
    return this.#loads.get(id) ?? 0;
  }
}

/** Returns the replicas with `leader` moved to the front. */
export function ledFirst(replicas: readonly number[], leader: number): readonly number[] {
  return leader === replicas[0] ? replicas : [leader, ...replicas.filter((id) => id !== leader)];
}

/** Counts the partitions that each broker leads, per topic. */
class TopicSpread {
  readonly #counts = new Map<string, Map<number, number>>();

  of(topic: string, id: number): number {
    return this.#counts.get(topic)?.get(id) ?? 0;
  }

  add(topic: string, id: number, count: number): void {
    const counts = this.#counts.get(topic) ?? new Map<number, number>();
    this.#counts.set(topic, counts.set(id, (counts.get(id) ?? 0) + count));
  }
}

/** Returns the first id with the highest rank. */
function first(ids: Iterable<number>, rank: (id: number) => number): number {
  let best = -1;
  let highest = -Infinity;
  for (const id of ids) {
    const own = rank(id);
    if (own <= highest) continue;
    best = id;
    highest = own;
  }
  return best;
}

function takeOne(counts: Map<number, number>, id: number): void {
  const left = (counts.get(id) as number) - 1;
  if (left === 0) counts.delete(id);
  else counts.set(id, left);
}
