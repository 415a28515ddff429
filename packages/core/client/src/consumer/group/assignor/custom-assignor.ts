// Adapts an application's assignor (Java: `partition.assignment.strategy`) to the internal interface.
//
// Invariant: a result that assigns a partition twice, or to a member that does not subscribe to its topic, is
// rejected with a descriptive error.
//
// This validation runs only when this client is the group leader. A leader from another client library might
// not validate. The adapter therefore sets `ignoresSubscriptions`, so that a member drops any assigned
// partition whose topic it did not subscribe to.

import { clientError, type KafkaError } from '../../../errors/kafka-error.ts';
import type {
  GroupAssignment,
  GroupTopics,
  MemberAssignment,
  MemberSubscription,
  AsyncAssignor,
} from './assignor.ts';

/** A group member, as passed to a custom assignor. */
export interface SubscribedMember {
  readonly memberId: string;
  /** The instance id of a static member, otherwise null. */
  readonly groupInstanceId: string | null;
  readonly topics: readonly string[];
  /** The `userData` that this member's assignor sent in JoinGroup, or null if it sent none. */
  readonly userData: Uint8Array | null;
  readonly rack: string | null;
}

/**
 * A custom partition assignor for the classic protocol. All members of the group must have an assignor with
 * the same name.
 */
export interface CustomAssignor {
  /** The protocol name sent in JoinGroup. Members that use other client libraries must send the same name. */
  readonly name: string;
  /** Data that this member sends to the group leader, such as a weight or a zone. Read for each rebalance. */
  readonly userData?: Uint8Array;
  /**
   * Computes the assignment. Called on the group leader in every rebalance. It can be asynchronous but must
   * finish within the rebalance timeout. Unassigned partitions are not consumed.
   *
   * If this method throws, the leader's consumer fails and another member becomes the leader.
   * @param topics the partition count of each subscribed topic that exists
   * @returns the partitions by member id. A member's list can have a `userData` property for `onAssignment`.
   */
  assign(
    topics: ReadonlyMap<string, number>,
    members: readonly SubscribedMember[],
  ): PartitionsByMember | Promise<PartitionsByMember>;
  /**
   * Called on every member at the end of each rebalance, before the `assigned` listeners, with the `userData`
   * of its assignment. It must not throw.
   *
   * @param rebalance can be called later to start another rebalance, like Java's `enforceRebalance()`
   */
  onAssignment?(userData: Uint8Array | null, rebalance: () => void): void;
}

type PartitionsByMember = ReadonlyMap<string, MemberAssignment>;

export function adaptCustomAssignor(custom: CustomAssignor): AsyncAssignor {
  return {
    name: custom.name,
    cooperative: false,
    ignoresSubscriptions: true,
    userData: () => custom.userData ?? null,
    onAssignment: (userData, rebalance) => custom.onAssignment?.(userData, rebalance),
    assignAsync: (topics, members) => assignAndValidate(custom, topics, members),
  };
}

/** @throws KafkaError INVALID_ARGUMENT if the assignor throws or returns an invalid assignment */
async function assignAndValidate(
  custom: CustomAssignor,
  topics: GroupTopics,
  members: readonly MemberSubscription[],
): Promise<GroupAssignment> {
  const invalid = (problem: string, cause?: unknown): KafkaError =>
    clientError('INVALID_ARGUMENT', `the assignor ${custom.name} ${problem}`, { fatal: true, cause });
  const partitionCounts = new Map([...topics].map(([topic, partitions]) => [topic, partitions.length]));
  const publicMembers = members.map(({ memberId, groupInstanceId, topics: subscribed, userData, rack }) => {
    return { memberId, groupInstanceId, topics: subscribed, userData, rack };
  });
  let assigned: [string, MemberAssignment][];
  try {
    assigned = [...(await custom.assign(partitionCounts, publicMembers))];
  } catch (error) {
    throw invalid(`failed: ${error instanceof Error ? error.message : String(error)}`, error);
  }
  const assignment: GroupAssignment = new Map(members.map(({ memberId }) => [memberId, []]));
  const subscribed = new Map(members.map((member) => [member.memberId, new Set(member.topics)]));
  const assignedNames = new Set<string>();
  for (const [memberId, partitions] of assigned) {
    const memberPartitions = assignment.get(memberId);
    if (memberPartitions === undefined) throw invalid(`assigned partitions to unknown member ${memberId}`);
    const { userData } = partitions;
    if (userData !== undefined) Object.assign(memberPartitions, { userData });
    for (const { topic, partition } of partitions) {
      const name = `${topic}-${partition}`;
      if (subscribed.get(memberId)?.has(topic) !== true)
        throw invalid(`assigned ${name} to ${memberId}, which did not subscribe to the topic`);
      if (!Number.isInteger(partition) || partition < 0 || partition >= (partitionCounts.get(topic) ?? 0))
        throw invalid(`assigned ${name}, which does not exist, to ${memberId}`);
      if (assignedNames.has(name)) throw invalid(`assigned ${name} more than once`);
      assignedNames.add(name);
      memberPartitions.push({ topic, partition });
    }
  }
  return assignment;
}
