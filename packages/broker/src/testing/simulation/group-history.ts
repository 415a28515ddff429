// The model of one consumer group: its acknowledged commits and current assignments.

interface Holding {
  readonly generation: number;
  readonly partitions: readonly string[];
}

export class GroupHistory {
  readonly #committed = new Map<string, number>();
  /** The current assignment of each active member. */
  readonly #holdings = new Map<string, Holding>();
  commits = 0;
  rebalances = 0;

  /**
   * Returns the highest acknowledged offset, or -1. Read it before sending the request that will be checked
   * against it.
   */
  committed(partition: string): number {
    return this.#committed.get(partition) ?? -1;
  }

  commitAcknowledged(partition: string, offset: number): void {
    this.commits += 1;
    this.#committed.set(partition, Math.max(this.committed(partition), offset));
  }

  holds(member: string, generation: number, partitions: readonly string[]): void {
    this.rebalances += 1;
    this.#holdings.set(member, { generation, partitions });
  }

  lets(member: string): void {
    this.#holdings.delete(member);
  }

  /**
   * Returns why the group is not stable. Returns undefined if all members are in one generation and each
   * partition has exactly one owner.
   */
  unrest(members: number, partitions: readonly string[]): string | undefined {
    const holdings = [...this.#holdings.values()];
    if (holdings.length !== members) return `${holdings.length} of ${members} members are active`;
    if (new Set(holdings.map(({ generation }) => generation)).size !== 1)
      return 'members are in different generations';
    const held = holdings.flatMap((holding) => holding.partitions).sort();
    const wanted = [...partitions].sort();
    return held.join() === wanted.join()
      ? undefined
      : `the assigned partitions are ${held.join(' ')}, expected ${wanted.join(' ')}`;
  }
}
