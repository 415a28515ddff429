// Tracks partition ownership from the rebalance callbacks of the members.
//
// A member owns a partition from `assigned` until its `revoke` callback resolves or `lost` is called.
import type { MembershipHandler, MembershipState } from '@moldau/client/test-support/internals';
import type { TopicPartition } from '@moldau/client';

export class GroupLedger {
  readonly owners = new Map<string, string>();
  /** All events in order, for failure messages and for comparing two runs. */
  readonly events: string[] = [];
  /** The cases in which two members owned the same partition. */
  readonly violations: string[] = [];
  readonly states = new Map<string, MembershipState>();
  readonly #now: () => number;

  constructor(now: () => number = () => 0) {
    this.#now = now;
  }

  /** Returns the rebalance handler for a member. `onRevoke` runs while its partitions are being revoked. */
  handler(
    name: string,
    onRevoke: (partitions: readonly TopicPartition[], deadline: number) => Promise<void> = async () => {},
  ): MembershipHandler {
    return {
      assigned: (partitions) => {
        this.#log(name, 'assigned', partitions);
        for (const key of partitions.map(formatPartition)) {
          const other = this.owners.get(key);
          if (other !== undefined)
            this.violations.push(`${this.#now()} ${name} was assigned ${key}, which ${other} still owns`);
          this.owners.set(key, name);
        }
      },
      revoke: async (partitions, deadline) => {
        this.#log(name, 'revoke', partitions);
        await onRevoke(partitions, deadline);
        this.#log(name, 'revoked', partitions);
        this.#free(name, partitions);
      },
      lost: (partitions) => {
        this.#log(name, 'lost', partitions);
        this.#free(name, partitions);
      },
      changed: (state) => {
        this.states.set(name, state);
        this.events.push(`${this.#now()} ${name} ${state.state}`);
      },
    };
  }

  /** Removes a member that left the group or crashed. */
  removeMember(name: string): void {
    for (const [key, owner] of this.owners) if (owner === name) this.owners.delete(key);
    this.states.delete(name);
    this.events.push(`${this.#now()} ${name} gone`);
  }

  ownedBy(name: string): string[] {
    return [...this.owners]
      .filter(([, owner]) => owner === name)
      .map(([key]) => key)
      .toSorted();
  }

  #free(name: string, partitions: readonly TopicPartition[]): void {
    for (const key of partitions.map(formatPartition))
      if (this.owners.get(key) === name) this.owners.delete(key);
  }

  #log(name: string, event: string, partitions: readonly TopicPartition[]): void {
    this.events.push(`${this.#now()} ${name} ${event} ${partitions.map(formatPartition).join(' ')}`);
  }
}

/** Formats a partition as the Java client prints it. */
const formatPartition = ({ topic, partition }: TopicPartition): string => `${topic}-${partition}`;
