// The model of one consumer group: its acknowledged commits and current assignments.

interface Assignment {
  readonly generation: number;
  readonly partitions: readonly string[];
}

export class GroupHistory {
  readonly #committed = new Map<string, number>();
  /** The current assignment of each active member. */
  readonly #assignments = new Map<string, Assignment>();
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

  onAssigned(member: string, generation: number, partitions: readonly string[]): void {
    this.rebalances += 1;
    this.#assignments.set(member, { generation, partitions });
  }

  onRevoked(member: string): void {
    this.#assignments.delete(member);
  }

  /**
   * Returns why the group is not stable. Returns undefined if all members are in one generation and each
   * partition has exactly one owner.
   */
  divergenceReason(members: number, partitions: readonly string[]): string | undefined {
    const assignments = [...this.#assignments.values()];
    if (assignments.length !== members) return `${assignments.length} of ${members} members are active`;
    if (new Set(assignments.map(({ generation }) => generation)).size !== 1)
      return 'members are in different generations';
    const assigned = assignments.flatMap((assignment) => assignment.partitions).sort();
    const expected = [...partitions].sort();
    return assigned.join() === expected.join()
      ? undefined
      : `the assigned partitions are ${assigned.join(' ')}, expected ${expected.join(' ')}`;
  }
}
