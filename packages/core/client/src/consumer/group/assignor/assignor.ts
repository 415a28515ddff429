// The interface of classic-protocol partition assignors. The built-in ones produce the same results as the
// Java assignors of the same name. An assignment therefore stays the same when group leadership moves between
// a Java client and this client. The exception is `cooperative-sticky`, whose result can differ from Java's
// if the members have different subscriptions.
//
// Invariants:
// - Every partition of a subscribed topic goes to exactly one of its subscribers. A cooperative assignor may
//   withhold a partition until its current owner has revoked it.
// - The result depends only on the arguments.

import type { TopicPartition } from '../../../record.ts';

/** A member's subscription, from its JoinGroup request. */
export interface MemberSubscription {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly topics: readonly string[];
  /** The partitions that the member owns while joining (cooperative members only). */
  readonly owned: readonly TopicPartition[];
  /** The generation in which `owned` was assigned, or -1 if unknown. */
  readonly generation: number;
  readonly userData: Uint8Array | null;
  /** The member's rack. Null or empty if unknown. */
  readonly rack: string | null;
}

/** For each existing topic, the replica racks of each partition. */
export type GroupTopics = ReadonlyMap<string, readonly (readonly string[])[]>;

/** A member's partitions, and optional data from the leader's assignor to the member's. */
export type MemberAssignment = readonly TopicPartition[] & { readonly userData?: Uint8Array };

/** Partitions by member id. Every member has an entry. */
export type GroupAssignment = Map<string, TopicPartition[]>;

export interface Assignor {
  /** The protocol name in JoinGroup. */
  readonly name: string;
  /**
   * Whether members keep their partitions while joining. Moved partitions are revoked first and assigned in a
   * second rebalance (KIP-429).
   */
  readonly cooperative: boolean;
  /**
   * Set if a group leader from another client library might disregard subscriptions when it runs this
   * assignor. With this flag, a member drops assigned partitions whose topic it did not subscribe to. Without
   * the flag, such an assignment makes the member rejoin.
   */
  readonly ignoresSubscriptions?: boolean;
  /** Returns the user data for the member's subscription. */
  userData(generation: number): Uint8Array | null;
  readonly onAssignment?: (userData: Uint8Array | null, rebalance: () => void) => void;
  assign(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment;
}

/** An assignor that computes its result asynchronously. Custom assignors are wrapped in this interface. */
export interface AsyncAssignor extends Omit<Assignor, 'assign'> {
  /** @throws KafkaError */
  assignAsync(topics: GroupTopics, members: readonly MemberSubscription[]): Promise<GroupAssignment>;
}

/** The Java client's member order: static members by instance id, then dynamic members by member id. */
export function byInstanceThenMember(a: MemberSubscription, b: MemberSubscription): number {
  if (a.groupInstanceId !== null && b.groupInstanceId !== null) {
    return compareStrings(a.groupInstanceId, b.groupInstanceId);
  }
  if (a.groupInstanceId !== null) return -1;
  if (b.groupInstanceId !== null) return 1;
  return compareStrings(a.memberId, b.memberId);
}

/** Compares UTF-16 code units, as Java does. */
export const compareStrings = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/**
 * Whether rack-aware assignment can help. That is the case if some member is in a rack that hosts a replica,
 * and some partition has no replica in one of the racks that host replicas.
 *
 * @param partitions the replica racks of each partition
 */
export function useRackAwareAssignment(
  memberRacks: ReadonlySet<string>,
  partitions: readonly (readonly string[])[],
): boolean {
  const all = new Set(partitions.flat());
  if (memberRacks.isDisjointFrom(all)) return false;
  return partitions.some((racks) => new Set(racks).size !== all.size);
}

/** Returns the member's rack, or undefined if it has none. */
export const memberRack = (member: MemberSubscription): string | undefined =>
  member.rack === null || member.rack === '' ? undefined : member.rack;
